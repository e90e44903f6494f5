package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// maxCancelPage is the default and the bound of JobQuery.Limit in JobsToCancel.
const maxCancelPage = 10_000

// ErrCannotForce refuses to force the cancellation of a job whose worker would not stop it.
var ErrCannotForce = errors.New("the cancellation cannot be forced")

// jobRequests passes requests about stored jobs to the Controller, and waits until they are durable.
type jobRequests struct {
	*jobQueries
	step func(delivery.Event)
}

func (r *jobRequests) cancel(ctx context.Context, ref queue.JobRef, audit string) (Cancellation, error) {
	if err := r.queue.require("cancelling"); err != nil {
		return Cancellation{}, err
	}
	status, err := r.request(ctx, ref, "cancelling a job", func() (held, done bool) {
		r.step(delivery.CancelRequested{Refs: []queue.JobRef{ref}, Audit: audit})
		state := r.controller.Requests(ref)
		return state.Held, state.CancelStored
	})
	if err != nil {
		return Cancellation{}, err
	}
	return Cancellation{Status: status}, nil
}

func (r *jobRequests) forceCancel(ctx context.Context, ref queue.JobRef, audit string) (Cancellation, error) {
	if err := r.queue.require("cancelling"); err != nil {
		return Cancellation{}, err
	}
	var holder delivery.Holder // as of the request, because the job may end before the answer
	var refusal error
	status, err := r.request(ctx, ref, "forcing a cancellation", func() (held, done bool) {
		if !holder.Bound || holder.Unknown {
			holder = r.controller.HolderOf(ref)
		}
		if holder.Unknown {
			return true, false
		}
		refusal = refuseForce(holder)
		if refusal != nil {
			return true, true
		}
		r.step(delivery.CancelRequested{Refs: []queue.JobRef{ref}, Audit: audit, Force: true})
		state := r.controller.Requests(ref)
		return state.Held, state.CancelStored
	})
	if err := cmp.Or(err, refusal); err != nil {
		return Cancellation{}, err
	}
	return Cancellation{Status: status, HangPolicy: holder.HangPolicy}, nil
}

func refuseForce(holder delivery.Holder) error {
	switch {
	case !holder.Bound || holder.HangPolicy.CanForce():
		return nil
	case holder.HangPolicy == protocol.HangWait:
		return fmt.Errorf("%w: the pool's spec.handler.hangPolicy is Wait; cancel without force, or choose Restart or Disconnect", ErrCannotForce)
	}
	return fmt.Errorf("%w: the job's worker uses the Go API and has no hang policy; "+
		"cancel without force, or stop that worker", ErrCannotForce)
}

func (r *jobRequests) runNow(ctx context.Context, ref queue.JobRef, audit string) error {
	if err := r.queue.require("scheduling"); err != nil {
		return err
	}
	// Within a session the request is made once: the job may run, fail and be delayed again.
	var askedIn queue.Epoch
	_, err := r.request(ctx, ref, "running a job now", func() (held, done bool) {
		if epoch := r.queue.currentEpoch(); epoch != askedIn && r.controller.Requests(ref).Held {
			askedIn = epoch
			r.step(delivery.RunNowRequested{Ref: ref, Audit: audit})
		}
		state := r.controller.Requests(ref)
		return state.Held, !state.Rescheduling
	})
	if err == nil && askedIn == 0 {
		return ErrNotFound
	}
	return err
}

func (r *jobRequests) retryEach(ctx context.Context, refs []queue.JobRef, audit string) (int, error) {
	if err := r.queue.require("scheduling"); err != nil {
		return 0, err
	}
	refs = slices.Clone(refs)
	// Within a session the requests are made once: a job may run, fail and be delayed again.
	var askedIn queue.Epoch
	var unwritten []queue.JobRef
	err := r.until(ctx, "retrying jobs", func() bool {
		if epoch := r.queue.currentEpoch(); epoch != askedIn {
			askedIn = epoch
			refs = slices.DeleteFunc(refs, func(ref queue.JobRef) bool { return !r.controller.MayRetry(ref) })
			r.requestRetries(refs, audit)
			unwritten = slices.Clone(refs)
		}
		unwritten = slices.DeleteFunc(unwritten, func(ref queue.JobRef) bool { return !r.controller.Requests(ref).Rescheduling })
		return len(unwritten) == 0
	})
	if err != nil {
		return 0, err
	}
	return len(refs), nil
}

