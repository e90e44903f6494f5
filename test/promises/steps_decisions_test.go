package promises

import (
	"cmp"
	"context"
	"errors"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The steps of this file decide about stored jobs.

var _ = addStep("cancel", 2, func(ctx context.Context, w *world, s step) {
	if c, ok := choose(s, w.current(queue.StatusStored)); ok {
		w.cancel(ctx, c)
	}
})

var _ = addStep("retry", 2, func(ctx context.Context, w *world, s step) {
	c, ok := choose(s, w.current(queue.StatusStored))
	if !ok {
		return
	}
	asked := w.note("retry %s", c)
	if c.task == taskMerge {
		c.batch.released = cmp.Or(c.batch.released, asked)
	}
	w.noteDecision(w.service.RetryJob(ctx, "", c.job))
})

var _ = addStep("redrive", 4, func(ctx context.Context, w *world, s step) {
	c, ok := choose(s, w.current(queue.StatusDeadLettered))
	if !ok {
		return
	}
	asked := w.note("redrive %s", c)
	if w.noteDecision(w.service.RetryJob(ctx, "", c.job)) != 0 {
		c.noteRedrive(asked)
	}
})

// This also redrives the failure jobs that are dead letters.
var _ = addStep("redrive all", 2, func(ctx context.Context, w *world, _ step) {
	if len(w.list(queue.StatusDeadLettered)) == 0 {
		return
	}
	asked := w.note("redrive all dead letters")
	for _, c := range w.current(queue.StatusDeadLettered) {
		c.noteRedrive(asked)
	}
	_, err := w.service.RetryMany(ctx, "", endpoint.JobQuery{State: queue.StatusDeadLettered}, "")
	if w.noteDecision(err) == 0 {
		w.undecided = true
	}
})

var _ = addStep("drop", 2, func(ctx context.Context, w *world, s step) {
	c, ok := choose(s, w.current(queue.StatusDeadLettered))
	if !ok {
		return
	}
	w.note("drop %s", c)
	ref, err := w.service.DeadLetterByID(ctx, c.job)
	if err == nil {
		err = w.service.Decide(ctx, jobs.Drop, ref, "")
	}
	c.dropped = w.noteDecision(err)
})

var _ = addStep("erase", 2, func(ctx context.Context, w *world, s step) {
	if c, ok := choose(s, w.current(queue.StatusConfirmed, queue.StatusCancelled, queue.StatusDropped)); ok {
		w.note("erase %s", c)
		c.erased = w.noteDecision(w.service.Erase(ctx, "", c.job))
	}
})

func (w *world) cancel(ctx context.Context, c *call) {
	c.cancelAsked = w.note("cancel %s", c)
	done, _, err := w.service.Cancel(ctx, "", false, c.job)
	if answered := w.noteDecision(err); done.Status == queue.StatusCancelled {
		c.cancelled = answered
	}
}

func (c *call) noteRedrive(asked tick) {
	c.redrives = append(c.redrives, asked)
	c.state = queue.StatusStored
}

// noteDecision records the answer to a decision. It returns 0 unless that was a success.
func (w *world) noteDecision(err error) tick {
	if err == nil {
		return w.note("  it is done")
	}
	w.note("  it fails: %v", err)
	_, full := errors.AsType[*endpoint.QueueFullError](err)
	unanswered := errors.Is(err, endpoint.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
	if unanswered && !full {
		w.undecided = true
	}
	return 0
}
