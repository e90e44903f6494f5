package delivery

import (
	"cmp"
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/waits"
)

// The limits of the whole flow count a dispatch as a start. The pacer makes that true.

const (
	// rateSlack is how much the rate limit catches up after a late timer.
	rateSlack = 20 * time.Millisecond
	// standbyShare of a second's starts may wait at workers, because those could all start together.
	standbyShare = 0.1
	// assumedRun is how long a job is taken to run until one has.
	assumedRun = time.Second
)

// limitReached returns the limit of the flow that lets no job start now, or else waits.Slot.
func (d *dispatcher) limitReached(now Now) waits.Reason {
	switch limit := d.cfg.MaxConcurrency; {
	case d.bindings.ownership.expired(now):
		return waits.Ownership
	case limit > 0 && len(d.barrier.awaited) > 0, len(d.barrier.lockHolders) > 0:
		return waits.Recovery
	case limit > 0 && d.bindings.inFlight+d.breakers.hung.slots() >= limit:
		return waits.Concurrency
	case d.cfg.StartsPerSecond > 0 && now < d.nextStart():
		return waits.Rate
	}
	return waits.Slot
}

// mayStart reports whether the ownership of the queue and the flow's limits admit another job. If the
// rate does not, the Controller steps again when it does.
func (d *dispatcher) mayStart(now Now) bool {
	if o := d.bindings.ownership; o.overdue(now) && (d.roster.idleCount == 0 || o.expired(now)) {
		return false
	}
	if !d.flowLimited() {
		return len(d.barrier.lockHolders) == 0
	}
	switch d.limitReached(now) {
	case waits.Slot:
		rate := d.cfg.StartsPerSecond
		return rate == 0 || d.roster.idleCount > 0 || float64(d.roster.queuingCount) < rate*standbyShare
	case waits.Rate:
		d.timers.set(d.rateTimer, d.nextStart())
	default: // the event that lifts another limit causes a step by itself
	}
	return false
}

func (d *dispatcher) nextStart() Now { return d.pace.next(d.cfg.StartsPerSecond) }

// countStart notes that a job was dispatched.
func (d *dispatcher) countStart(now Now) {
	d.pacer.unprefetched = max(0, d.pacer.unprefetched-1)
	d.pace.count(now, d.cfg.StartsPerSecond)
}

// startPace spaces starts evenly. A rate of 0 is no limit.
type startPace struct {
	last    Now // as the rate counts it
	started bool
}

func (p *startPace) next(rate float64) Now {
	if !p.started || rate == 0 {
		return 0
	}
	return p.last + time.Duration(math.Ceil(min(float64(time.Second)/rate, float64(never))))
}

func (p *startPace) count(now Now, rate float64) {
	at := now
	if rate > 0 && p.started {
		// Starts that are further apart than the slack gain nothing from a pause.
		if next := p.next(rate); now-next <= rateSlack || next-p.last < rateSlack {
			at = max(next, now-rateSlack)
		}
	}
	*p = startPace{last: at, started: true}
}

func slotsForRate(rate float64, run time.Duration) int {
	return int(min(math.Ceil(rate*run.Seconds()), math.MaxInt32))
}

// slotLimit returns the most slots that the flow's limits can keep busy.
func (d *dispatcher) slotLimit() int {
	limit := math.MaxInt32
	if rate := d.cfg.StartsPerSecond; rate > 0 {
		limit = slotsForRate(rate, d.roster.runEstimate(d.now, d.pacer.meanRun, func(*job) bool { return true }))
	}
	if d.cfg.MaxConcurrency > 0 {
		limit = min(limit, d.cfg.MaxConcurrency)
	}
	return max(limit, d.bindings.inFlight, 1)
}

// runEstimate returns how long some jobs take a slot: at least as long as the running ones have on average.
func (r *roster) runEstimate(now Now, meanRun time.Duration, matches func(*job) bool) time.Duration {
	var ages, running float64
	for j := range r.boundJobs {
		if matches(j) {
			ages += float64(now - j.sentAt)
			running++
		}
	}
	return max(cmp.Or(meanRun, assumedRun), time.Duration(ages/max(1, running)))
}

// boundJobs yields the unsettled jobs of all bindings.
func (r *roster) boundJobs(yield func(*job) bool) {
	for _, b := range r.ring {
		for seq := b.slots.First(); seq <= b.current; seq++ {
			if j := b.slots.At(seq); j != nil && j.place == bound && !yield(j) {
				return
			}
		}
	}
}

// demand returns the workers' demand as far as credit depends on it. A flow without a backlog admits
// a window of jobs for each worker, whether or not the pacer lets them wait there.
func (d *dispatcher) demand(now Now) (demand int) {
	if d.cfg.BacklogJobs > 0 || d.cfg.BacklogBytes > 0 || !d.pacer.active() {
		return d.roster.free
	}
	for _, b := range d.roster.ring {
		demand += b.freeDemand(now, d.cfg.MaxWindow)
	}
	return demand
}