// requestRetries makes jobs due, with one audit line. They pass neither a pause nor the limit of a failing
// key, because they would take every slot if they still hang. Call it on the loop.
func (r *jobRequests) requestRetries(refs []queue.JobRef, audit string) {
	if audit != "" {
		audit = fmt.Sprintf("%d jobs in bulk: %s", len(refs), audit)
	}
	for _, ref := range refs {
		r.step(delivery.RunNowRequested{Ref: ref, Audit: audit, InTurn: true})
		if r.controller.Requests(ref).Rescheduling { // only a job whose time changes writes the line
			audit = ""
		}
	}
}

// request calls try on the loop until it is done or the job has ended, and returns the job's status.
func (r *jobRequests) request(ctx context.Context, ref queue.JobRef, doing string, try func() (held, done bool)) (string, error) {
	ctx, cancel := r.queue.WithTimeout(ctx)
	defer cancel()
	for again := false; ; again = true {
		state, err := r.queue.findJob(ctx, ref.MessageID)
		switch {
		case err != nil:
			return "", err
		case state.StoreSeq != ref.StoreSeq:
			return "", ErrNotFound
		case state.Status != queue.StatusStored:
			return state.Status, nil
		case again: // the Controller has not heard of the job's store or redrive yet
			if !sleep(ctx, r.loop.clock, retryInitial) {
				return "", queueError(doing, ctx.Err())
			}
		}
		var held, done bool
		if err := r.until(ctx, doing, func() bool { held, done = try(); return done || !held }); err != nil {
			return "", err
		}
		if held {
			return queue.StatusStored, nil
		}
	}
}

func (r *jobRequests) pageToCancel(ctx context.Context, q JobQuery) (JobPage, error) {
	if q.State != "" && q.State != queue.StatusStored && !isPhase(q.State) {
		return JobPage{}, fmt.Errorf("%w: state %q is not %s or one of %v", protocol.ErrInvalid, q.State, queue.StatusStored, jobPhases)
	}
	if err := r.queue.require("cancelling"); err != nil {
		return JobPage{}, err
	}
	q.Limit = min(cmp.Or(max(q.Limit, 0), maxCancelPage), maxCancelPage)
	return r.listStored(ctx, q)
}

func (r *jobRequests) cancelEach(ctx context.Context, refs []queue.JobRef, audit string) (done BulkCancellation, err error) {
	infos, err := r.cancelAndDescribe(ctx, refs, audit)
	for _, info := range infos {
		switch info.Status {
		case queue.StatusCancelled:
			done.Cancelled++
		case queue.StatusStored:
			done.Requested++
		}
	}
	return done, err
}

// cancelAndDescribe returns the jobs, in the order of all, once their cancellations are durable.
func (r *jobRequests) cancelAndDescribe(ctx context.Context, all []queue.JobRef, audit string) ([]queue.JobInfo, error) {
	if err := r.queue.require("cancelling"); err != nil {
		return nil, err
	}
	refs := slices.Clone(all)
	if err := r.until(ctx, "cancelling jobs", func() bool {
		r.step(delivery.CancelRequested{Refs: refs, Audit: audit})
		refs = slices.DeleteFunc(refs, func(ref queue.JobRef) bool {
			state := r.controller.Requests(ref)
			return state.CancelStored || !state.Held
		})
		return len(refs) == 0
	}); err != nil {
		return nil, err
	}
	return describeEach(ctx, r.queue, all, func(ref queue.JobRef) int64 { return ref.StoreSeq })
}
