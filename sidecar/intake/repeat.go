package intake

import (
	"context"
	"errors"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// refusedBeforeDeduplication reports whether the flow refused a submission without checking for its
// id: on admission, or as part of a batch that did not fit into the queue.
func refusedBeforeDeduplication(err error) bool {
	_, busy := errors.AsType[*endpoint.NoCreditError](err)
	_, full := errors.AsType[*endpoint.QueueFullError](err)
	return busy || full || errors.Is(err, endpoint.ErrSuspended)
}

// resolveRepeat replaces a refusal if the job is already stored, because a repeat needs no credit.
// It issues no receipt, so it does not change when the id may be forgotten.
func (i *Intake) resolveRepeat(ctx context.Context, a *answer, job protocol.Job) {
	state, err := i.options.Flow.Lookup(ctx, a.id)
	switch {
	case errors.Is(err, endpoint.ErrNotFound):
		return
	case err != nil:
		a.err = err
		return
	}
	a.err, a.state = nil, state.Status
	a.stored = protocol.Stored{MessageID: a.id, StoreSeq: state.StoreSeq, Verdict: protocol.AlreadyStored}
	if !endpoint.Repeats(job, state.Digest) {
		a.state, a.stored.Verdict, a.err = "", protocol.BodyMismatch, kindMismatch.problem()
	}
}

// settledState distinguishes a dead letter from a dropped job, which the queue's verdict on a repeat
// does not.
func (i *Intake) settledState(ctx context.Context, id string) string {
	state, err := i.options.Flow.Lookup(ctx, id)
	if err != nil {
		return queue.StatusDeadLettered // as the queue said just now
	}
	return state.Status
}
