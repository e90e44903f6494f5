package pool

import (
	"cmp"
	"slices"
)

// victims orders workers by who leaves first: not ready with nothing in flight, old revision, asked for, idle longest, fewest
// in flight, newest. A worker that did not answer counts as the busiest. Terminating and failed ones are gone already and not in here.
// During a pause, the revision that it holds back takes the place of the old one; one whose every job fails goes before both.
func (s Snapshot) victims(workers []Worker) []Worker {
	failing := s.failingWorkers(workers)
	sorted := slices.Clone(workers)
	slices.SortFunc(sorted, func(a, b Worker) int {
		return cmp.Or(
			trueFirst(!a.Ready && a.knownIdle(), !b.Ready && b.knownIdle()),
			trueFirst(a.unplaced, b.unplaced),
			trueFirst(!a.Started, !b.Started),
			trueFirst(failing[a.UID], failing[b.UID]),
			trueFirst(s.unwanted(a), s.unwanted(b)),
			trueFirst(a.AskedFor, b.AskedFor),
			trueFirst(a.knownIdle(), b.knownIdle()),
			-cmp.Compare(a.idle(), b.idle()),
			cmp.Compare(a.load(), b.load()),
			cmp.Compare(a.Age, b.Age),
			cmp.Compare(a.Name, b.Name),
		)
	})
	return sorted
}

// failingWorkers are the UIDs of the workers that a rollout has made and whose every job fails, but for one: a producer tries, and reports, only a
// revision that is bound.
func (s Snapshot) failingWorkers(workers []Worker) map[string]bool {
	if s.Failing == "" || !s.rolling() {
		return nil
	}
	failing, spared := map[string]bool{}, false
	for _, w := range workers {
		if w.Revision == s.Revision {
			failing[w.UID], spared = spared || !w.Ready, spared || w.Ready
		}
	}
	return failing
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func (w Worker) idle() int64 {
	if w.Work == nil || w.Work.InFlight > 0 {
		return 0
	}
	return int64(w.Work.Idle)
}

func (w Worker) load() int {
	if w.Work == nil {
		return 1<<30 + w.reported.InFlight // after all that answer, in the order of the producers' counts
	}
	return w.Work.InFlight
}
