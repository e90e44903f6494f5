package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Cancellation is what Cancel has achieved for a job, and for the batches that it has made.
type Cancellation struct {
	endpoint.Cancellation
	batches.Stopped
}

// Cancel cancels a job and its batches, and returns when the request is durable. Cancelling twice is no error,
// and neither is a job that has ended, if it has left a batch to cancel.
// force can restart a worker, so it needs the verb cancel even for the caller's own job.
func (s Service) Cancel(ctx context.Context, reason string, force bool, ids ...string) (Cancellation, queue.JobRef, error) {
	if force {
		if err := s.Caller.check(ctx, transport.VerbCancel); err != nil {
			return Cancellation{}, queue.JobRef{}, err
		}
	}
	job, err := s.find(ctx, transport.VerbCancel, ids)
	if errors.Is(err, endpoint.ErrNotFound) || isForbidden(err) {
		return s.cancelForgotten(ctx, reason, ids, err)
	}
	if err != nil {
		return Cancellation{}, queue.JobRef{}, err
	}
	done, err := s.cancelFound(ctx, reason, force, job.JobInfo)
	if errors.Is(err, endpoint.ErrCannotForce) {
		err = &Error{CannotForce, err.Error(), job.JobRef}
	}
	hasEnded := done.Status != queue.StatusStored && done.Status != queue.StatusCancelled
	if err == nil && hasEnded && done.Batches == 0 {
		err = finished(job.JobRef, done.Status)
	}
	return done, job.JobRef, err
}

func (s Service) cancelFound(ctx context.Context, reason string, force bool, job queue.JobInfo) (done Cancellation, err error) {
	done.Status = job.Status
	audit := s.Caller.audit(reason)
	parent := queue.JobRef{MessageID: job.MessageID}
	cancel := nothingToCancel
	switch {
	case job.Status == queue.StatusDeadLettered: // it is cancelled only with a batch, which a redrive would submit again
		parent = job.JobRef
	case job.Status != queue.StatusStored:
	case force: // it goes first, because its refusal must leave the batches as they are
		done.Cancellation, err = s.Producer.ForceCancel(ctx, job.JobRef, "forced "+audit)
	default:
		parent = job.JobRef
		cancel = func() (err error) {
			done.Cancellation, err = s.Producer.Cancel(ctx, job.JobRef, audit)
			return err
		}
	}
	if err == nil {
		done.Stopped, err = s.cancelParents(ctx, []queue.JobRef{parent}, audit, cancel)
	}
	if job.Status == queue.StatusDeadLettered && done.Batches > 0 {
		done.Status = queue.StatusCancelled
	}
	changed := job.Status == queue.StatusStored || done.Batches > 0
	if err == nil && changed {
		s.logDecision("A job's cancellation was requested", reason, "messageID", job.MessageID, "sequence", job.StoreSeq, "state", done.Status,
			"force", force, "batches", done.Batches, "forbiddenBatches", done.Forbidden)
	}
	return done, err
}

// cancelForgotten cancels the batches of a job whose record, or whose submitter, the queue no longer has. They
// can outlast both. It returns refusal if there is no such batch.
func (s Service) cancelForgotten(ctx context.Context, reason string, ids []string, refusal error) (Cancellation, queue.JobRef, error) {
	for _, id := range ids {
		if s.Producer.Batches().UnfinishedBatches(ctx, id) == 0 {
			continue
		}
		job, err := s.Producer.Lookup(ctx, id)
		if errors.Is(err, endpoint.ErrNotFound) {
			job = queue.JobInfo{MessageID: id, Status: batches.StatusUnknown}
		} else if err != nil {
			return Cancellation{}, queue.JobRef{}, err
		}
		if batches.CanRun(job.Status) { // it is another account's
			continue
		}
		if done, err := s.cancelFound(ctx, reason, false, job); err != nil || done.Batches > 0 {
			return done, job.JobRef, err
		}
	}
	return Cancellation{}, queue.JobRef{}, refusal
}

func nothingToCancel() error { return nil }

func isForbidden(err error) bool {
	refusal, isRefusal := errors.AsType[*transport.Refusal](err)
	return isRefusal && refusal.Label == transport.LabelForbidden
}

// CancelMany cancels one page of jobs, and their batches. A query without a filter is refused as a likely mistake.
func (s Service) CancelMany(ctx context.Context, q endpoint.JobQuery, reason string) (endpoint.BulkCancellation, error) {
	if q.State == "" && !Narrowed(q) {
		return endpoint.BulkCancellation{}, fmt.Errorf(
			"%w: choose the jobs by state, key, type, time or id prefix; the state %s matches every unfinished job", protocol.ErrInvalid, queue.StatusStored)
	}
	list := s.Producer.JobsToCancel
	if q.State == jobjson.StateRetrying || q.State == jobjson.StateHeld {
		list = s.readJobs
		q.Limit = cmp.Or(max(q.Limit, 0), MaxPage)
	}
	page, err := list(ctx, q)
	if err != nil {
		return endpoint.BulkCancellation{}, err
	}
	refs := make([]queue.JobRef, len(page.Jobs))
	for i, job := range page.Jobs {
		refs[i] = job.JobRef
	}
	done, err := s.cancelEach(ctx, refs, s.Caller.audit(reason))
	if err != nil {
		return endpoint.BulkCancellation{}, err
	}
	s.logDecision("Jobs were cancelled", reason, "state", q.State, "key", q.Key, "idPrefix", q.IDPrefix, "type", q.Type,
		"cancelled", done.Cancelled, "requested", done.Requested)
	done.Next = page.Next
	return done, nil
}

// cancelEach cancels jobs and their batches. It counts only the former.
func (s Service) cancelEach(ctx context.Context, refs []queue.JobRef, audit string) (done endpoint.BulkCancellation, err error) {
	_, err = s.cancelParents(ctx, refs, audit, func() (err error) {
		done, err = s.Producer.CancelEach(ctx, refs, audit)
		return err
	})
	return done, err
}

// cancelParents is the one way in which callers cancel jobs. It runs cancel, and stops the jobs' batches.
func (s Service) cancelParents(ctx context.Context, jobs []queue.JobRef, audit string, cancel func() error) (batches.Stopped, error) {
	by, checkVerb := s.canceller(ctx, audit)
	var cancelErr error
	stopped, err := s.Producer.Batches().CancelParents(ctx, jobs, by, func() error {
		cancelErr = cancel()
		return cancelErr
	})
	if err != nil {
		return stopped, cmp.Or(cancelErr, batchError(err))
	}
	if stopped.Forbidden > 0 && !isForbidden(checkVerb()) { // the right could not be checked, so the caller must ask again
		return stopped, checkVerb()
	}
	return stopped, nil
}

// canceller gives the caller the rights of CancelBatch. The verb is checked only when it is first needed.
func (s Service) canceller(ctx context.Context, audit string) (by func() batches.Canceller, checkVerb func() error) {
	checkVerb = sync.OnceValue(func() error { return s.Caller.check(ctx, transport.VerbCancel) })
	return func() batches.Canceller {
		return batches.Canceller{Audit: audit, Owners: []string{s.Caller.Owner(), s.Caller.Account()}, AnyOwner: checkVerb() == nil}
	}, checkVerb
}
