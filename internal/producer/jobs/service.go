package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// MaxWait is the longest that one request waits for a job.
const MaxWait = 5 * time.Minute

// Service carries out the operations for one admitted caller. Where a method takes several ids, they
// are the readings of one name, and the first that names a job counts.
//
// Errors are an *Error, a *transport.Refusal, or those of the endpoint.Producer.
type Service struct {
	Producer *endpoint.Producer
	Caller   Caller
	Log      logr.Logger
}

// Capabilities returns the names of the optional features of the producer and its queue.
func (s Service) Capabilities(ctx context.Context) ([]string, error) {
	capabilities, err := s.Producer.Capabilities(ctx)
	return capabilities.Names(), err
}

// LookUp describes a job. The answers of failed attempts need the right to read payloads.
func (s Service) LookUp(ctx context.Context, id string) (endpoint.JobDetails, error) {
	job, err := s.inspect(ctx, id)
	hasOutput := func(a queue.Attempt) bool { return len(a.Output.Body) > 0 }
	if slices.ContainsFunc(job.History, hasOutput) && s.Caller.check(transport.VerbReadPayload) != nil {
		job.History = slices.Clone(job.History)
		for i := range job.History {
			job.History[i].Output = protocol.Output{}
		}
	}
	return job, err
}

func (s Service) inspect(ctx context.Context, id string) (endpoint.JobDetails, error) {
	if err := protocol.CheckID("message id", id); err != nil {
		return endpoint.JobDetails{}, err
	}
	return s.Producer.Inspect(ctx, id)
}

// Payload returns an unfinished job or a dead letter as it was submitted, and logs who read it.
func (s Service) Payload(ctx context.Context, ids ...string) (protocol.Job, queue.JobRef, error) {
	job, err := s.find(ctx, transport.VerbReadPayload, ids)
	if err != nil {
		return protocol.Job{}, queue.JobRef{}, err
	}
	stored, err := s.Producer.ReadJob(ctx, job.StoreSeq)
	switch {
	case errors.As(err, new(*queue.DamagedError)):
		err = &Error{Damaged, "the job's payload cannot be read", job.JobRef}
	case errors.Is(err, endpoint.ErrNotFound):
		err = &Error{AlreadyFinished, "the job has finished, and its payload is no longer stored", job.JobRef}
	case err != nil:
	case stored.MessageID != job.MessageID: // the queue was restored between the two reads
		err = endpoint.ErrNotFound
	default:
		s.Log.Info("A job's payload was read", "by", s.Caller.Subject, "messageID", job.MessageID, "sequence", job.StoreSeq)
		return stored, job.JobRef, nil
	}
	return protocol.Job{}, job.JobRef, err
}

// Result returns a job's result. It waits for an unfinished job for up to wait.
func (s Service) Result(ctx context.Context, wait time.Duration, ids ...string) (*queue.StoredResult, error) {
	if wait < 0 || wait > MaxWait {
		return nil, fmt.Errorf("%w: wait must be between 0 and %s", protocol.ErrInvalid, MaxWait)
	}
	if !s.Producer.KeepsResults() {
		return nil, &Error{Problem: ResultsOff, Text: "the flow keeps no results; spec.results, or Results in the Go API, turns them on"}
	}
	job, err := s.find(ctx, transport.VerbReadResult, ids)
	if err == nil && job.Status == queue.StatusStored && wait > 0 {
		waiting, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		if _, err := s.Producer.Wait(waiting, job.JobRef); err != nil && waiting.Err() == nil {
			return nil, err
		}
		job, err = s.find(ctx, transport.VerbReadResult, []string{job.MessageID})
	}
	switch {
	case err != nil:
		return nil, err
	case job.result == nil:
		return nil, noResult(job.JobInfo)
	}
	return job.result, omission(job.result)
}

// Cancel cancels a job, and returns when the request is durable. Cancelling twice is no error.
func (s Service) Cancel(ctx context.Context, reason string, ids ...string) (endpoint.Cancellation, queue.JobRef, error) {
	job, err := s.find(ctx, transport.VerbCancel, ids)
	done := endpoint.Cancellation{Status: job.Status}
	if err == nil && job.Status == queue.StatusStored {
		if done, err = s.Producer.Cancel(ctx, job.JobRef, Audit(s.Caller.Submitter, reason)); err == nil {
			s.logDecision("A job's cancellation was requested", reason, "messageID", job.MessageID, "sequence", job.StoreSeq, "state", done.Status)
		}
	}
	if err == nil && done.Status != queue.StatusStored && done.Status != queue.StatusCancelled {
		err = finished(job.JobRef, done.Status)
	}
	return done, job.JobRef, err
}

