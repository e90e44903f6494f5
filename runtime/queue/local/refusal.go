package local

import (
	"context"
	"errors"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// probeCost is the cost of the job for which HasRoom asks.
const probeCost = 1 << 10

// HasRoom implements queue.Roomy.
func (q *Queue) HasRoom(ctx context.Context, epoch queue.Epoch) error {
	return q.write(ctx, epoch, 0, func(d *draft, _ time.Time) error { return q.refuse(d.allocateJobs(probeCost, 1, 0), probeCost) })
}

// UnusedBytes returns the space that the queue has taken from its volume and can give to new jobs.
func (q *Queue) UnusedBytes() int64 {
	q.mu.RLock()
	defer q.mu.RUnlock()
	return max(q.room()-reserve(q.active.state), 0)
}

// refusalError is a queue.ErrFull about a new job. A producer rechecks it, so that it does not call
// a volume healthy that has room for small jobs only.
type refusalError struct {
	error
	queue *Queue
}

func (e refusalError) Unwrap() error { return e.error }

// Recheck returns a refusal while the largest job that was refused would still not fit.
func (e refusalError) Recheck(ctx context.Context, epoch queue.Epoch) error {
	q := e.queue
	return q.write(ctx, epoch, 0, func(d *draft, _ time.Time) error {
		cost := q.space.refusedCost
		q.space.refusedCost = 0
		return q.refuse(d.allocateJobs(cost, 1, 0), cost)
	})
}

// refuse remembers the cost of a job that found no room. It returns other errors as they are.
func (q *Queue) refuse(err error, cost int64) error {
	if !errors.Is(err, queue.ErrFull) {
		return err
	}
	q.space.refusedCost = max(q.space.refusedCost, cost)
	return refusalError{err, q}
}

// largestCost returns the cost of the largest new job among changes.
func largestCost(changes []ledger.Change, jobs [][]byte) (cost int64) {
	for i := range changes {
		if change := &changes[i]; change.Job >= 0 {
			cost = max(cost, jobCost(&change.After, len(jobs[change.Job])))
		}
	}
	return cost
}
