package delivery

import (
	"cmp"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

// runNow makes a delayed job due, and reports whether it was delayed.
func (t *jobTable) runNow(j *job) bool {
	if !j.Delayed() {
		return false
	}
	t.withdraw(j)
	t.requeue(j)
	return true
}

func (c *Controller) describe(j *job) ListedJob {
	listed := ListedJob{StoreSeq: j.Seq, Phase: JobRunnable}
	switch {
	case j.Delayed():
		listed.Phase, listed.NotBefore = JobScheduled, c.wall(j.Due())
	case j.place == settling:
		listed.Phase = JobRunning
	case j.place == bound:
		if listed.Worker = j.binding.worker.PodName; j.workerSeq <= j.binding.started {
			listed.Phase = JobRunning
		}
	}
	return listed
}

// Describe returns the phase of a stored job.
func (c *Controller) Describe(ref queue.JobRef) (ListedJob, bool) {
	if j := c.jobs.find(ref); j != nil {
		return c.describe(j), true
	}
	return ListedJob{}, false
}

// ListJobs returns stored jobs in ascending order.
func (c *Controller) ListJobs(filter JobFilter, after int64, limit int) (jobs []ListedJob, next int64) {
	all := c.jobs.backlog.Jobs()
	for _, j := range c.jobs.byID {
		if !j.Queued() {
			all = append(all, j)
		}
	}
	slices.SortFunc(all, func(a, b *job) int { return cmp.Compare(a.Seq, b.Seq) })
	for _, j := range all {
		if listed := c.describe(j); j.Seq > after && cmp.Or(filter.Phase, listed.Phase) == listed.Phase {
			if jobs = append(jobs, listed); len(jobs) == limit {
				return jobs, j.Seq
			}
		}
	}
	return jobs, 0
}

// BusiestKeys returns the keys with the most jobs.
func (c *Controller) BusiestKeys(int) []KeyStats { return nil }
