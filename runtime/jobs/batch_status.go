package jobs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Clients poll a batch's status, so its cost must not grow with the batch.
const (
	// edgeMembers is how many members at each end of a batch are read for its lowest sequence.
	edgeMembers = 64
	// phaseSample is how many jobs of a phase are listed, and maxMemberChecks how many of them are
	// looked up in the batch.
	phaseSample     = 500
	maxMemberChecks = 32
	// countTime bounds the count of lost results, which does read every member.
	countTime = 5 * time.Second
)

// workerWait is how long jobs wait without a worker before that counts as a block. It lets a pool
// start from zero.
const workerWait = time.Minute

// batchView describes a batch. It has a time left only if nothing is known to rule that time out.
func (s Service) batchView(ctx context.Context, b *batches.Batch) jobjson.Batch {
	view := jobjson.Batch{
		ID: b.ID(), Name: b.Name, State: b.State(), Total: b.Size, Counts: jobjson.BatchCounts(b.Counts),
		CreatedAt: b.CreatedAt.Round(time.Millisecond), CompletedAt: b.CompletedAt.Round(time.Millisecond),
		Resumable: s.Producer.Batches().Resumable(b), Cancellations: b.Cancellations, HasFiles: b.HasFiles,
		JobsPerSecond: s.Producer.Batches().Rate(b), Overwrites: b.Overwrites,
	}
	s.describeFinalStep(ctx, b, &view)
	if b.Counts.Stored == 0 {
		return view
	}
	stats, err := s.Producer.Stats(ctx)
	if err != nil {
		return view
	}
	view.Blocked = s.blocker(ctx, b, stats)
	if view.JobsPerSecond == 0 || view.Blocked != "" || keepsFailing(b, stats) {
		return view
	}
	seconds := math.Ceil(float64(b.Counts.Stored) / view.JobsPerSecond)
	dueLater := stats.Jobs.Scheduled > 0 && s.hasMemberDueAfter(ctx, b, seconds)
	if !dueLater && !s.hasMemberRunningAfter(ctx, b, seconds) {
		view.SecondsLeft = seconds
	}
	return view
}

// keepsFailing reports whether retries decide when a batch ends, so that its rate so far says nothing.
func keepsFailing(b *batches.Batch, stats endpoint.ProducerStats) bool {
	if b.Failures.Job != "" && b.Failures.Count >= min(b.Counts.Stored, minGroupFailures) {
		return true
	}
	// The jobs of another batch can have paused every worker.
	for _, worker := range stats.Bindings {
		isOwn := func(r delivery.RevisionStats) bool {
			return r.Pool == worker.Worker.Pool && r.Revision == worker.Worker.Revision
		}
		if worker.PauseReason == "" && !slices.ContainsFunc(stats.Paused, isOwn) {
			return false
		}
	}
	return len(stats.Bindings) > 0
}

// hasMemberDueAfter reports whether a back-off or a delay holds a job for more than that many seconds.
func (s Service) hasMemberDueAfter(ctx context.Context, b *batches.Batch, seconds float64) bool {
	now := s.Producer.Batches().Now()
	_, found := s.findMember(ctx, b, delivery.JobScheduled, func(job endpoint.JobSummary) bool {
		return job.Schedule.NotBefore.Sub(now).Seconds() > seconds
	})
	return found
}

// hasMemberRunningAfter reports whether a running job is likely to need more than that many seconds.
func (s Service) hasMemberRunningAfter(ctx context.Context, b *batches.Batch, seconds float64) bool {
	workers, _ := s.Producer.Activity(ctx, phaseSample) // an error leaves the estimate as it is
	slow := map[int64]bool{}
	for _, w := range workers {
		for _, job := range w.Jobs {
			if jobjson.Outlasts(jobjson.RunningJob{Seconds: job.Running.Seconds(), Progress: jobjson.Progress{Percent: job.Progress.Percent}}, seconds) {
				slow[job.Ref.StoreSeq] = true
			}
		}
	}
	if len(slow) == 0 {
		return false
	}
	_, found := s.findMember(ctx, b, delivery.JobRunning, func(job endpoint.JobSummary) bool { return slow[job.StoreSeq] })
	return found
}

// blocker says what keeps a batch from ending, and the remedy. It returns "" if it finds nothing.
func (s Service) blocker(ctx context.Context, b *batches.Batch, stats endpoint.ProducerStats) string {
	mayNeedPerson := stats.BlockedKeys > 0 || stats.Waits[waits.TaskSuspended] > 0
	if cause := flowBlocker(stats); cause != "" || !mayNeedPerson {
		return cause
	}
	job, found := s.findMember(ctx, b, delivery.JobBlocked, func(job endpoint.JobSummary) bool {
		return job.Wait == waits.KeyDead || job.Wait == waits.TaskSuspended
	})
	if !found {
		return ""
	}
	if job.Wait == waits.TaskSuspended {
		return "The task of a job is suspended. Resume it."
	}
	const remedy = " Redrive, replace or drop that dead letter."
	// Another account may have replaced the job.
	if details, err := s.Producer.Inspect(ctx, job.MessageID); err != nil || !s.mayKnowJobsOf(ctx, details.Submitter) {
		return "A job waits behind a dead letter of its key." + remedy
	}
	return fmt.Sprintf("Job %q waits behind a dead letter of its key %q.", job.MessageID, job.Schedule.Key) + remedy
}

