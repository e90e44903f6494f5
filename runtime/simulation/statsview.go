package simulation

import (
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/waits"
)

// statsView is the part of a controllerView that checks the Controller's Stats.
type statsView struct {
	*controllerView

	mostMemory int64 // its largest budget so far
	pauses     uint64
}

// countPolicies notes what the controller keeps away from jobs.
func (v *statsView) countPolicies(s *delivery.Stats) {
	if s.Pauses > v.pauses {
		v.w.counts.Faults[RevisionPaused] += s.Pauses - v.pauses
		v.pauses = s.Pauses
	}
	for _, q := range s.Quarantined {
		if q.Flapping {
			v.w.count(FlappingQuarantined)
			break
		}
	}
}

// checkStats is the part of I-12 and of the credit rule that the snapshot shows.
func (v *statsView) checkStats(dispatched bool) {
	if !dispatched && v.w.step%8 != 0 {
		return
	}
	s := v.stats()
	v.countPolicies(s)
	inFlight, free := 0, 0
	for _, b := range s.Bindings {
		inFlight, free = inFlight+b.InFlight, free+b.FreeDemand
		v.workers.checkBeat(b)
	}
	if free != s.FreeDemand {
		v.w.violate("I-12", "%s counts a free demand of %d, its bindings have %d", v.p.name, s.FreeDemand, free)
	}
	if inFlight != s.InFlight {
		v.w.violate("I-2", "%s counts %d jobs in flight, its bindings hold %d", v.p.name, s.InFlight, inFlight)
	}
	if s.BacklogJobs < 0 || s.DelayedJobs < 0 || s.InFlight < 0 || s.FreeDemand < 0 || s.OpenGrants < 0 || s.MemoryBytes < 0 ||
		s.BacklogBytes < 0 || s.DirtyConfirms < 0 || s.DeadLetters < 0 {
		v.w.violate("I-12", "%s has a negative figure: %s", v.p.name, describe(*s))
	}
	if v.newest() {
		v.checkCounts(s)
		held := s.BacklogJobs + s.DelayedJobs + s.InFlight + s.DirtyConfirms
		if open := len(v.w.ledger.open); s.BacklogJobs+s.DelayedJobs+s.InFlight > open+len(v.writes.batch.Confirms)+len(v.writes.batch.DeadLetters)+len(v.writes.batch.Cancels) {
			v.w.violate("I-12", "%s has %d jobs live, %d are open in the queue: %s", v.p.name, held, open, describe(*s))
		}
	}
	// Payloads in memory: the budget, jobs for which workers waited, and five that pass retries or are sampled.
	if most := v.mostMemory + int64(v.workers.mostRoom+5)*maxPayload; s.MemoryBytes > most {
		v.w.violate("I-12", "%s keeps %d payload bytes, at most %d are allowed", v.p.name, s.MemoryBytes, most)
	}
}

func (v *statsView) raiseBudget(bytes int64) { v.mostMemory = max(v.mostMemory, bytes) }

// checkCounts checks the figures that status and autoscaling rely on.
func (v *statsView) checkCounts(s *delivery.Stats) {
	n := s.Jobs
	total, told := n.Scheduled+n.Blocked+n.Runnable+n.Running, 0
	for _, f := range v.w.ledger.open {
		if f.holder != v.controllerView {
			continue
		}
		told++
		untouched := f.dispatches == 0 && f.redrives == 0 && !f.cancelAsked && !v.features.replaces(f) && f.schedule.Expires.IsZero() && !v.w.ledger.isDamaged(f)
		unlimited := f.schedule.Key == "" && f.task() == ""
		if s.WantedSlots == 0 && untouched && unlimited && !v.p.wall().Before(f.schedule.NotBefore) {
			v.w.violate("counts", "%s wants no slot, and %v could start", v.p.name, f.ref)
		}
	}
	waiting := s.BacklogJobs + s.DelayedJobs + s.InFlight
	byReason := n.Scheduled + n.Blocked + n.Runnable - int(s.Waits[waits.Prefetched])
	negative := min(n.Scheduled, n.Blocked, n.Runnable, n.Running) < 0 || slices.Min(s.Waits[:]) < 0
	if negative || byReason != s.BacklogJobs+s.DelayedJobs || total < max(told, waiting) || total > waiting+s.DirtyConfirms ||
		s.WantedSlots < s.InFlight || s.WantedSlots > total && s.WaitingSuspect == "" { // a suspect wants a second worker
		v.w.violate("counts", "%s was told of %d open jobs, and counts %s", v.p.name, told, describe(*s))
	}
}