// CancelMany cancels one page of jobs. A query without a state or key is refused as a likely mistake.
func (s Service) CancelMany(ctx context.Context, q endpoint.JobQuery, reason string) (endpoint.BulkCancellation, error) {
	if q.State == "" && q.Key == "" {
		return endpoint.BulkCancellation{}, fmt.Errorf(
			"%w: choose the jobs by state or key; the state %s matches every unfinished job", protocol.ErrInvalid, queue.StatusStored)
	}
	done, err := s.Producer.CancelJobs(ctx, q, Audit(s.Caller.Submitter, reason))
	if err == nil {
		s.logDecision("Jobs were cancelled", reason, "state", q.State, "key", q.Key, "cancelled", done.Cancelled, "requested", done.Requested)
	}
	return done, err
}

// RunNow ends a job's delay or back-off.
func (s Service) RunNow(ctx context.Context, reason string, ids ...string) error {
	job, err := s.find(ctx, transport.VerbRun, ids)
	if err != nil {
		return err
	}
	if job.Status != queue.StatusStored {
		return finished(job.JobRef, job.Status)
	}
	switch err = s.Producer.RunNow(ctx, job.JobRef, Audit(s.Caller.Submitter, reason)); {
	case errors.Is(err, endpoint.ErrNotFound):
		return &Error{AlreadyFinished, "the job has just finished", job.JobRef}
	case err == nil:
		s.logDecision("A job was made due", reason, "messageID", job.MessageID, "sequence", job.StoreSeq)
	}
	return err
}

func (s Service) logDecision(message, reason string, values ...any) {
	s.Log.WithValues("by", s.Caller.Subject, "reason", protocol.ClipReason(reason)).Info(message, values...)
}

// found is a job with its stored result, if it has one.
type found struct {
	queue.JobDetails
	result *queue.StoredResult
	// forgotten is set if only the result is left, so that a look-up finds nothing.
	forgotten bool
}

// find returns the first job among ids that the caller submitted or may reach with verb. A caller
// without the verb learns no more about other jobs than a look-up would tell it.
func (s Service) find(ctx context.Context, verb string, ids []string) (found, error) {
	var foreign []found
	for _, id := range ids {
		job, err := s.read(ctx, id)
		switch {
		case errors.Is(err, endpoint.ErrNotFound):
		case err != nil:
			return found{}, err
		case s.Caller.owns(job.Submitter) || s.Caller.check(verb) == nil:
			return job, nil
		case !job.forgotten:
			foreign = append(foreign, job)
		}
	}
	err := s.Caller.check(verb)
	if err == nil {
		return found{}, endpoint.ErrNotFound
	}
	refusal := *transport.AsRefusal(err)
	if refusal.Label != transport.LabelForbidden {
		return found{}, err
	}
	if s.Caller.check(transport.VerbGet) == nil {
		if len(foreign) == 0 {
			return found{}, endpoint.ErrNotFound
		}
		// The queue has forgotten who submitted such a job, and nothing is left of it but its state.
		if job := foreign[0]; job.result == nil && (job.Status == queue.StatusConfirmed || job.Status == queue.StatusDropped) {
			return job, nil
		}
	}
	refusal.Reason = "the caller has no job of its own with this id, and " + refusal.Reason
	return found{}, &refusal
}

// read returns the job with an id. A result outlives the id, and keeps the job's submitter.
func (s Service) read(ctx context.Context, id string) (found, error) {
	details, err := s.inspect(ctx, id)
	job := found{JobDetails: details.JobDetails, forgotten: errors.Is(err, endpoint.ErrNotFound)}
	if !job.forgotten && (err != nil || job.Status != queue.StatusConfirmed) {
		return job, err
	}
	switch result, resultErr := s.Producer.Result(ctx, id); {
	case errors.Is(resultErr, endpoint.ErrNotFound), errors.Is(resultErr, endpoint.ErrResultsOff):
		return job, err
	case resultErr != nil:
		return job, resultErr
	default:
		job.JobRef, job.Status, job.Submitter, job.result = result.JobRef, queue.StatusConfirmed, result.Submitter, &result
		return job, nil
	}
}
