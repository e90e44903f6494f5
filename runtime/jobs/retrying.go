package jobs

import (
	"context"
	"errors"
	"fmt"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// RetryJob redrives a dead letter, and is Retry for an unfinished job. Another owner's job needs the verb
// update. It can be repeated, so a job that has not failed keeps its start time.
func (s Service) RetryJob(ctx context.Context, reason string, ids ...string) error {
	job, err := s.find(ctx, transport.VerbUpdate, ids)
	if err != nil {
		return err
	}
	switch job.Status {
	case queue.StatusStored:
		_, err = s.Retry(ctx, []int64{job.StoreSeq}, reason)
	case queue.StatusDeadLettered:
		err = s.Decide(ctx, Redrive, job.JobRef, reason)
		if errors.Is(err, endpoint.ErrNotFound) { // another call has redriven or dropped it first
			job, err = s.find(ctx, transport.VerbUpdate, ids)
			if err == nil && job.Status == queue.StatusDropped {
				err = finished(job.JobRef, job.Status)
			}
		}
	default:
		err = finished(job.JobRef, job.Status)
	}
	return err
}

// Retry ends the back-off of the jobs with these sequences, or releases them if they are held final steps.
// It returns how many are due. It leaves out any other job that has not failed, is at a worker, or waits
// for a delay that its handler asked for.
func (s Service) Retry(ctx context.Context, sequences []int64, reason string) (int, error) {
	if len(sequences) == 0 || len(sequences) > jobjson.MaxRetries {
		return 0, fmt.Errorf("%w: name between 1 and %d jobs by their sequence", protocol.ErrInvalid, jobjson.MaxRetries)
	}
	found, err := s.Producer.DescribeJobs(ctx, sequences)
	if err != nil {
		return 0, err
	}
	var refs []queue.JobRef
	for _, job := range found {
		if !job.Retrying() && !s.isHeld(job) {
			continue
		}
		switch delayed, err := s.delayedByHandler(ctx, job); {
		case errors.Is(err, endpoint.ErrNotFound):
			// The job is gone since it was listed.
		case err != nil:
			return 0, err
		case !delayed:
			refs = append(refs, job.JobRef)
		}
	}
	n, err := s.Producer.RetryEach(ctx, refs, s.Caller.audit(reason))
	if err == nil {
		s.logDecision("Failing jobs were made due", reason, "jobs", n)
	}
	return n, err
}

// delayedByHandler reads the job's history, because nothing else tells a handler's delay from a back-off
// after a restart.
func (s Service) delayedByHandler(ctx context.Context, job endpoint.JobSummary) (bool, error) {
	if job.Phase != delivery.JobScheduled {
		return false, nil
	}
	details, err := s.Producer.Inspect(ctx, job.MessageID)
	n := len(details.History)
	return n > 0 && details.History[n-1].Outcome == protocol.Delayed, err
}

// cancelListed is Producer.CancelJobs for the states that only readJobs knows.
func (s Service) cancelListed(ctx context.Context, q endpoint.JobQuery, audit string) (endpoint.BulkCancellation, error) {
	if q.Limit <= 0 {
		q.Limit = MaxPage
	}
	page, err := s.readJobs(ctx, q)
	if err != nil {
		return endpoint.BulkCancellation{}, err
	}
	refs := make([]queue.JobRef, len(page.Jobs))
	for i, job := range page.Jobs {
		refs[i] = job.JobRef
	}
	done, err := s.Producer.CancelEach(ctx, refs, audit)
	done.Next = page.Next
	return done, err
}
