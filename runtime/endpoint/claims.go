package endpoint

import (
	"context"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/queue"
)

// confirmationKey identifies a confirmation within one epoch. The load counts those of older epochs.
type confirmationKey struct {
	epoch queue.Epoch
	ref   queue.JobRef
}

// resolve looks up jobs that a worker has finished and the Controller does not hold, and confirms
// those that are dead letters. It retries until it succeeds: the worker may not claim them again
// soon, and a dead letter whose confirmation lost its answer would stay counted. Calls for the same
// job can overlap, for several workers and for the Controller itself.
func (d *deadLetters) resolve(a delivery.ResolveClaims) delivery.ClaimsResolved {
	var event delivery.ClaimsResolved
	d.repeat(func(bool) (done bool) {
		event, done = d.resolveOnce(a)
		return done
	})
	return event
}

// resolveOnce makes one attempt. Unless it resolves every job, done is false and the event must be
// discarded.
func (d *deadLetters) resolveOnce(a delivery.ResolveClaims) (event delivery.ClaimsResolved, done bool) {
	// After another load the confirmation is fenced, and the Controller may have halted.
	if a.Epoch == d.queue.currentEpoch() && d.prepareLateSuccesses(a.Refs) != nil {
		return event, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	event = delivery.ClaimsResolved{Epoch: a.Epoch, PodUID: a.PodUID, BindingID: a.BindingID}
	var found []queue.JobRef
	var results []queue.JobResult
	for i, ref := range a.Refs {
		state, known, err := d.queue.Lookup(d.executor.base, ref.MessageID)
		if err != nil {
			return event, false
		}
		known = known && state.StoreSeq == ref.StoreSeq
		switch {
		case known && state.Status == queue.StatusDeadLettered:
			found = append(found, ref)
			if a.Results != nil {
				results = append(results, a.Results[i])
			}
		case d.uncertain[confirmationKey{a.Epoch, ref}] && (!known || state.Status == queue.StatusConfirmed):
			event.Confirmed, event.Ended = append(event.Confirmed, ref), append(event.Ended, ref)
		case !known:
			event.Ended, event.Forgotten = append(event.Ended, ref), append(event.Forgotten, ref)
		case state.Status != queue.StatusStored:
			event.Ended = append(event.Ended, ref)
			if state.Status == queue.StatusDropped {
				event.Dropped = append(event.Dropped, ref)
			}
			if state.Status == queue.StatusCancelled {
				event.Cancelled = append(event.Cancelled, ref)
			}
		}
	}
	if len(found) > 0 {
		batch := queue.Batch{Confirms: found, Results: results, Callbacks: a.Callbacks}
		err := d.withTimeout(func(ctx context.Context) error {
			_, err := d.queue.applyBatch(ctx, a.Epoch, batch)
			return err
		})
		d.noteOutcomes(&batch)
		switch {
		case err == nil:
			event.Confirmed, event.Ended = append(event.Confirmed, found...), append(event.Ended, found...)
		case !queue.Terminal(err):
			for _, ref := range found {
				d.uncertain[confirmationKey{a.Epoch, ref}] = true
			}
			return event, false
		}
	}
	for _, ref := range a.Refs {
		delete(d.uncertain, confirmationKey{a.Epoch, ref})
	}
	for _, result := range a.Results {
		if result.Omitted != "" && slices.Contains(event.Confirmed, result.JobRef) {
			event.ResultsOmitted++
		}
	}
	return event, true
}
