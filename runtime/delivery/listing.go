package delivery

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// JobPhase says why a stored job has not finished yet.
type JobPhase string

const (
	// JobScheduled waits for its time, or for the end of a back-off.
	JobScheduled JobPhase = waits.Scheduled
	// JobBlocked is due, but its key or a limit of the flow holds it back.
	JobBlocked JobPhase = waits.Blocked
	// JobRunnable waits only for a free slot, in the backlog or at a worker.
	JobRunnable JobPhase = waits.Runnable
	// JobRunning has started.
	JobRunning JobPhase = "running"
)

// JobCounts count the stored jobs by their JobPhase.
type JobCounts struct {
	Scheduled, Blocked, Runnable, Running int
}

// JobFilter selects stored jobs. A zero field matches every job.
type JobFilter struct {
	Phase JobPhase
	Key   protocol.KeyHash
	// Type is a CloudEvents type. The default type also selects the jobs without one.
	Type string
	// Tried leaves out the jobs that wait for their first delivery, or are in it.
	Tried bool
}

// ListedJob is a stored job as the Controller knows it. The queue has its id and key.
type ListedJob struct {
	StoreSeq int64
	Phase    JobPhase
	Wait     waits.Reason // unless it runs
	// BlockedBy says in a few words what a job waits for, other than its start time or a free slot.
	BlockedBy string
	// NotBefore is when a scheduled job is due.
	NotBefore time.Time
	// DelayReason says why the handler delayed a job that now waits.
	DelayReason string
	// Worker is the name of the pod that holds the job.
	Worker string
}

// KeyStats describes the stored jobs of one key.
type KeyStats struct {
	Key protocol.KeyHash
	// StoreSeq is that of one job of the key, from which the queue can tell the key's name.
	StoreSeq         int64
	Waiting, Running int
	// DeadLetter is the sequence of the dead letter that blocks the key, or 0.
	DeadLetter int64
	// Failing is set while the key gets only part of the slots, because its jobs keep failing.
	Failing bool
}

// listScan is how many waiting jobs one page examines for a filter, besides those in memory.
const listScan = 50_000

// ListJobs returns at most limit stored jobs above a store sequence, in ascending order. next is the
// after of the following call, or 0 at the end. A page can be empty and still have a successor.
func (c *Controller) ListJobs(filter JobFilter, after int64, limit int) (jobs []ListedJob, next int64) {
	limit = max(1, limit)
	scan := limit + 1
	if filter != (JobFilter{}) {
		scan = max(scan, listScan)
	}
	upTo := int64(math.MaxInt64)
	if filter.Phase != JobRunning {
		upTo = c.jobs.backlog.Horizon(after, scan)
	}
	trim := func() {
		slices.SortFunc(jobs, func(a, b ListedJob) int { return cmp.Compare(a.StoreSeq, b.StoreSeq) })
		if len(jobs) > limit {
			jobs = jobs[:limit]
			upTo = jobs[limit-1].StoreSeq
		}
	}
	delayReasons := c.visitJobs(filter, after, &upTo, func(j ListedJob) {
		if jobs = append(jobs, j); len(jobs) > 2*limit {
			trim()
		}
	})
	trim()
	for i := range jobs {
		jobs[i].DelayReason = cmp.Or(jobs[i].DelayReason, delayReasons[jobs[i].StoreSeq])
	}
	return jobs, nextPage(upTo)
}

// CountJobs adds one page of a type's stored jobs to counts, and pages like ListJobs.
func (c *Controller) CountJobs(jobType string, after int64, counts *JobCounts) (next int64) {
	upTo := c.jobs.backlog.Horizon(after, listScan)
	c.visitJobs(JobFilter{Type: jobType}, after, &upTo, func(j ListedJob) {
		switch j.Phase {
		case JobScheduled:
			counts.Scheduled++
		case JobBlocked:
			counts.Blocked++
		case JobRunnable:
			counts.Runnable++
		case JobRunning:
			counts.Running++
		}
	})
	return nextPage(upTo)
}

