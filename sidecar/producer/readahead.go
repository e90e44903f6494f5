package producer

import (
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
	"github.com/workpulling/workpulling/sidecar/producer/internal/sourcejobs"
)

// A flow's sources keep slotsAhead jobs waiting for each slot, or timeAhead of work if jobs are
// short.
const (
	slotsAhead = 2
	timeAhead  = 250 * time.Millisecond
)

// readAhead decides how much one source may read, and how many slots its backlog asks for.
type readAhead struct {
	flow *endpoint.ProducerStats
	own  sourcejobs.Counts
	// maxJobs is 0 for no limit. limitsKeys says that a key can use only some of the slots.
	minJobs, maxJobs int
	limitsKeys       bool
	// outbox says that own is flowTotals. overtaken counts the jobs that have finished while the source
	// waited for room in vain.
	outbox    bool
	overtaken int
}

// flowTotals counts every job of the flow as the source's. An outbox's jobs have the app's ids, so
// nothing tells them from the others.
func (r readAhead) flowTotals() sourcejobs.Counts {
	n := r.flow.Jobs
	unfinished := n.Scheduled + n.Blocked + n.Runnable + n.Running
	totals := sourcejobs.Counts{Unfinished: unfinished, Timed: unfinished, DeadLetters: int(r.flow.DeadLetters)}
	if r.limitsKeys {
		totals.Keyed = unfinished
	}
	return totals
}

// room returns how many more jobs the source may store. If the backlog is full, withCredit is how
// many it may still store as credit becomes available. rate is in finished jobs per second.
func (r readAhead) room(rate float64) (room, withCredit int) {
	s := r.flow
	target := max(1, slotsAhead*min(s.Slots, s.SlotLimit), int(rate*timeAhead.Seconds()))
	waiting := s.Jobs.Scheduled + s.Jobs.Blocked + s.Jobs.Runnable
	// The source gets a share of its own, so that other submitters cannot keep its jobs from reaching
	// the scheduler, which decides the order.
	share := max(0, target-r.own.Unfinished)
	if share == 0 && r.heldBack() == r.own.Unfinished {
		share = target
	}
	othersWait := waiting > r.own.Unfinished
	if r.outbox && r.overtaken > 0 { // it gets every second place that becomes free, so that the backlog can still shrink
		share = max(share, (r.overtaken+1)/2)
		othersWait = true
	}
	switch {
	case s.BacklogFull && r.hasRunnable() && othersWait:
		withCredit = share
	case s.BacklogFull:
	case waiting >= target && !r.hasRunnable(): // the broker may have jobs that can start
		room = max(target, r.shortfall())
	default:
		room = max(target-waiting, share, r.shortfall())
	}
	return min(room, r.headroom()), min(withCredit, r.headroom())
}

// shortfall returns how many jobs the source lacks of minJobs. It leaves half of the backlog free,
// because a handler that submits to a full flow would wait for its own slot.
func (r readAhead) shortfall() int {
	s := r.flow
	if 2*s.BacklogBytes >= s.BacklogMaxBytes {
		return 0
	}
	ready := r.own.Unfinished - r.heldBack()
	return max(0, min(r.minJobs-ready, s.BacklogMaxJobs/2-s.BacklogJobs))
}

// hasRunnable reports whether a stored job waits only for a slot or for the flow's limits.
func (r readAhead) hasRunnable() bool { return r.flow.Jobs.Runnable > 0 || r.flow.Startable > 0 }

func (r readAhead) blockedByKeys() int {
	return min(r.own.Keyed, max(0, r.flow.BacklogJobs-r.flow.Startable-r.waitingForTasks()))
}

// waitingForTasks counts the flow's jobs that their task or their unique name holds back.
func (r readAhead) waitingForTasks() int {
	w := r.flow.Waits
	return int(w[waits.TaskConcurrency] + w[waits.TaskValue] + w[waits.TaskRate] + w[waits.TaskSuspended] + w[waits.Unique])
}

// blockedByTasks counts those of waitingForTasks that must be the source's. A higher guess would let
// another submitter's limited jobs slow the source.
func (r readAhead) blockedByTasks() int {
	n := r.flow.Jobs
	others := n.Scheduled + n.Blocked + n.Runnable + n.Running - r.waitingForTasks()
	return min(r.waitingForTasks(), max(0, r.own.Unfinished-others))
}

// heldBack counts the source's jobs that wait for their time, key or task. The flow does not tell whose
// those jobs are, so it can be too high if jobs from elsewhere wait for the same reason.
func (r readAhead) heldBack() int {
	return min(r.own.Unfinished, min(r.own.Timed, int(r.flow.Waits[waits.StartTime]))+r.blockedByKeys()+r.blockedByTasks())
}

// headroom returns how many more jobs the source's limit allows.
func (r readAhead) headroom() int {
	switch {
	case r.maxJobs == 0:
		return math.MaxInt32
	case r.own.Incomplete:
		return 0
	}
	return max(0, r.maxJobs-r.own.Unfinished-r.own.DeadLetters)
}

// slotsFor returns how many more slots the messages at the broker could use. Their keys and times
// are unknown, so the jobs that were read stand for them.
func (r readAhead) slotsFor(depth int64) int {
	s := r.flow
	slots := int(min(max(depth, 0), int64(r.headroom())))
	switch {
	case r.backlogBlocked():
		return 0
	case !r.hasRunnable() && s.Jobs.Scheduled+s.Jobs.Blocked > 0:
		return min(slots, 1) // one more slot finds out whether the rest can start
	case r.limitsKeys && 2*r.own.Keyed >= r.own.Unfinished, 2*r.blockedByTasks() >= max(r.own.Unfinished, 1):
		// The broker may have no further key or task. So the pool at most doubles what those seen so far can
		// use, and less the more often they repeat.
		usable := r.own.Unfinished - r.heldBack()
		return min(slots, max(1, usable*usable/max(1, usable+r.blockedByKeys()+r.blockedByTasks())))
	}
	return slots
}

func (r readAhead) backlogBlocked() bool {
	return r.flow.BacklogFull && !r.hasRunnable() && r.flow.Jobs.Scheduled+r.flow.Jobs.Blocked > 0
}

func (r readAhead) jobs() *protocolv1.SourceJobs {
	return &protocolv1.SourceJobs{
		Unfinished: int64(r.own.Unfinished), DeadLetters: int64(r.own.DeadLetters), HeldBack: int64(r.heldBack()),
		MinJobs: new(int64(r.minJobs)), MaxJobs: int64(r.maxJobs), BacklogBlocked: r.backlogBlocked(),
	}
}

// finishRate measures how many jobs a flow finishes in a second.
type finishRate struct {
	at       time.Time
	finished uint64
	rate     float64
}

// update takes a sample, and returns the rate between the last two that were timeAhead apart.
func (r *finishRate) update(now time.Time, finished uint64) float64 {
	switch elapsed := now.Sub(r.at); {
	case r.at.IsZero() || finished < r.finished:
		*r = finishRate{at: now, finished: finished}
	case elapsed >= timeAhead:
		*r = finishRate{at: now, finished: finished, rate: float64(finished-r.finished) / elapsed.Seconds()}
	}
	return r.rate
}
