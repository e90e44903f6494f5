package pool

import (
	"fmt"
	"math"
	"time"

	"github.com/workpulling/workpulling/controllers/disruption"
)

// planLeaving plans the next step of each worker that is already draining.
func planLeaving(s Snapshot, p *Plan, undrained []Worker) {
	for _, w := range without(filter(s.Workers, Worker.leaving), undrained) {
		silent := w.Work == nil && w.calls.unreachable() && !w.awaitsJob()
		cannotBeTold := !w.finishing() && (silent || s.overdue(w))
		switch {
		case !w.Started:
			p.add(Delete, w, "it never held a job")
		case w.Work != nil && (w.Work.Drained || w.Work.Cordoned && w.Work.InFlight == 0):
			p.add(Delete, w, "it is drained")
		case w.node.lost && s.atPodLimit:
			p.add(Expire, w, "its node is lost, and its successor needs its quota")
		case w.node.lost && w.markedFor.node && !s.overdue(w):
			// A deletion would free nothing, and the node may return before the successor is ready.
		case cannotBeTold:
			// It may have just started a job, which the short grace period of Expire would cut off.
			p.add(terminate, w, "it cannot be told to drain, so it finishes its jobs while its pod terminates")
		case s.overdue(w):
			p.add(Expire, w, fmt.Sprintf("it did not drain within %s", s.allowedDrain(w).Round(time.Second)))
		case s.Flowless && w.Work != nil && w.Work.Draining && w.Work.Running == 0:
			p.add(Expire, w, "no flow is left to take its results")
		case w.node.displaced && !w.markedFor.node:
			p.add(Drain, w, disruption.DrainReason)
		case w.Work != nil && !w.Work.Draining:
			p.add(Drain, w, "it has not started to drain")
		case w.Work != nil && w.drain.noticeDue:
			p.add(Drain, w, "it does not know its deadline")
		}
	}
}

// The causes for which a rollout drains a worker. A later leader reads them from the draining annotation.
const (
	whyOutdated      = "it is of an old revision"
	whyRoomNeeded    = "a worker of the new revision needs its room"
	whyRevisionFails = "its revision fails"
)

func isRolloutCause(why string) bool {
	return why == whyOutdated || why == whyRoomNeeded || why == whyRevisionFails
}

// countedDrains returns the draining workers that count against the pool's size.
func (s Snapshot) countedDrains() []Worker {
	return filter(s.Workers, func(w Worker) bool { return s.MaxSurge == 0 && w.leaving() && w.markedFor.rollout && !w.node.displaced })
}

// roomBesideDrains returns how many workers may be created beside the live ones and countedDrains.
func (s Snapshot) roomBesideDrains(live int, undrained []Worker) int {
	draining := len(without(s.countedDrains(), undrained))
	if draining == 0 {
		return math.MaxInt
	}
	return max(max(s.maxReplicas, s.desired())-live-len(undrained)-draining, 0)
}

// planDeadlines gives the plan's drains their limit.
func planDeadlines(s Snapshot, p *Plan) {
	for i := range p.Steps {
		if p.Steps[i].Verb == Drain {
			p.Steps[i].cutOffAfter = s.cutOffAfter()
		}
	}
}

// cutOffAfter returns how long a drain may last even with extended jobs, or 0 for no limit.
func (s Snapshot) cutOffAfter() time.Duration {
	if s.Deleting || s.Flowless {
		return s.DrainTimeout
	}
	return s.drainLimit
}

// allowedDrain returns how long w may drain, unless it still has an extended job later.
func (s Snapshot) allowedDrain(w Worker) time.Duration {
	allowed := w.drain.extendedAt + s.DrainTimeout
	if limit := s.cutOffAfter(); limit > 0 {
		return min(allowed, limit)
	}
	return allowed
}

func (s Snapshot) overdue(w Worker) bool { return w.DrainingFor >= s.allowedDrain(w) }

// awaitsJob reports whether the worker's drain waits for a job that has extended its timeout.
func (w Worker) awaitsJob() bool { return w.drain.awaited != nil }

// planDisplaced dismisses the workers whose node is being removed, and returns the others. Karpenter
// evicts no pod that has do-not-disrupt, even from a spot node that is about to stop.
func planDisplaced(p *Plan, live []Worker) []Worker {
	displaced := filter(live, func(w Worker) bool { return w.node.displaced })
	for _, w := range displaced {
		p.removeWorker(w, disruption.DrainReason)
	}
	return without(live, displaced)
}

// mayUndrain reports whether a draining worker can be taken back.
func (s Snapshot) mayUndrain(w Worker) bool {
	mustLeave := w.AskedFor || w.node.displaced || s.unwanted(w)
	needsReplacement := w.replace != "" || w.broken()
	return w.leaving() && w.Work != nil && !mustLeave && !needsReplacement
}

// needlessReplacements counts the unready workers that replace one whose node stays after all.
func (s Snapshot) needlessReplacements() int {
	return min(count(s.Workers, func(w Worker) bool { return w.markedFor.node && s.mayUndrain(w) }),
		count(s.Workers, func(w Worker) bool { return w.live() && !w.Ready }))
}

// losesJobs reports whether the worker holds jobs that it may not get to finish.
func (w Worker) losesJobs() bool {
	return (w.Terminating || w.node.displaced) && w.reported.InFlight > 0
}