func nextPage(upTo int64) int64 {
	if upTo == math.MaxInt64 {
		return 0
	}
	return upTo
}

// visitJobs visits the matching jobs above after and up to *upTo, which a visit may lower. It returns the
// DelayReason of those in the backlog's index, which does not know it.
func (c *Controller) visitJobs(filter JobFilter, after int64, upTo *int64, visit func(ListedJob)) (delayReasons map[int64]string) {
	wantedType := backlog.HashType(filter.Type)
	wants := func(m backlog.Meta) bool {
		hasKey := filter.Key == 0 || m.Key == filter.Key
		hasType := filter.Type == "" || m.Type == wantedType
		hasTries := !filter.Tried || m.Tried()
		return hasKey && hasType && hasTries
	}
	visitInPhase := func(j ListedJob) {
		if filter.Phase == "" || filter.Phase == j.Phase {
			visit(j)
		}
	}
	if filter.Phase != JobRunning { // no job in the backlog runs
		c.jobs.backlog.Scan(after, upTo, wants, func(w backlog.Waiting) { visitInPhase(c.describeWaiting(w)) })
	}
	delayReasons = map[int64]string{}
	for _, j := range c.jobs.byID {
		switch {
		case j.Seq <= after || j.Seq > *upTo || !wants(j.Meta): // not asked for
		case !j.Indexed():
			visitInPhase(c.describe(j))
		case j.Postponed:
			delayReasons[j.Seq] = j.reason
		}
	}
	return delayReasons
}

// Describe returns the phase of a stored job, or false if the job is not stored.
func (c *Controller) Describe(ref queue.JobRef) (ListedJob, bool) {
	if j := c.jobs.find(ref); j != nil {
		return c.describe(j), true
	}
	return ListedJob{}, false
}

func (c *Controller) describe(j *job) ListedJob {
	listed := ListedJob{StoreSeq: j.Seq, Phase: JobRunning}
	if j.Queued() {
		listed = c.describeWaiting(c.jobs.backlog.Describe(j))
	} else if j.place == bound {
		if listed.Worker = j.binding.worker.PodName; j.workerSeq > j.binding.started {
			listed.Phase = JobRunnable
			listed.Wait = waits.Prefetched
		}
	}
	if j.Postponed && listed.Phase != JobRunning {
		listed.DelayReason = j.reason
	}
	return listed
}

func (c *Controller) describeWaiting(w backlog.Waiting) ListedJob {
	if w.Wait == waits.Slot {
		w.Wait = c.dispatcher.limitReached(c.now)
	}
	meaning := w.Wait.Meaning()
	listed := ListedJob{StoreSeq: w.Seq, Phase: JobPhase(meaning.Phase), Wait: w.Wait}
	if meaning.Clock == waits.DueTime {
		listed.NotBefore = c.wall(w.Due)
	} else if listed.Phase != JobRunnable {
		listed.BlockedBy = meaning.Text
	}
	return listed
}

// BusiestKeys returns at most limit keys: first those that a dead letter blocks, then the failing
// ones, then those with the most jobs. It visits every key.
func (c *Controller) BusiestKeys(limit int) []KeyStats {
	running := map[protocol.KeyHash]int64{} // the oldest job of each key outside the backlog
	for _, j := range c.jobs.byID {
		if seq := running[j.Key]; j.Key != 0 && !j.Queued() && (seq == 0 || j.Seq < seq) {
			running[j.Key] = j.Seq
		}
	}
	var keys []KeyStats
	for _, k := range c.jobs.backlog.BusiestKeys(limit) {
		if seq := cmp.Or(k.Seq, running[k.Key]); seq != 0 {
			keys = append(keys, KeyStats{Key: k.Key, StoreSeq: seq, Waiting: k.Waiting, Running: k.Occupied, DeadLetter: k.DeadLetter, Failing: k.Failing})
		}
	}
	return keys
}
