package endpoint

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// deadLetters writes the decisions about dead letters, and reports each to the Controller: an
// administrator's redrive or drop, a supersession, or a worker's late confirmation.
type deadLetters struct {
	*controllerState
	step         func(delivery.Event)
	queue        *flowQueue
	executor     *queueExecutor
	noteOutcomes func(*queue.Batch)
	failureJobs  *failureJobs
	requests     *jobRequests

	supersessions *semaphore.Weighted
	// deciding has the dead letters with a redrive, drop or supersession in flight. It belongs to the loop.
	deciding map[queue.JobRef]bool
	redrives int // belongs to the loop

	// mu serializes confirmations, drops and supersessions. Otherwise neither could tell which of them settled a
	// dead letter.
	mu sync.Mutex
	// uncertain has the confirmations whose write returned an error but may have succeeded. The next
	// call that finds the job confirmed reports it to the Controller.
	uncertain map[confirmationKey]bool
}

func (d *deadLetters) redrive(ctx context.Context, ref queue.JobRef, audit string) error {
	return d.decide(ctx, ref, "re-driving a dead letter", func(epoch queue.Epoch) (delivery.Event, error) {
		intent, err := d.queue.batches.Announce(d.executor.base, batches.Submission{
			Redrive: true, Jobs: []batches.Job{{MessageID: ref.MessageID, StoreSeq: ref.StoreSeq}},
		})
		switch {
		case err == nil:
			defer intent.Release()
		case !errors.Is(err, queue.ErrFull): // working dead letters off is a way to make room
			return delivery.Redriven{}, err
		}
		var row queue.Row
		err = d.retryDecision(ref, queue.StatusStored, func(ctx context.Context) (err error) {
			row, err = d.queue.Redrive(ctx, epoch, ref, audit)
			d.queue.batches.Redriven(ref, err)
			return err
		})
		if err == nil && row.StoreSeq == 0 { // an earlier try did it, and its answer was lost
			err = d.retryDecision(ref, queue.StatusStored, func(ctx context.Context) (err error) {
				row, err = d.rowOf(ctx, ref)
				return err
			})
		}
		return delivery.Redriven{Epoch: epoch, Row: row}, err
	})
}

func (d *deadLetters) drop(ctx context.Context, ref queue.JobRef, audit string) error {
	ctx, cancel := d.queue.WithTimeout(ctx)
	defer cancel()
	return d.decide(ctx, ref, "dropping a dead letter", func(epoch queue.Epoch) (delivery.Event, error) {
		if err := d.prepareRemoval(ctx, ref, audit); err != nil {
			return delivery.Dropped{}, err
		}
		return delivery.Dropped{Epoch: epoch, Ref: ref}, d.retryDecision(ref, queue.StatusDropped, func(ctx context.Context) error {
			d.mu.Lock()
			defer d.mu.Unlock()
			err := d.queue.Drop(ctx, epoch, ref, audit)
			d.queue.batches.Dropped(ref, err)
			return err
		})
	})
}

// decide writes a decision and reports it to the Controller. The write continues after the
// caller has timed out: if it succeeds and the Controller does not learn of it, the job waits until
// the next load.
func (d *deadLetters) decide(ctx context.Context, ref queue.JobRef, doing string, write func(queue.Epoch) (delivery.Event, error)) error {
	ctx, cancel := d.queue.WithTimeout(ctx)
	defer cancel()
	written := make(chan error, 1)
	for {
		held, err := d.beginDecision(ctx, ref, written, write)
		if err != nil {
			return queueError(doing, err)
		}
		var retry <-chan time.Time
		if held {
			// After another call's redrive, the Controller holds the job until it has run, which can take hours.
			if job, err := d.queue.findJob(ctx, ref.MessageID); err == nil && job.Status == queue.StatusStored {
				return queueError(doing, queue.ErrNotFound)
			}
			retry = d.loop.clock.After(retryInitial)
		}
		select {
		case err := <-written:
			return queueError(doing, err)
		case <-ctx.Done():
			return queueError(doing, ctx.Err())
		case <-retry:
		}
	}
}

var errNotLoaded = errors.New("the queue is not loaded, or the flow has halted")

