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
	results     *resultKeeper
	onRegressed func()
}

// run removes expired tombstones until ctx ends.
func (c *compactor) run(ctx context.Context) {
	wait := c.interval
	var window time.Duration // the queue keeps its own until the configuration has one
	for sleep(ctx, c.clock, wait) {
		wait = c.interval
		epoch := c.queue.currentEpoch()
		if epoch == 0 || c.queue.needsIDs() {
			continue
		}
		if current := c.window(); current != window {
			window = current
			c.queue.SetDeduplicationWindow(window)
		}
		began := c.clock.Now()
		removed, err := c.queue.Compact(ctx, epoch, compactLimit)
		if errors.As(err, new(*queue.RegressedError)) {
			c.onRegressed() // makes an idle Controller write, and so find the regression too
		}
		if err != nil {
			// A debug line is enough: a serious error also fails the next write.
			c.log.V(1).Info("compacting the queue failed", "cause", err.Error())
			continue
		}
		wait = compactPause(removed, c.clock.Since(began), c.interval)
	}
}

// window leaves the jobs whose ids and results end together to the resultKeeper, which removes both at once.
func (c *compactor) window() time.Duration {
	window := c.queue.window.current()
	bounds, _ := c.results.get()
	if age := c.queue.window.resultAge(bounds.MaxAge); age > 0 && window >= age {
		return max(window, age+2*c.interval)
	}
	return window
}

// compactPause returns the wait after a round. While expired tombstones remain, compaction gets
// half of the time and writes the other half, so it keeps up with any rate of jobs.
func compactPause(removed int, took, every time.Duration) time.Duration {
	if removed < compactLimit {
		return every
	}
	return min(max(took, time.Millisecond), every)
}
