package endpoint

import (
	"context"
	"time"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/runtime/delivery"
)

// sleep is backoff.Sleep on an injected clock.
func sleep(ctx context.Context, c clock.Clock, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-c.After(d):
		return true
	}
}

// jitter returns a random duration within a quarter of d.
func jitter(d time.Duration, random delivery.Random) time.Duration {
	return time.Duration(float64(d) * (0.75 + random.Float64()/2))
}

// signal wakes everyone who waits for the next occurrence of something. It belongs to the loop.
type signal struct{ next chan struct{} }

func (s *signal) wait() <-chan struct{} {
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

func (s *signal) raise() {
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}
