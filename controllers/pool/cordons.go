package pool

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/utils/ptr"
)

// cordonTracker knows which live workers may be cordoned, by UID. No object shows a cordon, and one that nobody lifts leaves a replica that takes
// no jobs: after an answer that was lost, or after a failed probe, for kubelet runs the preStop hook before it restarts a container.
type cordonTracker map[string]cordonEntry

type cordonEntry struct {
	// needsCheck says that the worker is to be asked, not before from.
	needsCheck bool
	checkAfter time.Time
	// restarts are those of its app when it was last heard not to drain; drained is when it was first heard to, zero for not.
	restarts      int32
	drainingSince time.Time
}

// due are the workers to ask now: those that have waited longest, and no more than are asked at a time.
func (t cordonTracker) due(workers []Worker, now time.Time) []Worker {
	due := filter(workers, func(w Worker) bool {
		e := t[w.UID]
		return w.live() && w.Started && (e.needsCheck || e.restarts != w.restarts) && !now.Before(e.checkAfter)
	})
	slices.SortStableFunc(due, func(x, y Worker) int { return t[x.UID].checkAfter.Compare(t[y.UID].checkAfter) })
	return due[:min(len(due), maxConcurrentCalls)]
}

// updated is the book after some of the workers were asked.
func (t cordonTracker) updated(workers []Worker, now time.Time) cordonTracker {
	next := cordonTracker{}
	for _, w := range filter(workers, Worker.live) {
		e := t[w.UID]
		switch {
		case w.Work != nil && w.Work.Draining:
			e.needsCheck, e.checkAfter, e.drainingSince = true, now, cmp.Or(e.drainingSince, now)
		case w.Work != nil:
			e = cordonEntry{needsCheck: w.Work.Cordoned, checkAfter: now, restarts: w.restarts}
		case w.queried:
			e.needsCheck, e.checkAfter = true, now
		}
		if e.needsCheck || e.restarts > 0 {
			next[w.UID] = e
		}
	}
	return next
}

// restarting says whether kubelet may still be stopping the app of a drained worker, which takes no longer than the grace period.
func (t cordonTracker) restarting(w Worker, now time.Time) bool {
	e := t[w.UID]
	grace := time.Duration(ptr.Deref(w.pod.Spec.TerminationGracePeriodSeconds, 0)) * time.Second
	return e.restarts == w.restarts && now.Before(e.drainingSince.Add(grace))
}

// recordPlan notes whose cordon a plan is going to change.
func (t cordonTracker) recordPlan(plan Plan, now time.Time) {
	for _, step := range plan.Steps {
		if step.Verb == Release || step.Verb == Undrain {
			e := t[step.Worker.UID]
			e.needsCheck, e.checkAfter = true, now
			t[step.Worker.UID] = e
		}
	}
}
