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
	case limit > 0 && len(d.barrier.awaited) > 0:
		return waits.Recovery
	case limit > 0 && d.bindings.inFlight+d.pacer.hungSlots() >= limit:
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
		return true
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

func (d *dispatcher) nextStart() Now {
	if !d.everStarted {
		return 0
	}
	return d.lastStart + time.Duration(math.Ceil(min(float64(time.Second)/d.cfg.StartsPerSecond, float64(never))))
}

// countStart notes that a job was dispatched.
func (d *dispatcher) countStart(now Now) {
	d.pacer.unprefetched = max(0, d.pacer.unprefetched-1)
	at := now
	if d.cfg.StartsPerSecond > 0 && d.everStarted {
		// Starts that are further apart than the slack gain nothing from a pause.
		if next := d.nextStart(); now-next <= rateSlack || next-d.lastStart < rateSlack {
			at = max(next, now-rateSlack)
		}
	}
	d.lastStart, d.everStarted = at, true
}

// slotLimit returns the most slots that the flow's limits can keep busy.
func (d *dispatcher) slotLimit() int {
	limit := math.MaxInt32
	if rate := d.cfg.StartsPerSecond; rate > 0 {
		limit = int(min(math.Ceil(rate*d.runEstimate().Seconds()), math.MaxInt32))
	}
	if d.cfg.MaxConcurrency > 0 {
		limit = min(limit, d.cfg.MaxConcurrency)
	}
	return max(limit, d.bindings.inFlight, 1)
}

// runEstimate returns how long a job takes a slot: at least as long as the running ones have on average.
func (d *dispatcher) runEstimate() time.Duration {
	var ages float64
	for _, b := range d.roster.ring {
		for seq := b.slots.First(); seq <= b.current; seq++ {
			if j := b.slots.At(seq); j != nil && j.place == bound {
				ages += float64(d.now - j.sentAt)
			}
		}
	}
	return max(cmp.Or(d.pacer.meanRun, assumedRun), time.Duration(ages/float64(max(1, d.bindings.inFlight))))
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
