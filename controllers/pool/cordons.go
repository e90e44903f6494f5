package pool

import (
	"slices"
	"time"
)

// askAgainAfter is how long a worker that did not answer is left alone: each question holds its pool up until it times out.
const askAgainAfter = 30 * time.Second

// cordonBook has the live workers that may be cordoned, by UID, with the time from which each is asked about it. No object shows a cordon,
// and one whose answer was lost would leave a replica that takes no jobs.
type cordonBook map[string]time.Time

// due are the workers to ask now: those that have waited longest, and no more than are asked at a time.
func (b cordonBook) due(workers []Worker, now time.Time) []Worker {
	due := filter(workers, func(w Worker) bool {
		from, found := b[w.UID]
		return found && !now.Before(from)
	})
	slices.SortStableFunc(due, func(x, y Worker) int { return b[x.UID].Compare(b[y.UID]) })
	return due[:min(len(due), asking)]
}

// heard is the book after some of the workers were asked.
func (b cordonBook) heard(workers []Worker, now time.Time) cordonBook {
	next := cordonBook{}
	for _, w := range filter(workers, Worker.live) {
		switch from, found := b[w.UID]; {
		case w.Work != nil && w.Work.Cordoned:
			next[w.UID] = now
		case w.Work != nil:
		case w.asked:
			next[w.UID] = now.Add(askAgainAfter)
		case found:
			next[w.UID] = from
		}
	}
	return next
}

// planned notes whom a plan is going to cordon.
func (b cordonBook) planned(plan Plan, now time.Time) {
	for _, step := range plan.Steps {
		if step.Verb == Release {
			b[step.Worker.UID] = now
		}
	}
}