// flowBlocker says why no job of the flow can end, or returns "". It leaves the details to the flow's
// status, which needs other rights.
func flowBlocker(stats endpoint.ProducerStats) string {
	switch state := FlowState(stats); {
	case state == runtimeconfig.StateFailed:
		return "The flow's producer has failed. The flow's status has the cause."
	case state == runtimeconfig.StateLoading:
		return ""
	case state == runtimeconfig.StateSuspended:
		return "The flow is suspended. Resume it."
	case stats.CreditWithheld:
		return "The flow's queue cannot store the outcomes of jobs. The flow's status has the cause."
	case len(stats.Bindings) == 0 && stats.OldestBacklogAge >= workerWait:
		return "No worker is connected to the flow. The flow's status has the cause."
	}
	return ""
}

// findMember searches the oldest jobs in a phase since the batch began. Jobs that are held for long
// come to be those, because all others move on.
func (s Service) findMember(ctx context.Context, b *batches.Batch, phase delivery.JobPhase, matches func(endpoint.JobSummary) bool) (endpoint.JobSummary, bool) {
	lowest := b.Sequence
	for _, after := range []int64{0, max(b.Size-edgeMembers, 0)} {
		members, _ := s.Producer.Batches().Members(ctx, b, after, edgeMembers) // an error only narrows the search
		for _, m := range members {
			if m.Sequence > 0 {
				lowest = min(lowest, m.Sequence)
			}
		}
	}
	page, _ := s.Producer.ListJobs(ctx, endpoint.JobQuery{State: string(phase), After: lowest - 1, Limit: phaseSample})
	var candidates []endpoint.JobSummary
	for _, job := range page.Jobs {
		if matches(job) && job.StoreSeq <= b.Sequence {
			candidates = append(candidates, job)
		}
	}
	// The checks are spread out, because the jobs of other batches can lie in between.
	for i := 0; i < len(candidates); i += len(candidates)/maxMemberChecks + 1 {
		if found := s.Producer.Batches().BatchOf(ctx, candidates[i].JobRef); found != nil && found.Number == b.Number {
			return candidates[i], true
		}
	}
	return endpoint.JobSummary{}, false
}

// BatchWithResults is Batch, and also counts the results that the batch has lost.
func (s Service) BatchWithResults(ctx context.Context, name string) (jobjson.Batch, error) {
	b, err := s.findBatchToRead(ctx, transport.VerbGet, name)
	if err != nil {
		return jobjson.Batch{}, err
	}
	view := s.batchView(ctx, b)
	view.Warning = s.batchWarning(ctx, b)
	view.Results, err = s.countResults(ctx, b)
	if errors.Is(err, endpoint.ErrResultsOff) {
		return view, nil
	}
	return view, err
}

// countResults checks the members in order, as far as it gets in countTime. A queue evicts the oldest
// results first, so a partial count still finds a loss.
func (s Service) countResults(ctx context.Context, b *batches.Batch) (counts jobjson.ResultCounts, err error) {
	limit, cancel := context.WithTimeout(ctx, countTime) // it ends the count between two pages
	defer cancel()
	for after := int64(0); after < b.Size && counts.Checked < b.Counts.Confirmed && limit.Err() == nil; after += MaxPage {
		members, err := s.Producer.Batches().Members(ctx, b, after, MaxPage)
		if err != nil {
			return counts, batchError(err)
		}
		var ids []string
		var sequences []int64
		for _, m := range members {
			if m.State == queue.StatusConfirmed {
				ids = append(ids, m.ID)
				sequences = append(sequences, m.Sequence)
			}
		}
		results, err := s.Producer.Results(ctx, ids, 0)
		if err != nil {
			return counts, err
		}
		for i, result := range results {
			counts.Checked++
			if result.StoreSeq != sequences[i] {
				counts.Removed++
			} else if result.Omitted != "" {
				counts.Dropped++
			}
		}
	}
	return counts, nil
}

// BatchOf returns the id of a job's batch, or "" if it has none or the caller may not know of it.
func (s Service) BatchOf(ctx context.Context, ref queue.JobRef) string {
	if b := s.Producer.Batches().BatchOf(ctx, ref); b != nil && s.mayKnowJobsOf(ctx, b.Owner) {
		return b.ID()
	}
	return ""
}
