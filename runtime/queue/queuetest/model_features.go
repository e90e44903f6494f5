package queuetest

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// annotate applies the history, reschedules and checkpoints of a batch.
func (m *model) annotate(b queue.Batch) (err error) {
	for _, a := range b.History {
		err = cmp.Or(err, m.with(a.JobRef, func(j *modelJob) { j.record(a.Attempt) }))
	}
	for _, r := range b.Reschedules {
		err = cmp.Or(err, m.withStored(r.JobRef, func(j *modelJob) { j.schedule.NotBefore = r.NotBefore }))
	}
	for _, c := range b.Checkpoints {
		err = cmp.Or(err, m.withStored(c.JobRef, func(j *modelJob) { j.checkpoint = string(c.Data) }))
	}
	return err
}

func (m *model) withStored(r queue.JobRef, operation func(*modelJob)) error {
	return m.with(r, func(j *modelJob) {
		if j.status == queue.StatusStored {
			operation(j)
		}
	})
}

func (j *modelJob) record(a queue.Attempt) {
	order := func(a, b queue.Attempt) int { return cmp.Or(a.StartedAt.Compare(b.StartedAt), a.Number-b.Number) }
	all := slices.SortedStableFunc(slices.Values(append(slices.Clone(j.history), a)), order)
	all = slices.CompactFunc(all, func(a, b queue.Attempt) bool { return order(a, b) == 0 })
	j.history = all[max(0, len(all)-queue.MaxHistory):]
}

// keepResult stores the result of a job that the batch is about to confirm, if it has one.
func (j *modelJob) keepResult(b queue.Batch, r queue.JobRef, now time.Time) {
	if i := slices.IndexFunc(b.Results, func(result queue.JobResult) bool { return result.JobRef == r }); i >= 0 {
		j.result = queue.StoredResult{JobResult: b.Results[i], Submitter: j.submitter, StoredAt: now}
	}
}

// all returns the jobs, forgotten ones included.
func (m *model) all() map[string]modelJob {
	all := maps.Clone(m.jobs)
	maps.Copy(all, m.forgotten)
	return all
}

// forget ends the deduplication window of a job.
func (m *model) forget(id string) {
	if j := m.jobs[id]; j.result.MessageID != "" {
		m.forgotten[id] = j
	}
	delete(m.jobs, id)
}

func (m *model) cancel(b queue.Batch, now time.Time) (err error) {
	for _, c := range b.Cancels {
		err = cmp.Or(err, m.withStored(c.JobRef, func(j *modelJob) {
			if j.cancelRequested = true; c.Final {
				j.settle(queue.StatusCancelled, now)
			}
		}))
	}
	return err
}

// callBack adds the outcomes since before, in the order in which the batch first named their ids.
func (m *model) callBack(before map[string]modelJob, now time.Time) {
	for i, id := range m.named {
		j := m.jobs[id]
		if slices.Index(m.named, id) < i || j.status == queue.StatusStored || j.status == before[id].status {
			continue
		}
		m.lastCallback++
		callback := queue.Callback{Number: m.lastCallback, JobRef: ref(id, j.seq), Status: j.status, Attempts: j.attempts, Key: j.schedule.Key, At: now}
		callback.Type = j.jobType
		callback.Reason = j.state().Reason
		m.callbacks = append(slices.Clip(m.callbacks), callback)
	}
}

func (m *model) results() (results []queue.ResultInfo, totals queue.ResultTotals) {
	for _, j := range m.all() {
		if r := j.result; r.MessageID != "" {
			bytes := queue.ResultOverhead + int64(len(r.Body))
			results = append(results, queue.ResultInfo{JobRef: r.JobRef, StoredAt: r.StoredAt, Bytes: bytes})
			totals = queue.ResultTotals{Results: totals.Results + 1, Bytes: totals.Bytes + bytes}
		}
	}
	slices.SortFunc(results, queue.ResultInfo.Compare)
	return results, totals
}

func (m *model) removeResult(r queue.JobRef, forgetAfter time.Duration, now time.Time) {
	j, remembered := m.jobs[r.MessageID]
	windowOver := !j.ages.IsZero() && now.Sub(j.ages) >= forgetAfter
	switch {
	case m.all()[r.MessageID].result.JobRef != r:
	case !remembered || windowOver:
		delete(m.jobs, r.MessageID)
		delete(m.forgotten, r.MessageID)
	default:
		j.result = queue.StoredResult{}
		m.jobs[r.MessageID] = j
	}
}
