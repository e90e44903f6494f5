package pool

import (
	"cmp"
	"slices"
	"time"
)

const (
	// evictableAfter is how long a worker has to be seen without a job before a node autoscaler may move it, protectedAfter how long with jobs before it
	// may not any more. A job now and then changes nothing.
	evictableAfter, protectedAfter = 5 * time.Minute, time.Minute
	// evictableBurst is how many workers of a pool are marked at most at once, and in a minute.
	evictableBurst = 60
)

// Evictable is what a worker's pod says to node autoscalers.
type Evictable string

const (
	// EvictableUnsaid is a pod without the annotation, EvictableForeign one whose template has it, which is left alone.
	EvictableUnsaid  Evictable = ""
	EvictableForeign Evictable = "Foreign"
	// EvictableYes and EvictableNo are the values of the annotation.
	EvictableYes Evictable = "true"
	EvictableNo  Evictable = "false"
)

// activity is what the reports have said of one worker, on this process's clock.
type activity struct {
	// lastBusy is the last look at which it had a job, or the first at all; busySince the first of those without evictableAfter between them.
	lastBusy, busySince time.Time
}

// observe notes whether the worker has a job.
func (a activity) observe(busy bool, now time.Time) activity {
	switch {
	case a.lastBusy.IsZero():
		a.lastBusy = now
		if busy {
			a.busySince = now
		}
	case busy:
		if a.busySince.IsZero() || now.Sub(a.lastBusy) >= evictableAfter {
			a.busySince = now
		}
		a.lastBusy = now
	}
	return a
}

// evictable is what the pod should say; EvictableUnsaid where nothing has to change.
func (a activity) evictable(current Evictable, busy bool, now time.Time) Evictable {
	switch {
	case current == EvictableForeign:
	case busy && current == EvictableUnsaid, busy && current == EvictableYes && now.Sub(a.busySince) >= protectedAfter:
		return EvictableNo
	case !busy && current != EvictableYes && now.Sub(a.lastBusy) >= evictableAfter:
		return EvictableYes
	}
	return EvictableUnsaid
}

// evictionMark is a worker that a node autoscaler has to be told of.
type evictionMark struct {
	Worker Worker
	To     Evictable
	since  time.Time
}

// planEvictable says which workers to mark, at most budget: those first that must not be moved any more, and of each kind the longest.
func planEvictable(s Snapshot, busy map[string]bool, activities map[string]activity, now time.Time, budget int) []evictionMark {
	var all []evictionMark
	for _, w := range s.Workers {
		has, reported := busy[w.UID]
		if !reported || !w.live() {
			continue
		}
		a := activities[w.UID]
		if to := a.evictable(w.Evictable, has, now); to != EvictableUnsaid {
			all = append(all, evictionMark{w, to, a.lastBusy})
		}
	}
	slices.SortFunc(all, func(a, b evictionMark) int {
		return cmp.Or(trueFirst(a.To == EvictableNo, b.To == EvictableNo), a.since.Compare(b.since), cmp.Compare(a.Worker.Name, b.Worker.Name))
	})
	return all[:min(len(all), budget)]
}
