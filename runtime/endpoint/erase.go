package endpoint

import (
	"context"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Erase removes the history and the result of a settled job and of its failure jobs, and keeps their ids. audit records
// who did it and why. It returns ErrNotFound unless ref names a settled job, or the result of a forgotten one.
func (p *Producer) Erase(ctx context.Context, ref queue.JobRef, audit string) error {
	ctx, cancel := p.queue.WithTimeout(ctx)
	defer cancel()
	job, err := p.deadLetters.describe(ctx, ref)
	if err != nil {
		return queueError("erasing a job", err)
	}
	if job.Status == queue.StatusStored || job.Status == queue.StatusDeadLettered {
		return ErrNotFound
	}
	// A forgotten job goes with its erasure, so it could not lead to its failure jobs afterwards.
	if err := p.deadLetters.eraseFailureJobs(ctx, job, audit); err != nil {
		return err
	}
	return p.deadLetters.erase(ctx, ref, audit)
}

func (d *deadLetters) erase(ctx context.Context, ref queue.JobRef, audit string) error {
	epoch, err := d.awaitLastWrite(ctx, ref)
	if err == nil {
		err = d.queue.Erase(ctx, epoch, ref, audit)
	}
	return queueError("erasing a job", err)
}

// awaitLastWrite returns the epoch once the Controller has nothing left to write about a job. An attempt
// that waits for its cause, or a batch whose answer was lost, would bring erased history back.
func (d *deadLetters) awaitLastWrite(ctx context.Context, ref queue.JobRef) (queue.Epoch, error) {
	for {
		var epoch queue.Epoch
		var pending bool
		err := d.loop.call(ctx, func() {
			if d.live() {
				held, _ := d.controller.Holds(ref)
				pending = held == ref || len(d.controller.HeldAttempts(ref)) > 0
				epoch = d.controller.Stats().Epoch
			}
		})
		switch {
		case err != nil:
			return 0, err
		case epoch == 0:
			return 0, errNotLoaded
		case !pending:
			return epoch, nil
		case !sleep(ctx, d.loop.clock, retryInitial):
			return 0, ctx.Err()
		}
	}
}
