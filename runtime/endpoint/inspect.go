package endpoint

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// The default and the bound of JobQuery.Limit in a list.
const (
	defaultPage = 100
	maxPage     = 1000
)

// jobQueries describes jobs by combining the queue's records with the Controller's state.
type jobQueries struct {
	*controllerState
	queue   *flowQueue
	results *resultKeeper
	// searching admits one step of a search at a time.
	searching *semaphore.Weighted

	deadLetterTypes deadLetterTypes
}

func (jq *jobQueries) inspect(ctx context.Context, messageID string) (JobDetails, error) {
	stored, err := jq.inspectQueue(ctx, messageID)
	if err == nil && stored.Status != queue.StatusDropped { // a drop erases those too
		err = jq.addHeldAttempts(ctx, &stored)
	}
	if err != nil {
		return JobDetails{JobDetails: stored}, err
	}
	jq.queue.tasks.complete(&stored.JobInfo)
	details := JobDetails{JobDetails: stored, Worker: stored.Worker}
	if stored.Status == queue.StatusStored {
		details.JobProgress, err = jq.progress(ctx, stored.JobRef)
		jq.describeFinalStep(&details.JobInfo, &details.BlockedBy)
	}
	return details, err
}

func (jq *jobQueries) progress(ctx context.Context, ref queue.JobRef) (JobProgress, error) {
	var state delivery.Progress
	var listed delivery.ListedJob
	if err := jq.loop.call(ctx, func() {
		state = jq.controller.Progress(ref)
		listed, _ = jq.controller.Describe(ref)
	}); err != nil {
		return JobProgress{}, err
	}
	start := jq.loop.wallStart()
	progress := JobProgress{Worker: state.Worker, Running: state.Running, Phase: listed.Phase, BlockedBy: listed.BlockedBy}
	if state.Running {
		progress.RunningSince = start.Add(state.RunningSince)
	}
	if state.HasReported {
		progress.Reported = ReportedProgress{Progress: state.Reported, At: start.Add(state.ReportedAt)}
	}
	if f := state.LastFailure; f.Attempt > 0 {
		progress.LastFailure, progress.LastWorker, progress.FailedAt = f.Reason, f.Worker, start.Add(f.At)
	}
	if state.NextTry > 0 {
		progress.NextTry = start.Add(state.NextTry)
	}
	if state.RetriesEnd > 0 {
		progress.RetriesEnd = start.Add(state.RetriesEnd)
	}
	return progress, nil
}

// addHeldAttempts adds to the history the interrupted attempts that the Controller has not written
// yet, because it is waiting to learn their cause.
func (jq *jobQueries) addHeldAttempts(ctx context.Context, job *queue.JobDetails) error {
	var held []queue.Attempt
	if err := jq.loop.call(ctx, func() { held = jq.controller.HeldAttempts(job.JobRef) }); err != nil {
		return err
	}
	order := func(a, b queue.Attempt) int {
		return cmp.Or(a.StartedAt.Compare(b.StartedAt), cmp.Compare(a.Number, b.Number))
	}
	for _, a := range held {
		if at, stored := slices.BinarySearchFunc(job.History, a, order); !stored {
			job.History = slices.Insert(slices.Clip(job.History), at, a)
		}
	}
	return nil
}

// inspectQueue returns all that the queue keeps of a job. It asks the queue also before the first load,
// because callers decide on the job's key and its submitter.
func (jq *jobQueries) inspectQueue(ctx context.Context, messageID string) (queue.JobDetails, error) {
	if jq.queue.HasFeatures() {
		details, ok, err := jq.queue.Inspect(ctx, messageID)
		if err == nil && !ok {
			err = queue.ErrNotFound
		}
		return details, queueError("looking up a job", err)
	}
	job, err := jq.queue.findJob(ctx, messageID)
	if err == nil {
		types, _ := jq.queue.tasks.readTypes(ctx, []queue.JobRef{job.JobRef}) // a look-up must not fail for lack of the type
		job.Type = types[0]
	}
	return queue.JobDetails{JobInfo: job}, err
}

var (
	jobPhases   = []delivery.JobPhase{delivery.JobScheduled, delivery.JobBlocked, delivery.JobRunnable, delivery.JobRunning}
	jobStatuses = []string{
		queue.StatusStored, queue.StatusConfirmed, queue.StatusDeadLettered, queue.StatusDropped, queue.StatusCancelled,
	}
)

func (jq *jobQueries) list(ctx context.Context, q JobQuery) (JobPage, error) {
	if err := checkListedState(q.State); err != nil {
		return JobPage{}, err
	}
	q.Limit = pageSize(q.Limit)
	read, limit := jq.scanJobs, q.Limit
	if isUnfinished(q.State) {
		read = jq.listStored
	}
	if q.IDPrefix != "" || q.Type != "" || !q.Since.IsZero() {
		q.Limit = maxPage // so that a small limit does not take a request for every few jobs
	}
	page, err := read(ctx, q)
	if len(page.Jobs) > limit {
		page.Jobs = page.Jobs[:limit]
		page.Next = page.Jobs[limit-1].StoreSeq
	}
	return page, err
}

