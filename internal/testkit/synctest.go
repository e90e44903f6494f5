package testkit

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Synctest runs f like synctest.Test, but on one processor under the race detector.
//
// All timers of a bubble share one race context, so the detector crashes when two threads fire
// timers at once (https://go.dev/issue/78156). It still finds races on one processor, because it
// looks for missing synchronization, not for accesses that overlap in time.
func Synctest(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		oneProcessor.acquire()
		defer oneProcessor.release()
	}
	synctest.Test(t, f) //nolint:forbidigo // this is the wrapper
}

var oneProcessor processorLimit

// processorLimit keeps GOMAXPROCS at 1 until the last of several parallel tests has released it.
type processorLimit struct {
	mu       sync.Mutex
	holders  int
	previous int
}

func (l *processorLimit) acquire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holders == 0 {
		l.previous = runtime.GOMAXPROCS(1)
	}
	l.holders++
}

func (l *processorLimit) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holders--
	if l.holders == 0 {
		runtime.GOMAXPROCS(l.previous)
	}
}
