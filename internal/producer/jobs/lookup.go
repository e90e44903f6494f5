package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// LookUp describes a job, after waiting for up to wait for it to finish. It finds a job for as long
// as its id or its result is kept. The answers of failed attempts need the right to read payloads.
func (s Service) LookUp(ctx context.Context, wait time.Duration, ids ...string) (endpoint.JobDetails, error) {
	job, err := s.describeFirst(ctx, ids...)
	if err == nil && wait > 0 && job.Status == queue.StatusStored {
		waiting, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		_, _ = s.Flow.Wait(waiting, job.JobRef) // however the wait ends, the answer is the stored state
		job, err = s.describeFirst(ctx, job.MessageID)
	}
	hasOutput := func(a queue.Attempt) bool { return len(a.Output.Body) > 0 }
	if slices.ContainsFunc(job.History, hasOutput) && s.Caller.check(transport.VerbReadPayload) != nil {
		job.History = slices.Clone(job.History)
		for i := range job.History {
			job.History[i].Output = protocol.Output{}
		}
	}
	return job, err
}

// SummaryOf returns the part of a job's details that a list has too.
func SummaryOf(job endpoint.JobDetails) endpoint.JobSummary {
	return endpoint.JobSummary{
		JobInfo: job.JobInfo, Phase: job.Phase, BlockedBy: job.BlockedBy, Worker: job.Worker,
		Type: job.Type, StartedAt: job.StartedAt, EndedAt: job.EndedAt,
	}
}

// describeFirst describes the first job among ids. It reads results only if the queue has forgotten
// every id, so that they add nothing to the cost of looking up a known job.
func (s Service) describeFirst(ctx context.Context, ids ...string) (job endpoint.JobDetails, err error) {
	for _, id := range ids {
		if job, err = s.describe(ctx, id); !errors.Is(err, endpoint.ErrNotFound) {
			return job, err
		}
	}
	producer, ok := s.Flow.(*endpoint.Producer)
	if !ok { // a user's own Flow decides which jobs exist
		return job, err
	}
	for _, id := range ids {
		switch result, err := producer.Result(ctx, id); {
		case err == nil:
			return describeResult(ctx, producer, result), nil
		case !errors.Is(err, endpoint.ErrNotFound) && !errors.Is(err, endpoint.ErrResultsOff) && !errors.Is(err, errors.ErrUnsupported):
			return job, err
		}
	}
	return job, err
}

// describeResult describes a job of which only the result, and perhaps the summary, is left.
func describeResult(ctx context.Context, producer *endpoint.Producer, result queue.StoredResult) endpoint.JobDetails {
	found, _ := producer.DescribeForgotten(ctx, []queue.JobRef{result.JobRef}) // an error leaves the summary empty
	job := found[0]
	job.JobRef = result.JobRef
	job.StoredAt = time.Time{} // scripts tell by its absence that the id is free again; lists have it
	return endpoint.JobDetails{
		JobDetails:  queue.JobDetails{JobInfo: job.JobInfo, Submitter: result.Submitter},
		JobProgress: endpoint.JobProgress{Worker: job.Worker},
		Type:        job.Type, StartedAt: job.StartedAt, EndedAt: job.EndedAt,
	}
}

// describe returns all that is known about a job. If the details are unavailable, for example because
// the producer has just stopped, it returns the stored state alone. It does not repeat a read that
// timed out.
func (s Service) describe(ctx context.Context, id string) (endpoint.JobDetails, error) {
	if err := protocol.CheckID("message id", id); err != nil {
		return endpoint.JobDetails{}, err
	}
	job, err := s.Flow.Inspect(ctx, id)
	if errors.Is(err, endpoint.ErrUnavailable) && !errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		job, err = s.storedState(ctx, id)
	}
	if err != nil {
		return endpoint.JobDetails{}, err
	}
	// Inspect has the progress only of a stored job. A dead letter has a last failure too.
	if job.Phase == "" && job.Status != queue.StatusConfirmed {
		job.JobProgress, _ = s.Flow.Progress(ctx, job.JobRef)
	}
	if job.Status != queue.StatusDeadLettered {
		job.LastFailure = cmp.Or(job.LastFailure, job.Reason)
	}
	return job, nil
}

func (s Service) storedState(ctx context.Context, id string) (job endpoint.JobDetails, err error) {
	state, err := s.Flow.Lookup(ctx, id)
	job.JobRef = queue.JobRef{MessageID: id, StoreSeq: state.StoreSeq}
	job.Status, job.Attempts, job.Reason = state.Status, state.Attempts, cmp.Or(state.Reason, state.LastReason)
	return job, err
}