func pageSize(limit int) int { return min(cmp.Or(max(limit, 0), defaultPage), maxPage) }

func checkListedState(state string) error {
	if state != "" && !slices.Contains(jobStatuses, state) && !isUnfinished(state) {
		return fmt.Errorf("%w: state %q is none of %v and %v", protocol.ErrInvalid, state, jobPhases, jobStatuses)
	}
	return nil
}

func isUnfinished(state string) bool {
	return isPhase(state) || state == queue.StatusStored || state == jobjson.StateRetrying
}

func isPhase(state string) bool { return slices.Contains(jobPhases, delivery.JobPhase(state)) }

// scanJobs lists jobs from the queue, which alone knows the finished ones.
func (jq *jobQueries) scanJobs(ctx context.Context, q JobQuery) (JobPage, error) {
	if err := jq.queue.require("inspection"); err != nil {
		return JobPage{}, err
	}
	ctx, cancel := jq.queue.WithTimeout(ctx)
	defer cancel()
	infos, next, err := jq.queue.ScanJobs(ctx, queue.JobScan{Status: q.State, Key: q.Key, Type: q.Type, After: q.After, Limit: q.Limit})
	if err != nil {
		return JobPage{}, queueError("listing jobs", err)
	}
	jobs, err := jq.summarize(ctx, slices.DeleteFunc(infos, q.excludes))
	if err != nil {
		return JobPage{}, err
	}
	page := JobPage{Jobs: q.filter(jobs), Next: next}
	page.Incomplete, err = jq.lacksEvicted(ctx, q)
	return page, err
}

// lacksEvicted returns JobPage.Incomplete.
func (jq *jobQueries) lacksEvicted(ctx context.Context, q JobQuery) (bool, error) {
	if listsConfirmed := q.State == "" || q.State == queue.StatusConfirmed; !listsConfirmed || !jq.results.enabled() {
		return false, nil
	}
	return jq.results.evictedSince(ctx, q.Since)
}

// summarize adds what the Controller knows about the stored jobs.
func (jq *jobQueries) summarize(ctx context.Context, infos []queue.JobInfo) ([]JobSummary, error) {
	jobs := make([]JobSummary, len(infos))
	if err := jq.loop.call(ctx, func() {
		for i, info := range infos {
			var listed delivery.ListedJob
			if info.Status == queue.StatusStored {
				listed, _ = jq.controller.Describe(info.JobRef)
			}
			jobs[i] = jq.summaryOf(info, listed)
		}
		jq.addExcusedFailures(jobs)
	}); err != nil {
		return nil, err
	}
	return jobs, nil
}

// listStored lists jobs from the Controller, which alone knows their phases.
func (jq *jobQueries) listStored(ctx context.Context, q JobQuery) (JobPage, error) {
	filter := delivery.JobFilter{Key: protocol.HashKey(q.Key), Type: q.Type, Tried: q.State == jobjson.StateRetrying}
	if isPhase(q.State) {
		filter.Phase = delivery.JobPhase(q.State)
	}
	var listed []delivery.ListedJob
	var next int64
	if err := jq.whileRunning(ctx, func() { listed, next = jq.controller.ListJobs(filter, q.After, q.Limit) }); err != nil {
		return JobPage{}, err
	}
	infos, err := describeEach(ctx, jq.queue, listed, func(j delivery.ListedJob) int64 { return j.StoreSeq })
	if err != nil {
		return JobPage{}, err
	}
	page := JobPage{Next: next}
	for i, info := range infos {
		// The job may have ended meanwhile, and two keys may have one hash.
		if info.Status == queue.StatusStored && q.matchesKeyAndID(info) {
			page.Jobs = append(page.Jobs, jq.summaryOf(info, listed[i]))
		}
	}
	if err := jq.loop.call(ctx, func() { jq.addExcusedFailures(page.Jobs) }); err != nil {
		return JobPage{}, err
	}
	if filter.Tried { // a try can end without a failure, as in a drain
		page.Jobs = slices.DeleteFunc(page.Jobs, func(job JobSummary) bool { return !job.Retrying() })
	}
	page.Jobs = q.filter(page.Jobs)
	return page, nil
}

// addExcusedFailures gives a stored job the reason of a failure that used no attempt, which the queue
// has only in the job's history. Call it on the loop.
func (jq *jobQueries) addExcusedFailures(jobs []JobSummary) {
	for i := range jobs {
		if job := &jobs[i]; job.Status == queue.StatusStored && job.Reason == "" {
			job.Reason = jq.controller.Progress(job.JobRef).LastFailure.Reason
		}
	}
}

