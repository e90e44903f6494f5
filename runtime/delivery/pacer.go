package delivery

import (
	"cmp"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// pacer keeps jobs in the backlog until they are about to start, once a flow has options, limits or
// long jobs. A job that waits at a worker can be neither overtaken nor held back, and behind a long
// job it loses its turn.
type pacer struct {
	*env
	jobs *jobTable

	// unprefetched is how many more jobs go to free slots only. After a recall each priority gets its
	// turn that way, because otherwise the same job could be recalled again and again.
	unprefetched int
	// meanRun is the moving average of how long a job takes a slot, or 0 before the first has ended.
	meanRun time.Duration
	shares  failures.Shares

	// untilUnpaced is how many short jobs in a row end the pacing that a long job has started.
	untilUnpaced int
	longCheckAt  Now
}

const (
	// longJob is how long a worker may start none of its waiting jobs before the flow is paced.
	longJob = time.Second
	// shortRun is how many short jobs in a row show that a flow has no long ones any more.
	shortRun = 1000
)

// detectLongJobs paces the flow if a worker has had waiting jobs, and started none, since the last
// check. It needs no timer, because a job is overtaken only in a step.
func (p *pacer) detectLongJobs(now Now, r *roster) {
	if now < p.longCheckAt || r.queuingCount == 0 || r.len() < 2 {
		return
	}
	p.longCheckAt = now + longJob
	for _, b := range r.ring {
		if b.queuing && b.conn != nil && b.started == b.startedAtCheck {
			if oldest, n := b.waitingJobs(b.queueLength()); n > 0 && now-oldest.sentAt >= longJob {
				p.untilUnpaced = shortRun
			}
		}
		b.startedAtCheck = b.started
	}
}

// paceWindow is how much work a worker may prefetch. It is below recallAfter.
const paceWindow = 50 * time.Millisecond

// pace counts the short jobs that a worker has finished in the current and the previous paceWindow.
type pace struct {
	since             Now
	current, previous int
}

func (p *pace) advance(now Now) {
	switch age := now - p.since; {
	case age >= 2*paceWindow:
		*p = pace{since: now}
	case age >= paceWindow:
		*p = pace{since: p.since + paceWindow, previous: p.current}
	}
}

func (p *pacer) active() bool { return p.jobs.ordered || p.flowLimited() || p.hasLongJobs() }

// hasLongJobs is false for a flow without a backlog, whose jobs can wait only at workers.
func (p *pacer) hasLongJobs() bool {
	return p.untilUnpaced > 0 && (p.cfg.BacklogJobs > 0 || p.cfg.BacklogBytes > 0)
}

func (e *env) flowLimited() bool { return e.cfg.MaxConcurrency > 0 || e.cfg.StartsPerSecond > 0 }

// admits returns how much of a binding's free demand may be used.
func (p *pacer) admits(now Now, b *binding, free int) int {
	if free == 0 || !p.active() {
		return free
	}
	room := b.standby() - b.queueLength()
	if p.unprefetched == 0 {
		room += p.lookahead(now, b)
	}
	return min(free, max(0, room))
}

// lookahead returns how many jobs the worker is expected to start within paceWindow. The flow's limits
// count dispatches as starts, so they allow none.
func (p *pacer) lookahead(now Now, b *binding) int {
	if p.flowLimited() {
		return 0
	}
	b.pace.advance(now)
	return max(b.pace.current, b.pace.previous)
}

func (p *pacer) recalled() { p.unprefetched = 2 * schedule.Round }

// standby is how many jobs must wait at the worker for the flow to get all its slots. One must if
// other flows compete for them, or if the worker does not report them.
func (b *binding) standby() int { return oneIf(b.reported.Total == 0 || b.reported.Shared > 0) }

// queueLength is how many jobs wait at the worker. It is negative while slots are known to be free.
func (b *binding) queueLength() int {
	if b.reported.Total > 0 {
		return -b.idleSlots()
	}
	_, n := b.waitingJobs(b.bound)
	return n
}

// waitingJobs counts the newest jobs that the worker has not started, up to limit, and returns the
// oldest of them. Unlike unstarted, it is exact after a hand-back.
func (b *binding) waitingJobs(limit int) (oldest *job, n int) {
	for seq := b.current; seq > max(b.started, b.watermark()) && n < limit; seq-- {
		if j := b.slots.At(seq); j != nil && j.place == bound {
			oldest = j
			n++
		}
	}
	return oldest, n
}

// attemptEnded learns from a settlement.
func (p *pacer) attemptEnded(now Now, b *binding, j *job, m *protocol.Settlement) {
	recordExecution(now, b.health().Revision(), j, m)
	if !p.active() || m.Outcome == protocol.HandedBack {
		return
	}
	took := now - j.sentAt
	p.meanRun = movingMean(p.meanRun, took)
	switch {
	case cmp.Or(m.Duration, took) >= paceWindow:
		p.untilUnpaced = shortRun * oneIf(p.untilUnpaced > 0)
	case m.Outcome != protocol.Nacked: // a quick failure does not show that the next job will be short
		b.pace.advance(now)
		b.pace.current++
		p.untilUnpaced = max(0, p.untilUnpaced-1)
		p.shares.FinishedShort(now, j.Key)
	}
}

// tooLate is the startWithin of a job that has expired.
const tooLate = time.Nanosecond

// startWithin returns Delivery.StartWithin.
func (e *env) startWithin(j *job) time.Duration {
	if j.Expires == 0 {
		return 0
	}
	return max(tooLate, time.Unix(0, j.Expires).Sub(e.wall(e.now)))
}
