package delivery

import (
	"cmp"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// outageCalls in a row, of more than one job, make an outage. A pause needs more, and by then an
	// autoscaler would have started a worker for each of their jobs.
	outageCalls = 3
	// A call counts as working once it has run for workingAfter, and workingFactor times as long as any failure.
	workingAfter  = 10 * time.Second
	workingFactor = 4
	// outageMemory is how long the calls count after the latest one's job has ended. It covers the
	// slowest trials, and leaves a later burst of jobs alone.
	outageMemory = 90 * time.Second
)

// failedCalls are the calls that have failed or were delayed since a handler last finished a job.
type failedCalls struct {
	count           int
	severalJobs     bool
	last            queue.JobRef
	firstAt, lastAt Now
	longest         time.Duration
}

// add notes the end of a call.
func (f *failedCalls) add(now Now, jobs *jobTable, j *job, m *protocol.Settlement) {
	switch {
	case m.Outcome == protocol.Confirmed, m.Outcome == protocol.Rejected:
		*f = failedCalls{}
		return
	case m.Outcome == protocol.HandedBack, m.Drained:
		return
	case !f.current(now, jobs):
		*f = failedCalls{firstAt: now, last: j.Ref()}
	}
	f.count++
	f.severalJobs = f.severalJobs || j.Ref() != f.last
	f.last = j.Ref()
	f.lastAt = now
	f.longest = max(f.longest, cmp.Or(m.Duration, now-j.startedAt))
}

func (f *failedCalls) current(now Now, jobs *jobTable) bool {
	if f.count == 0 {
		return false
	}
	return now-f.lastAt < outageMemory || jobs.named(f.last.MessageID) != nil || jobs.backlog.Holds(f.last.StoreSeq)
}

// outage returns Stats.Outage. A call from before the failures says nothing about their cause.
func (c *Controller) outage() bool {
	f := &c.settler.failedCalls
	if f.count < outageCalls || !f.severalJobs || !f.current(c.now, c.jobs) {
		return false
	}
	startedBy := c.now - max(workingAfter, workingFactor*f.longest)
	for _, b := range c.roster.ring {
		for seq := b.slots.First(); seq <= min(b.started, b.current); seq++ {
			if j := b.slots.At(seq); j != nil && j.place == bound && j.startedAt >= f.firstAt && j.startedAt <= startedBy {
				return false
			}
		}
	}
	return true
}
