package testkit_test

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
)

// With synctest.Test, this load crashes the race detector.
func TestTimersOfOneBubbleFireFromSeveralGoroutines(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	t.Run("bubbles", func(t *testing.T) {
		for _, name := range []string{"first", "second"} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				testkit.Synctest(t, func(*testing.T) {
					var goroutines sync.WaitGroup
					for range 8 {
						goroutines.Go(func() {
							for range 5000 {
								<-time.After(0)
							}
						})
					}
					goroutines.Wait()
				})
			})
		}
	})
	if after := runtime.GOMAXPROCS(0); after != before {
		t.Errorf("GOMAXPROCS is %d after the tests, and was %d", after, before)
	}
}
