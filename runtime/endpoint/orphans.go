package endpoint

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// orphanTracker lists, counts and accepts orphans: jobs whose submitter never sent StoredAck (G-X16,
// B-060). The queue keeps their ids until an administrator accepts them, so they must be visible.
type orphanTracker struct {
	maintenance
	minAge, countEvery time.Duration
	lastCount          atomic.Int64
}

const (
	// A count reads orphanPage orphans at a time and stops at maxOrphans.
	orphanPage = 1000
	maxOrphans = 100_000
)

func (o *orphanTracker) list(ctx context.Context, after int64, limit int) ([]queue.JobInfo, error) {
	orphans, err := o.queue.ListOrphans(ctx, o.clock.Now().Add(-o.minAge), after, limit)
	return orphans, queueError("listing orphans", err)
}

func (o *orphanTracker) accept(ctx context.Context, ref queue.JobRef, audit string) error {
	if err := o.queue.require("orphans"); err != nil {
		return err
	}
	err := o.queue.AcceptOrphan(ctx, o.queue.currentEpoch(), ref, audit)
	if err == nil {
		o.lastCount.Add(-1) // until the next count
	}
	return queueError("accepting an orphan", err)
}

// run counts the orphans periodically until ctx ends. After an error it keeps the previous count.
func (o *orphanTracker) run(ctx context.Context) {
	for wait := o.interval; sleep(ctx, o.clock, wait); wait = o.countEvery {
		if n, err := o.count(ctx); err == nil {
			o.lastCount.Store(n)
		}
	}
}

func (o *orphanTracker) count(ctx context.Context) (n int64, err error) {
	for after := int64(0); n < maxOrphans; {
		page, err := o.list(ctx, after, orphanPage)
		if err != nil {
			return 0, err
		}
		n += int64(len(page))
		if len(page) < orphanPage {
			break
		}
		after = page[len(page)-1].StoreSeq
	}
	return n, nil
}
