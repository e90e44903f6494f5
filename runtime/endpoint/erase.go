package endpoint

import (
	"context"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Erase removes the history and the result of a settled job, and keeps its id. audit records who did it
// and why. It returns ErrNotFound unless ref names a settled job, or the result of a forgotten one.
func (p *Producer) Erase(ctx context.Context, ref queue.JobRef, audit string) error {
	ctx, cancel := p.queue.WithTimeout(ctx)
	defer cancel()
	epoch, err := p.awaitLastWrite(ctx, ref)
	if err == nil {
		err = p.queue.Erase(ctx, epoch, ref, audit)
	}
	return queueError("erasing a job", err)
}

// awaitLastWrite returns the epoch once the Controller has nothing left to write about a job. An attempt
// that waits for its cause, or a batch whose answer was lost, would bring erased history back.
func (p *Producer) awaitLastWrite(ctx context.Context, ref queue.JobRef) (queue.Epoch, error) {
	for {
		var epoch queue.Epoch
		var pending bool
		err := p.loop.call(ctx, func() {
			if p.live() {
				held, _ := p.controller.Holds(ref)
				pending = held == ref || len(p.controller.HeldAttempts(ref)) > 0
				epoch = p.controller.Stats().Epoch
			}
		})
		switch {
		case err != nil:
			return 0, err
		case epoch == 0:
			return 0, errNotLoaded
		case !pending:
			return epoch, nil
		case !sleep(ctx, p.loop.clock, retryInitial):
			return 0, ctx.Err()
		}
	}
}
