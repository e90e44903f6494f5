package endpoint

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/workpulling/workpulling/runtime/internal/summaries"
	"github.com/workpulling/workpulling/runtime/queue"
)

// This file adds to the queue's records what they lack: types, and the summaries of finished jobs.

// One page of a list examines summaryPage summaries at a time, at most maxSummaryPages times.
const (
	summaryPage     = 500
	maxSummaryPages = 40
)

func (j *JobSummary) addSummary(s *summaries.Summary) {
	j.Type = s.Type
	j.Worker = s.Worker
	j.StartedAt = s.StartedAt.Time()
	j.EndedAt = s.EndedAt.Time()
	if j.StoredAt.IsZero() {
		j.StoredAt = s.StoredAt.Time()
	}
}

// addTypes gives each job its type, and a settled one the rest of its summary.
func (jq *jobQueries) addTypes(ctx context.Context, jobs []JobSummary) error {
	var live, settled []*JobSummary
	for i := range jobs {
		if summaries.Settled(jobs[i].Status) {
			settled = append(settled, &jobs[i])
		} else {
			live = append(live, &jobs[i])
		}
	}
	refOf := func(j *JobSummary) queue.JobRef { return j.JobRef }
	types, err := jq.queue.ReadTypes(ctx, sequences(mapped(live, refOf)))
	if err != nil {
		return queueError("reading the types of jobs", err)
	}
	keeper := jq.queue.tasks.summaries
	for i, job := range live {
		job.Type = cmp.Or(types[i], keeper.InMemory(job.JobRef).Type) // it may have ended meanwhile
	}
	found, err := keeper.Find(ctx, mapped(settled, refOf))
	for i, job := range settled {
		job.addSummary(&found[i])
	}
	return queueError("reading the summaries of jobs", err)
}

// types implements Producer.JobTypes.
func (jq *jobQueries) types(ctx context.Context, refs []queue.JobRef) ([]string, error) {
	recent := mapped(refs, jq.queue.tasks.summaries.InMemory)
	if !slices.Contains(recent, summaries.Summary{}) { // so that a prompt callback costs no read
		return mapped(recent, func(s summaries.Summary) string { return s.Type }), nil
	}
	types, err := jq.queue.ReadTypes(ctx, sequences(refs))
	if err != nil || !slices.Contains(types, "") {
		return types, queueError("reading the types of jobs", err)
	}
	found, err := jq.queue.tasks.summaries.Find(ctx, refs)
	for i := range types {
		types[i] = cmp.Or(types[i], found[i].Type)
	}
	return types, queueError("reading the summaries of jobs", err)
}

// forgottenJob describes a job by its stored summary alone.
func forgottenJob(s summaries.Summary) JobSummary {
	job := JobSummary{JobInfo: s.Info()}
	job.addSummary(&s)
	return job
}

// addForgotten adds to a page of the queue's jobs those of which only the result and the summary are
// left, so none of the scanned ones. It shortens the page if it cannot examine all summaries in its range.
func (jq *jobQueries) addForgotten(ctx context.Context, q JobQuery, page JobPage, scanned map[int64]bool) (JobPage, error) {
	listed := len(page.Jobs)
	before := cmp.Or(page.Next, math.MaxInt64-1) + 1
	after := q.After
	for range maxSummaryPages {
		found, next, err := jq.queue.tasks.summaries.List(ctx, after, before, summaryPage, scanned)
		if err != nil {
			return JobPage{}, queueError("listing finished jobs", err)
		}
		kept, err := jq.withResults(ctx, q, found)
		if err != nil {
			return JobPage{}, err
		}
		page.Jobs = append(page.Jobs, kept...)
		after = next
		if next == 0 || len(page.Jobs)-listed >= q.Limit {
			break
		}
	}
	if after != 0 {
		page.Next = after
		page.Jobs = slices.DeleteFunc(page.Jobs, func(job JobSummary) bool { return job.StoreSeq > after })
	}
	slices.SortFunc(page.Jobs, func(a, b JobSummary) int { return cmp.Compare(a.StoreSeq, b.StoreSeq) })
	return page, nil
}

// withResults returns the jobs that match the query and whose result is kept.
func (jq *jobQueries) withResults(ctx context.Context, q JobQuery, found []summaries.Summary) (kept []JobSummary, _ error) {
	matching := q.filter(mapped(found, forgottenJob))
	if len(matching) == 0 {
		return nil, nil
	}
	results, err := jq.results.readMany(ctx, mapped(matching, func(j JobSummary) string { return j.MessageID }), queue.WithoutBodies)
	for i, result := range results {
		if result.JobRef == matching[i].JobRef {
			kept = append(kept, matching[i])
		}
	}
	return kept, err
}
