package jobs

import (
	"context"
	"errors"
	"fmt"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// The operations in this file are for a caller that acts for others, as an outbox's source does for its
// table's writers. They reach only the caller's own jobs, whatever other verbs that has.

var errNotOwn = fmt.Errorf("%w: the job belongs to another account, so only a direct call with the verb cancel can change it", protocol.ErrInvalid)

// withOnly returns the service for a caller that has one verb and no other. No review can fail then.
func (s Service) withOnly(verb string) Service {
	s.Caller.admittedBy = verb
	s.Caller.identify = func(context.Context, string) (transport.Submitter, error) {
		return transport.Submitter{}, &transport.Refusal{Label: transport.LabelForbidden}
	}
	return s
}

// CancelOwn is Cancel, but a job that is unknown or has finished is no error.
func (s Service) CancelOwn(ctx context.Context, reason, id string) error {
	// The verb get tells an unknown id from another's job. Nothing else that it reveals is returned.
	_, _, err := s.withOnly(transport.VerbGet).Cancel(ctx, reason, false, id)
	problem, isProblem := errors.AsType[*Error](err)
	hasFinished := isProblem && problem.Problem == AlreadyFinished
	switch {
	case hasFinished, errors.Is(err, endpoint.ErrNotFound):
		return nil
	case !isForbidden(err):
		return err
	}
	// Otherwise no submission could show the caller that this id exists.
	if mayChooseID := s.Caller.CheckChosenID(id) == nil; mayChooseID {
		return errNotOwn
	}
	return nil
}

// ReplaceOwn is Replace, but another owner's job is protocol.ErrInvalid.
func (s Service) ReplaceOwn(ctx context.Context, job protocol.Job, ifAbsent error) (protocol.Stored, error) {
	stored, err := s.withOnly(transport.VerbCreate).Replace(ctx, job, ifAbsent)
	if isForbidden(err) {
		err = errNotOwn
	}
	return stored, err
}

// isOwnAbandoned reports whether the caller's job was cancelled, is being cancelled, or has failed.
func (s Service) isOwnAbandoned(ctx context.Context, id string) (bool, error) {
	job, err := s.readDetails(ctx, id)
	switch {
	case errors.Is(err, endpoint.ErrNotFound):
		return false, nil
	case err != nil || !s.Caller.Owns(job.Submitter):
		return false, err
	case job.Status == queue.StatusStored:
		return job.CancelRequested, nil
	}
	return job.Status != queue.StatusConfirmed, nil
}
