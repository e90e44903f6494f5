package queuetest

import (
	"cmp"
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
func (m *model) keepResult(b queue.Batch, r queue.JobRef, submitter string, now time.Time) {
	if i := slices.IndexFunc(b.Results, func(result queue.JobResult) bool { return result.JobRef == r }); i >= 0 {
		others := slices.DeleteFunc(slices.Clone(m.results), func(s queue.StoredResult) bool { return s.MessageID == r.MessageID })
		m.results = append(others, queue.StoredResult{JobResult: b.Results[i], Submitter: submitter, StoredAt: now}) //nolint:gocritic // a new slice
	}
}

// endResult removes the result of an earlier job of the id.
func (m *model) endResult(id string) {
	m.results = slices.DeleteFunc(slices.Clone(m.results), func(s queue.StoredResult) bool { return s.MessageID == id })
}

func (m *model) cancel(b queue.Batch, now time.Time) (err error) {
	for _, c := range b.Cancels {
		err = cmp.Or(err, m.withStored(c.JobRef, func(j *modelJob) {
			if j.cancelRequested = true; c.Final {
				j.settle(queue.StatusCancelled, now)
				m.endResult(c.MessageID)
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
		callback.Reason = j.state().Reason
		m.callbacks = append(slices.Clip(m.callbacks), callback)
	}
}

func (m *model) trim(bounds queue.ResultBounds, limit int, now time.Time) (removed int, left queue.ResultTotals) {
	for ; ; removed++ {
		left = queue.ResultTotals{Results: int64(len(m.results)), TrimmedTo: left.TrimmedTo}
		for _, r := range m.results {
			left.Bytes += queue.ResultOverhead + int64(len(r.Body))
		}
		if removed == limit || left.Results == 0 || left.Bytes <= bounds.MaxBytes && now.Sub(m.results[0].StoredAt) < bounds.MaxAge {
			return removed, left
		}
		left.TrimmedTo = m.results[0].StoredAt
		m.results = m.results[1:]
	}
}