// beginDecision starts the write of a decision. It returns held instead if the Controller still
// holds the job, and so might dead-letter it again after the decision. It does the same during
// another decision about the job, because neither could tell which one took effect.
func (d *deadLetters) beginDecision(ctx context.Context, ref queue.JobRef, written chan<- error, write func(queue.Epoch) (delivery.Event, error)) (held bool, err error) {
	err = d.loop.call(ctx, func() {
		if !d.live() || d.controller.Stats().Epoch == 0 {
			written <- errNotLoaded
			return
		}
		_, held = d.controller.Holds(ref)
		if held || d.deciding[ref] {
			held = true
			return
		}
		epoch := d.controller.Stats().Epoch
		d.deciding[ref] = true
		d.executor.running.Go(func() {
			event, err := write(epoch)
			d.loop.post(func() {
				delete(d.deciding, ref)
				if _, redriven := event.(delivery.Redriven); redriven && err == nil {
					d.redrives++
					d.queue.occurrences.add(ref, false)
				}
				if err == nil {
					d.step(event)
				}
			})
			written <- err
		})
	})
	return held, err
}

// retryDecision repeats a write until its outcome is known; after a retriable error it may or may
// not have happened. If a retry finds no dead letter, the job's status shows whether an earlier
// attempt succeeded. A settled job may be compacted by then. A terminal error ends the retries: the
// load that fenced the epoch has seen the outcome, and no retry repairs a damaged row.
func (d *deadLetters) retryDecision(ref queue.JobRef, becomes string, decide func(context.Context) error) error {
	var err error
	d.repeat(func(again bool) (done bool) {
		err = d.withTimeout(decide)
		switch {
		case err == nil, queue.Terminal(err):
			return true
		case !errors.Is(err, queue.ErrNotFound):
			return false
		case !again:
			return true
		}
		state, found, lookupErr := d.queue.Lookup(d.executor.base, ref.MessageID)
		if lookupErr != nil {
			return false
		}
		found = found && state.StoreSeq == ref.StoreSeq
		compacted := !found && becomes != queue.StatusStored
		decided := found && state.Status == becomes
		if compacted || decided {
			err = nil
		}
		return true
	})
	return err
}

// repeat calls try with exponential back-off until it is done or the producer stops.
func (d *deadLetters) repeat(try func(again bool) (done bool)) {
	delays := backoff.Exponential{Initial: retryInitial, Max: retryMax}
	for again := false; !try(again); again = true {
		if !sleep(d.executor.base, d.loop.clock, delays.Next()) {
			return
		}
	}
}

// The pauses between tries.
const (
	retryInitial = 100 * time.Millisecond
	retryMax     = 10 * time.Second
)

// withTimeout gives one operation of the queue its deadline.
func (d *deadLetters) withTimeout(operation func(context.Context) error) error {
	ctx, cancel := d.queue.WithTimeout(d.executor.base)
	defer cancel()
	return operation(ctx)
}

// rowOf is the row of a stored job, as Redrive would have returned it.
func (d *deadLetters) rowOf(ctx context.Context, ref queue.JobRef) (queue.Row, error) {
	state, found, err := d.queue.Lookup(ctx, ref.MessageID)
	if err != nil {
		return queue.Row{}, err
	}
	jobs, err := d.queue.ReadJobs(ctx, []int64{ref.StoreSeq})
	if damaged, ok := errors.AsType[*queue.DamagedError](err); ok {
		// The controller must learn of the job to dead-letter it again. Its size is unknown.
		jobs, err = []protocol.Job{{MessageID: damaged.MessageID, Payload: []byte{0}}}, nil
	}
	if err != nil {
		return queue.Row{}, err
	}
	if !found || len(jobs) != 1 || jobs[0].MessageID != ref.MessageID {
		return queue.Row{}, queue.ErrNotFound
	}
	row := queue.Row{JobRef: ref, PayloadBytes: len(jobs[0].Payload), Accepted: state.Accepted, Attempts: state.Attempts}
	if d.queue.HasFeatures() { // without its key, the job would run beside its successors
		var details queue.JobDetails
		details, _, err = d.queue.Inspect(ctx, ref.MessageID)
		row.Schedule = details.Schedule
		row.Type = details.Type
		row.Deaths = details.Deaths
	}
	return row, err
}
