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
	// A call counts as working once it has run for workingAfter, and workingFactor times as long as recent failures.
	workingAfter  = 10 * time.Second
	workingFactor = 4
	// successLasts keeps the quick failures of one worker or key from hiding slower successes.
	successLasts = 15 * time.Second
	// outageMemory is how long the calls count after the latest one's job has ended. It covers the
	// slowest trials, and leaves a later burst of jobs alone.
	outageMemory = 90 * time.Second
)

// failedCalls is a series of calls that have failed or were delayed.
type failedCalls struct {
	last            queue.JobRef
	firstAt, lastAt Now
	// workingUntil follows the success of a call that began during the series.
	workingUntil Now

	// These are since the latest success.
	count       int
	severalJobs bool
	longest     time.Duration
}

func (f *failedCalls) many() bool { return f.count >= outageCalls && f.severalJobs }

// succeed ends a series of few calls, so that an outage after a flaky call is still noticed at once.
func (f *failedCalls) succeed(now, startedAt Now) {
	if !f.many() && now >= f.workingUntil {
		*f = failedCalls{}
		return
	}
	if f.many() && startedAt >= f.firstAt {
		f.workingUntil = now + successLasts
	}
	*f = failedCalls{last: f.last, firstAt: f.firstAt, lastAt: f.lastAt, workingUntil: f.workingUntil}
}

// add notes the end of a call.
func (f *failedCalls) add(now Now, jobs *jobTable, j *job, m *protocol.Settlement) {
	switch {
	case m.Outcome == protocol.Confirmed, m.Outcome == protocol.Rejected:
		f.succeed(now, j.startedAt)
		return
	case m.Outcome == protocol.HandedBack, m.Drained:
		return
	case !f.current(now, jobs):
		*f = failedCalls{firstAt: now}
	}
	if f.count > 0 && j.Ref() != f.last {
		f.severalJobs = true
	}
	f.count++
	f.last = j.Ref()
	f.lastAt = now
	f.longest = max(f.longest/2, cmp.Or(m.Duration, now-j.startedAt)) // the first failures can be long jobs that were cut off
}

func (f *failedCalls) current(now Now, jobs *jobTable) bool {
	if f.last.StoreSeq == 0 {
		return false
	}
	if now-f.lastAt < outageMemory {
		return true
	}
	_, unfinished := jobs.holds(f.last)
	return unfinished
}

// outage returns Stats.Outage. A call from before the failures says nothing about their cause.
func (c *Controller) outage() bool {
	f := &c.settler.failedCalls
	if !f.many() || c.now < f.workingUntil || !f.current(c.now, c.jobs) {
		return false
	}
	startedBy := c.now - max(workingAfter, workingFactor*f.longest)
	for _, b := range c.roster.ring {
		for j := range b.runningJobs() {
			if j.startedAt >= f.firstAt && j.startedAt <= startedBy {
				return false
			}
		}
	}
	return true
}