// matchesKeyAndID reports whether a job has the key and the id prefix. No index knows the ids, so a prefix
// thins a page out after it is read.
func (q JobQuery) matchesKeyAndID(info queue.JobInfo) bool {
	return (q.Key == "" || info.Schedule.Key == q.Key) && strings.HasPrefix(info.MessageID, q.IDPrefix)
}

// excludes reports whether the queue's record alone shows that a job does not match. A job ends
// before its deduplication window starts, but not every queue says when that was.
func (q JobQuery) excludes(info queue.JobInfo) bool {
	old := !info.Since.IsZero() && info.Since.Before(q.Since) && info.StoredAt.Before(q.Since)
	return old || !q.matchesKeyAndID(info)
}

// Matches reports whether a job fits the query's Key, IDPrefix, Type and Since.
func (q JobQuery) Matches(job JobSummary) bool {
	old := job.StoredAt.Before(q.Since) && job.EndedAt.Before(q.Since) && job.Since.Before(q.Since)
	return !old && q.matchesKeyAndID(job.JobInfo) && cloudevents.Selects(q.Type, job.Type)
}

func (q JobQuery) filter(jobs []JobSummary) []JobSummary {
	return slices.DeleteFunc(jobs, func(job JobSummary) bool { return !q.Matches(job) })
}

func (jq *jobQueries) summaryOf(info queue.JobInfo, listed delivery.ListedJob) JobSummary {
	jq.describeFinalStep(&info, &listed.BlockedBy)
	jq.queue.tasks.complete(&info)
	info.Worker = cmp.Or(listed.Worker, info.Worker)
	return JobSummary{JobInfo: info, Phase: listed.Phase, Wait: listed.Wait, BlockedBy: listed.BlockedBy, DelayReason: listed.DelayReason}
}

// describeFinalStep says what a final step waits for.
func (jq *jobQueries) describeFinalStep(info *queue.JobInfo, blockedBy *string) {
	if !info.Schedule.Held || *blockedBy != waits.Batch.Meaning().Text {
		return
	}
	*blockedBy = fmt.Sprintf("the jobs of batch %q", strings.TrimPrefix(info.MessageID, waits.FinalStepPrefix))
	if held, _ := jq.queue.batches.HeldStepOf(info.MessageID); held.Hold != (batches.Hold{}) {
		*blockedBy = "a person's decision, because " + held.Hold.Cause(true)
	}
}

// describeEach asks the queue about the job that each item names.
func describeEach[T any](ctx context.Context, q *flowQueue, items []T, seqOf func(T) int64) ([]queue.JobInfo, error) {
	if err := q.require("inspection"); err != nil || len(items) == 0 {
		return nil, err
	}
	infos, err := q.DescribeJobs(ctx, mapped(items, seqOf))
	return infos, queueError("describing jobs", err)
}

func (jq *jobQueries) busiestKeys(ctx context.Context, limit int) ([]KeySummary, error) {
	var stats []delivery.KeyStats
	if err := jq.whileRunning(ctx, func() { stats = jq.controller.BusiestKeys(pageSize(limit)) }); err != nil {
		return nil, err
	}
	infos, err := describeEach(ctx, jq.queue, stats, func(k delivery.KeyStats) int64 { return k.StoreSeq })
	var keys []KeySummary
	for i, info := range infos {
		if k := stats[i]; info.MessageID != "" {
			keys = append(keys, KeySummary{Key: info.Schedule.Key, Waiting: k.Waiting, Running: k.Running, DeadLetter: k.DeadLetter, Failing: k.Failing})
		}
	}
	return keys, err
}

// whileRunning calls f on the loop once the Controller has loaded its queue.
func (jq *jobQueries) whileRunning(ctx context.Context, f func()) error {
	return jq.until(ctx, "waiting for the queue to be loaded", func() bool { f(); return true })
}

// until calls try on the loop, again after each write and load, until it returns true. It does not call
// it while the queue is being loaded. After the operation timeout it returns ErrUnavailable.
func (jq *jobQueries) until(ctx context.Context, doing string, try func() bool) error {
	ctx, cancel := jq.queue.WithTimeout(ctx)
	defer cancel()
	for {
		var halted bool
		var next <-chan struct{}
		err := jq.loop.call(ctx, func() {
			halted = jq.failure != nil
			if !halted && (jq.controller.Phase() != delivery.PhaseRunning || !try()) {
				next = jq.queueChanged.wait()
			}
		})
		switch {
		case err != nil:
			return queueError(doing, err)
		case halted:
			return ErrHalted
		case next == nil:
			return nil
		}
		select {
		case <-next:
		case <-jq.loop.clock.After(retryInitial): // the Controller may have ignored a request
		case <-ctx.Done():
		}
	}
}
