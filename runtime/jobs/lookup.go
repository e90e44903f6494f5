package jobs

import (
	"cmp"
	"context"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// LookUp describes a job, after waiting for up to wait for it to finish. It finds a job for as long
// as its id or its result is kept. Logs and the answers of failed attempts need the right to read payloads.
func (s Service) LookUp(ctx context.Context, wait time.Duration, ids ...string) (Record, error) {
	job, err := s.record(ctx, s.readDetailsOrState, readForgottenSummary, ids...)
	if err == nil && wait > 0 && job.Status == queue.StatusStored {
		waiting, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		_, _ = s.Producer.Wait(waiting, job.JobRef) // however the wait ends, the answer is the stored state
		job, err = s.record(ctx, s.readDetailsOrState, readForgottenSummary, job.MessageID)
	}
	if err != nil {
		return Record{}, err
	}
	// Inspect has the progress only of a stored job. A dead letter has a last failure too.
	if job.Phase == "" && job.Status != queue.StatusConfirmed {
		job.JobProgress, _ = s.Producer.Progress(ctx, job.JobRef)
	}
	if job.Status != queue.StatusDeadLettered {
		job.LastFailure = cmp.Or(job.LastFailure, job.Reason)
	}
	settings := s.Producer.History()
	job.Kept = jobjson.Kept{Logs: settings.Logs, Inputs: settings.Inputs}
	_ = s.hideText(ctx, job.text())
	if job.confidential() && s.Caller.check(ctx, transport.VerbReadPayload) != nil {
		job.Kept.Withheld = true
		clear(job.Logs)
		for i := range job.History {
			job.History[i].Output = protocol.Output{}
		}
	}
	return job, nil
}

// FailureLinks returns the ids of a job's latest failure job, and of the job whose failure job it is. Each is
// empty if there is none, or if the caller may not know it.
func (s Service) FailureLinks(ctx context.Context, job Record) (failureJob, failedJob string) {
	failureJob, failedJob = s.Producer.FailureLinks(ctx, job.JobInfo)
	linked := failureJob != "" || failedJob != ""
	if !linked || !s.mayKnowJobsOf(ctx, job.Submitter) {
		return "", ""
	}
	return failureJob, failedJob
}

// SummaryOf returns the part of a job's details that a list has too.
func SummaryOf(job endpoint.JobDetails) endpoint.JobSummary {
	summary := endpoint.JobSummary{JobInfo: job.JobInfo, Phase: job.Phase, BlockedBy: job.BlockedBy}
	summary.Worker = job.Worker
	return summary
}
