package endpoint

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/queue"
)

// concurrentSupersessions lets the queue write several in one commit.
const concurrentSupersessions = 16

// startSupersession carries out the action in the background.
func (d *deadLetters) startSupersession(a delivery.SupersedeLetter) {
	d.executor.running.Go(func() {
		if d.supersessions.Acquire(d.executor.base, 1) != nil {
			return
		}
		defer d.supersessions.Release(1)
		d.repeat(func(bool) (done bool) {
			if d.queue.currentEpoch() != a.Epoch { // the load has asked again
				return true
			}
			err := d.supersede(d.executor.base, a)
			return err == nil || errors.Is(err, ErrNotFound)
		})
	})
}

func (d *deadLetters) supersede(ctx context.Context, a delivery.SupersedeLetter) error {
	jobs, err := d.queue.DescribeJobs(ctx, []int64{a.StoreSeq, a.By})
	if err != nil {
		return err
	}
	letter, newer := jobs[0], jobs[1]
	if letter.Status != queue.StatusDeadLettered {
		return ErrNotFound
	}
	audit := fmt.Sprintf("by the producer: superseded by the job %q, sequence %d", newer.MessageID, a.By)
	if newer.MessageID == "" { // a further call has merged into it
		audit = fmt.Sprintf("by the producer: superseded by the job with the sequence %d", a.By)
	}
	return d.cancel(ctx, letter.JobRef, audit)
}

// cancelInAnyState cancels jobs, and also those of them that are dead letters. The failure jobs of those still run.
func (d *deadLetters) cancelInAnyState(ctx context.Context, refs []queue.JobRef, audit string) error {
	jobs, err := d.requests.cancelAndDescribe(ctx, refs, audit)
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(concurrentSupersessions)
	for i, job := range jobs {
		if job.JobRef != refs[i] || job.Status != queue.StatusDeadLettered {
			continue
		}
		group.Go(func() error {
			if err := d.prepareRemoval(ctx, job.JobRef, audit); err != nil {
				return err
			}
			return d.cancel(ctx, job.JobRef, audit) // ErrNotFound after a redrive makes the caller repeat the call
		})
	}
	return group.Wait()
}

// cancel settles a dead letter as cancelled. It returns ErrNotFound if the job is none.
func (d *deadLetters) cancel(ctx context.Context, ref queue.JobRef, audit string) error {
	batch := queue.Batch{Cancels: []queue.Cancel{{JobRef: ref, Final: true, DeadLetter: true, Audit: audit}}}
	if err := d.loop.call(ctx, func() { batch.Callbacks = d.controller.KeepsCallbacks() }); err != nil {
		return queueError("superseding a dead letter", err)
	}
	return d.decide(ctx, ref, "superseding a dead letter", func(epoch queue.Epoch) (delivery.Event, error) {
		err := d.retryDecision(ref, queue.StatusCancelled, func(ctx context.Context) error {
			d.mu.Lock()
			defer d.mu.Unlock()
			state, found, err := d.queue.Lookup(ctx, ref.MessageID)
			if err != nil {
				return err
			}
			if !found || state.StoreSeq != ref.StoreSeq || state.Status != queue.StatusDeadLettered {
				return queue.ErrNotFound
			}
			_, err = d.queue.applyBatch(ctx, epoch, batch)
			d.noteOutcomes(&batch)
			return err
		})
		return delivery.Dropped{Epoch: epoch, Ref: ref, Superseded: true}, err
	})
}
