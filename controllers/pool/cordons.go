package pool

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/utils/ptr"
)

// cordonBook knows which live workers may be cordoned, by UID. No object shows a cordon, and one that nobody lifts leaves a replica that takes
// no jobs: after an answer that was lost, or after a failed probe, for kubelet runs the preStop hook before it restarts a container.
type cordonBook map[string]cordonEntry

type cordonEntry struct {
	// doubt says that the worker is to be asked, not before from.
	doubt bool
	from  time.Time
	// restarts are those of its app when it was last heard not to drain; drained is when it was first heard to, zero for not.
	restarts int32
	drained  time.Time
}

// due are the workers to ask now: those that have waited longest, and no more than are asked at a time.
func (b cordonBook) due(workers []Worker, now time.Time) []Worker {
	due := filter(workers, func(w Worker) bool {
		e := b[w.UID]
		return w.live() && w.Started && (e.doubt || e.restarts != w.restarts) && !now.Before(e.from)
	})
	slices.SortStableFunc(due, func(x, y Worker) int { return b[x.UID].from.Compare(b[y.UID].from) })
	return due[:min(len(due), asking)]
}

// heard is the book after some of the workers were asked.
func (b cordonBook) heard(workers []Worker, now time.Time) cordonBook {
	next := cordonBook{}
	for _, w := range filter(workers, Worker.live) {
		e := b[w.UID]
		switch {
		case w.Work != nil && w.Work.Draining:
			e.doubt, e.from, e.drained = true, now, cmp.Or(e.drained, now)
		case w.Work != nil:
			e = cordonEntry{doubt: w.Work.Cordoned, from: now, restarts: w.restarts}
		case w.asked:
			e.doubt, e.from = true, now
		}
		if e.doubt || e.restarts > 0 {
			next[w.UID] = e
		}
	}
	return next
}

// restarting says whether kubelet may still be stopping the app of a drained worker, which takes no longer than the grace period.
func (b cordonBook) restarting(w Worker, now time.Time) bool {
	e := b[w.UID]
	grace := time.Duration(ptr.Deref(w.pod.Spec.TerminationGracePeriodSeconds, 0)) * time.Second
	return e.restarts == w.restarts && now.Before(e.drained.Add(grace))
}

// planned notes whose cordon a plan is going to change.
func (b cordonBook) planned(plan Plan, now time.Time) {
	for _, step := range plan.Steps {
		if step.Verb == Release || step.Verb == Undrain {
			e := b[step.Worker.UID]
			e.doubt, e.from = true, now
			b[step.Worker.UID] = e
		}
	}
}
