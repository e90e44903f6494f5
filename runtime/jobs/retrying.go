package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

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
	found = slices.DeleteFunc(found, func(job endpoint.JobSummary) bool { return !job.Retrying() && !s.isHeld(job) })
	jobs, err := s.inspectEach(ctx, found)
	if err != nil {
		return 0, err
	}
	return s.endBackOffs(ctx, jobs, reason)
}

// RetryMany is RetryJob for one page of the retrying jobs or the dead letters, of the flow or of a batch.
// It needs the verb browse. Without the verb update, it only counts the jobs of other owners.
func (s Service) RetryMany(ctx context.Context, batch string, q endpoint.JobQuery, reason string) (jobjson.Retries, error) {
	jobs, next, err := s.findFailed(ctx, batch, q)
	if err != nil {
		return jobjson.Retries{}, err
	}
	own, err := s.retriableByCaller(ctx, jobs)
	if err != nil {
		return jobjson.Retries{}, err
	}
	retry := s.endBackOffs
	if q.State == queue.StatusDeadLettered {
		retry = s.redriveEach
	}
	retried, err := retry(ctx, own, reason)
	return jobjson.Retries{Retried: retried, Forbidden: len(jobs) - len(own), Next: next}, err
}

func (s Service) findFailed(ctx context.Context, batch string, q endpoint.JobQuery) (jobs []endpoint.JobDetails, next int64, err error) {
	if err := s.Caller.check(ctx, transport.VerbBrowse); err != nil {
		return nil, 0, err
	}
	if q.State != jobjson.StateRetrying && q.State != queue.StatusDeadLettered {
		return nil, 0, fmt.Errorf(`%w: the state must be "retrying" to end back-offs, or "failed" to redrive dead letters`, protocol.ErrInvalid)
	}
	q.Limit = cmp.Or(max(q.Limit, 0), MaxPage)
	var page endpoint.JobPage
	if batch == "" {
		page, err = s.readJobs(ctx, q)
	} else {
		page, err = s.BatchJobs(ctx, batch, q)
	}
	if err != nil {
		return nil, 0, err
	}
	jobs, err = s.inspectEach(ctx, page.Jobs)
	return jobs, page.Next, err
}

// inspectEach reads the owners and histories of jobs. It leaves out those that have changed state or
// were replaced since they were listed.
func (s Service) inspectEach(ctx context.Context, listed []endpoint.JobSummary) ([]endpoint.JobDetails, error) {
	jobs := make([]endpoint.JobDetails, 0, len(listed))
	for _, summary := range listed {
		job, err := s.Producer.Inspect(ctx, summary.MessageID)
		if err != nil && !errors.Is(err, endpoint.ErrNotFound) {
			return nil, err
		}
		if job.JobRef == summary.JobRef && job.Status == summary.Status {
			jobs = append(jobs, job)
		}
	}
	return jobs, nil
}

// retriableByCaller returns the caller's own jobs, or all of them if it has the verb update.
func (s Service) retriableByCaller(ctx context.Context, jobs []endpoint.JobDetails) ([]endpoint.JobDetails, error) {
	own := slices.DeleteFunc(slices.Clone(jobs), func(job endpoint.JobDetails) bool { return !s.Caller.Owns(job.Submitter) })
	if len(own) == len(jobs) {
		return jobs, nil
	}
	switch err := s.Caller.check(ctx, transport.VerbUpdate); {
	case err == nil:
		return jobs, nil
	case transport.AsRefusal(err).Label == transport.LabelForbidden:
		return own, nil
	default:
		return nil, err
	}
}

func (s Service) endBackOffs(ctx context.Context, jobs []endpoint.JobDetails, reason string) (int, error) {
	var refs []queue.JobRef
	for _, job := range jobs {
		if !delayedByHandler(job) {
			refs = append(refs, job.JobRef)
		}
	}
	if len(refs) == 0 {
		return 0, nil
	}
	n, err := s.Producer.RetryEach(ctx, refs, s.Caller.audit(reason))
	if err == nil {
		s.logDecision("Failing jobs were made due", reason, "jobs", n)
	}
	return n, err
}

// delayedByHandler uses the job's history, because nothing else tells a handler's delay from a back-off
// after a restart.
func delayedByHandler(job endpoint.JobDetails) bool {
	n := len(job.History)
	return job.Phase == delivery.JobScheduled && n > 0 && job.History[n-1].Outcome == protocol.Delayed
}

func (s Service) redriveEach(ctx context.Context, jobs []endpoint.JobDetails, reason string) (int, error) {
	if len(jobs) == 0 {
		return 0, nil
	}
	letters := make([]queue.JobRef, len(jobs))
	for i, job := range jobs {
		letters[i] = job.JobRef
	}
	decided, err := s.DecideMany(ctx, Redrive, letters, reason, MaxWait)
	if err == nil && decided.Next != 0 {
		err = fmt.Errorf("%w: the queue did not redrive a page of dead letters in time", endpoint.ErrUnavailable)
	}
	return int(decided.Done), err
}
