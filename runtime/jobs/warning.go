package jobs

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// A warning tells a caller who waits that its jobs keep failing. The producer decides and words it,
// so that the clients only have to show it.

const (
	// minFailingSpan keeps a burst of failures, as from one crash, from causing a warning.
	minFailingSpan = 3 * time.Second
	// minGroupFailures keeps two jobs that have each failed once from causing a warning.
	minGroupFailures = 3
	// maxNeighbours bounds the jobs that are read for the warning about one job.
	maxNeighbours = 20

	failingRemedy = "Jobs that keep failing can pause their pool, and then take hours to end. Fix the handler or the inputs and retry the jobs, " +
		"reject bad input (status 422, or Reject in the SDKs), cancel the jobs, or set the flow's " +
		"spec.redelivery.pausePolicy to Never, so that each failure uses an attempt. If a worker is at fault, the flow's status names it."
)

// WarningError is the error for a result that is missing because its job keeps failing.
type WarningError struct {
	Err     error
	Warning string
}

func (e *WarningError) Error() string { return e.Err.Error() }
func (e *WarningError) Unwrap() error { return e.Err }

// Warning returns the warning about a job that keeps failing, or "". It quotes the job's text, so it
// is one printable line.
func (s Service) Warning(ctx context.Context, job queue.JobDetails) string {
	run := failuresInARow(job)
	if len(run) == 0 {
		return ""
	}
	last := run[len(run)-1]
	subject := "keeps failing"
	// With a short back-off, even a full history can span less than minFailingSpan.
	if endOf(last).Sub(endOf(run[0])) < minFailingSpan && len(run) < queue.MaxHistory {
		if !s.waitsWhileOthersFail(ctx, job, endOf(last)) {
			return ""
		}
		subject = "waits for a retry while its submitter's jobs keep failing"
	}
	return fmt.Sprintf("Job %q %s. It last failed at %s with %q. %s",
		job.MessageID, subject, endOf(last).UTC().Format(time.RFC3339), s.shownReason(ctx, job, last.Reason), failingRemedy)
}

func endOf(a queue.Attempt) time.Time { return a.StartedAt.Add(a.Duration) }

// waitsWhileOthersFail reports whether a job's retry is overdue, and its submitter's other jobs have
// gone on failing. A paused pool may try other jobs for many minutes before this one fails again.
func (s Service) waitsWhileOthersFail(ctx context.Context, job queue.JobDetails, failedAt time.Time) bool {
	progress, err := s.Producer.Progress(ctx, job.JobRef)
	overdue := progress.Phase == delivery.JobRunnable && progress.NextTry.IsZero()
	if err != nil || !overdue || !s.mayKnowJobsOf(ctx, job.Submitter) {
		return false
	}
	failed := 1
	lasts := false
	for _, next := range neighbours(ctx, s.Producer, job.StoreSeq) {
		other, err := s.Producer.Inspect(ctx, next.MessageID)
		run := failuresInARow(other.JobDetails)
		if err != nil || len(run) == 0 || other.Submitter != job.Submitter {
			continue
		}
		failed++
		lasts = lasts || run[len(run)-1].StartedAt.Sub(failedAt) >= minFailingSpan
		if lasts && failed >= minGroupFailures {
			return true
		}
	}
	return false
}

// neighbours returns the unfinished jobs that follow seq, and the oldest ones if those are few.
func neighbours(ctx context.Context, producer *endpoint.Producer, seq int64) (refs []queue.JobRef) {
	for _, after := range []int64{seq, 0} {
		// After an error, the page is empty.
		page, _ := producer.ListJobs(ctx, endpoint.JobQuery{State: queue.StatusStored, After: after, Limit: maxNeighbours})
		for _, other := range page.Jobs {
			if len(refs) < maxNeighbours && (after == seq || other.StoreSeq < seq) {
				refs = append(refs, other.JobRef)
			}
		}
		if len(refs) == maxNeighbours {
			break
		}
	}
	return refs
}

// mayKnowJobsOf reports whether the caller may learn which jobs an account has. The verb get only
// shows a job whose id the caller knows.
func (s Service) mayKnowJobsOf(ctx context.Context, submitter string) bool {
	return s.Caller.Owns(submitter) || s.Caller.check(ctx, transport.VerbBrowse) == nil
}

// failuresInARow returns the failures at the end of an unfinished job's history.
func failuresInARow(job queue.JobDetails) []queue.Attempt {
	if job.Status != queue.StatusStored {
		return nil
	}
	number := job.Attempts + 1
	for i, a := range slices.Backward(job.History) {
		redriven := a.Number > number // a redrive keeps the history, and numbers the attempts from 1 again
		if redriven || !batches.Failed(a) {
			return job.History[i+1:]
		}
		number = a.Number
	}
	return job.History
}

// batchWarning returns the warning about a batch whose jobs keep failing, or "". It reads one job,
// however large the batch is.
func (s Service) batchWarning(ctx context.Context, b *batches.Batch) string {
	if b.Step.State == queue.StatusStored && b.Counts.Stored == 0 {
		return s.stepWarning(ctx, b)
	}
	failures := b.Failures
	if failures.Count < minGroupFailures || failures.Last.Sub(failures.First) < minFailingSpan || failures.Job == "" {
		return ""
	}
	job, err := s.Producer.Inspect(ctx, failures.Job)
	run := failuresInARow(job.JobDetails)
	// Another account may have replaced the job.
	if err != nil || len(run) == 0 || job.Submitter != b.Owner || !s.mayKnowJobsOf(ctx, b.Owner) {
		return ""
	}
	return fmt.Sprintf("The jobs of batch %q keep failing: %d attempts in a row, for example job %q with %q. %s",
		b.Name, failures.Count, job.MessageID, s.shownReason(ctx, job.JobDetails, run[len(run)-1].Reason), failingRemedy)
}

// stepWarning returns the warning about a batch whose final step has failed, or "".
func (s Service) stepWarning(ctx context.Context, b *batches.Batch) string {
	step, err := s.Producer.Inspect(ctx, b.Step.ID)
	run := failuresInARow(step.JobDetails)
	if err != nil || len(run) == 0 || !s.mayKnowJobsOf(ctx, b.Owner) {
		return ""
	}
	return fmt.Sprintf("The final step of batch %q has failed with %q, and is retried. If a retry cannot help, cancel the batch and submit it again.",
		b.Name, s.shownReason(ctx, step.JobDetails, run[len(run)-1].Reason))
}
