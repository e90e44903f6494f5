package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	names := capabilities.Names()
	if capabilities == protocol.AllCapabilities {
		names = append(names, canUnique, canNameUnique, CanReplace, canReplaceByID, CanBatch, CanResume, CanFanOut, canRecordParent)
	}
	return names, err
}

// Payload returns an unfinished job, a dead letter or a kept input as it was submitted, and logs who read it.
func (s Service) Payload(ctx context.Context, ids ...string) (protocol.Job, queue.JobRef, error) {
	job, err := s.find(ctx, transport.VerbReadPayload, ids)
	if err != nil {
		return protocol.Job{}, queue.JobRef{}, err
	}
	stored, err := s.Producer.ReadJob(ctx, job.StoreSeq)
	if errors.Is(err, endpoint.ErrNotFound) {
		stored, err = s.keptInput(ctx, job)
	}
	switch {
	case errors.As(err, new(*queue.DamagedError)):
		err = &Error{Damaged, "the job's payload cannot be read", job.JobRef}
	case err != nil:
		// Other errors are returned as they are.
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
		return nil, &Error{Problem: ResultsOff, Text: resultsOff}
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
	if err != nil {
		return nil, err
	}
	if warning := s.Warning(ctx, job.JobDetails.JobDetails); warning != "" {
		return nil, &WarningError{noResult(job.JobInfo), warning}
	}
	if job.Status == queue.StatusDeadLettered {
		job.Reason = s.shownReason(ctx, job.JobDetails.JobDetails, job.Reason)
	}
	if job.result == nil {
		return nil, noResult(job.JobInfo)
	}
	return job.result, omission(job.result)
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
	switch err = s.Producer.RunNow(ctx, job.JobRef, s.Caller.audit(reason)); {
	case errors.Is(err, endpoint.ErrNotFound):
		return &Error{AlreadyFinished, "the job has just finished", job.JobRef}
	case err == nil:
		s.logDecision("A job was made due", reason, "messageID", job.MessageID, "sequence", job.StoreSeq)
	}
	return err
}

// Erase removes the input, logs, attempts and result of a job that has succeeded, or was cancelled or dropped.
func (s Service) Erase(ctx context.Context, reason string, ids ...string) error {
	job, err := s.record(ctx, s.readState, readForgotten, ids...)
	switch {
	case err != nil:
		return err
	case job.Status == queue.StatusStored:
		return &Error{NotFinished, "the job has not finished, so it was not erased; wait for it, or cancel it first", job.JobRef}
	case job.Status == queue.StatusDeadLettered:
		return &Error{DeadLettered, "the job is a dead letter, so it was not erased; dropping it erases it", job.JobRef}
	}
	if err := s.Producer.Erase(ctx, job.JobRef, s.Caller.audit(reason)); err != nil {
		return err
	}
	s.logDecision("A job was erased", reason, "messageID", job.MessageID, "sequence", job.StoreSeq)
	return nil
}

// Orphan returns the orphan with a sequence.
func (s Service) Orphan(ctx context.Context, seq int64) (queue.JobRef, error) {
	orphans, err := s.Producer.ListOrphans(ctx, seq-1, 1)
	if err != nil || len(orphans) == 0 || orphans[0].StoreSeq != seq {
		return queue.JobRef{}, cmp.Or(err, endpoint.ErrNotFound)
	}
	return orphans[0].JobRef, nil
}

func (s Service) logDecision(message, reason string, values ...any) {
	s.Log.WithValues("by", s.Caller.Subject, "reason", protocol.ClipReason(reason)).Info(message, values...)
}

// find returns the first job among ids that the caller submitted or may reach with verb. A caller
// without the verb learns no more about other jobs than a look-up would tell it.
func (s Service) find(ctx context.Context, verb string, ids []string) (Record, error) {
	var foreign []Record
	for _, id := range ids {
		job, err := s.record(ctx, s.readDetailsAndResult, readForgottenResult, id)
		switch {
		case errors.Is(err, endpoint.ErrNotFound):
			// The next id may name the job.
		case err != nil:
			return Record{}, err
		case s.Caller.Owns(job.Submitter) || s.Caller.check(ctx, verb) == nil:
			return job, nil
		default:
			foreign = append(foreign, job)
		}
	}
	err := s.Caller.check(ctx, verb)
	if err == nil {
		return Record{}, endpoint.ErrNotFound
	}
	refusal := *transport.AsRefusal(err)
	if refusal.Label != transport.LabelForbidden {
		return Record{}, err
	}
	if s.Caller.check(ctx, transport.VerbGet) == nil {
		if len(foreign) == 0 {
			return Record{}, endpoint.ErrNotFound
		}
		// The queue has forgotten who submitted such a job, and nothing is left of it but its state.
		if job := foreign[0]; job.result == nil && (job.Status == queue.StatusConfirmed || job.Status == queue.StatusDropped) {
			return job, nil
		}
	}
	refusal.Reason = "the caller has no job of its own with this id, and " + refusal.Reason
	return Record{}, &refusal
}
