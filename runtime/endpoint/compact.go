package endpoint

import (
	"context"
	"errors"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// compactLimit bounds one round, so that writes are not held up for long.
const compactLimit = 1000

// compactor removes the tombstones whose deduplication window has passed.
type compactor struct {
	maintenance
	onRegressed func()
}

// run forgets tombstones that are old enough, until ctx ends.
func (c *compactor) run(ctx context.Context) {
	wait := c.interval
	for sleep(ctx, c.clock, wait) {
		wait = c.interval
		epoch := c.queue.currentEpoch()
		if epoch == 0 {
			continue
		}
		began := c.clock.Now()
		removed, err := c.queue.Compact(ctx, epoch, compactLimit)
		if errors.As(err, new(*queue.RegressedError)) {
			c.onRegressed() // makes an idle Controller write, and so find the regression too
		}
		if err != nil {
			// Not worth more than a debug line: what matters also shows in the next write.
			c.log.V(1).Info("compacting the queue failed", "cause", err.Error())
			continue
		}
		wait = compactPause(removed, c.clock.Since(began), c.interval)
	}
}

// compactPause is how long to wait after a round. While there is more to forget, rounds and what they hold up share the time evenly, so that
// forgetting keeps up with any rate at which jobs end.
func compactPause(removed int, took, every time.Duration) time.Duration {
	if removed < compactLimit {
		return every
	}
	return min(max(took, time.Millisecond), every)
}
