package producer

import (
	"context"
	"errors"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/sidecar/producer/internal/sourcejobs"
)

// These are the operations of lazyQueue that change how many jobs a source has. A write whose
// outcome is unknown is repeated or followed by a load, so only answers are counted.

func (q *lazyQueue) loadCounting(ctx context.Context, back queue.WorkQueue, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	tally := &sourcejobs.Tally{IsSource: q.isSource}
	state, epoch, err := back.Load(ctx, owner, func(row queue.Row) error {
		tally.Add(row)
		return visit(row)
	})
	if err == nil {
		tally.Loaded(state)
		q.tally.Store(tally)
	}
	return state, epoch, err
}

// currentTally is empty before the first load. A write takes it before it starts, so that a late
// answer cannot change the tally of a later load.
func (q *lazyQueue) currentTally() *sourcejobs.Tally {
	if tally := q.tally.Load(); tally != nil {
		return tally
	}
	return &sourcejobs.Tally{}
}

// Apply implements queue.WorkQueue.
func (q *lazyQueue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	tally := q.currentTally()
	result, err := q.Adapter.Apply(ctx, epoch, batch)
	if err == nil {
		tally.Applied(&batch, result)
	}
	return result, err
}

// Redrive implements queue.WorkQueue.
func (q *lazyQueue) Redrive(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) (queue.Row, error) {
	tally := q.currentTally()
	row, err := q.Adapter.Redrive(ctx, epoch, ref, audit)
	switch {
	case err == nil:
		tally.Redriven(row)
	case errors.Is(err, queue.ErrNotFound): // the answer to an earlier try may be lost
		state, _, lookupErr := q.Lookup(ctx, ref.MessageID)
		if lookupErr != nil {
			return queue.Row{}, lookupErr
		}
		if state.Status == queue.StatusStored && state.StoreSeq == ref.StoreSeq {
			tally.Redriven(queue.Row{JobRef: ref})
		}
	}
	return row, err
}

// Drop implements queue.WorkQueue.
func (q *lazyQueue) Drop(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	tally := q.currentTally()
	err := q.Adapter.Drop(ctx, epoch, ref, audit)
	if err == nil || errors.Is(err, queue.ErrNotFound) {
		tally.Dropped(ref)
	}
	return err
}

// countDeadLetters completes the tally after a load. Only flows with a source pay for that.
func (q *lazyQueue) countDeadLetters(ctx context.Context) error {
	const page = 1000
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	return q.currentTally().ReadDeadLetters(func(after int64) ([]queue.DeadLetter, error) {
		return q.ListDeadLetters(ctx, after, page)
	})
}
