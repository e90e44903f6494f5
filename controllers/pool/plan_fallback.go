package pool

import "slices"

// planFallback keeps a pool at its size with workers of the last good revision. One pod of the
// failed revision stays if it is in nobody's way: the kubelet retries it, and it has the logs.
func planFallback(s Snapshot, p *Plan, live []Worker, undrained int) {
	failed := s.victims(filter(live, func(w Worker) bool { return w.Revision == s.Revision || w.Revision != s.lastGood && !w.Ready }))
	good := without(live, failed)
	wanted := s.desired()
	if len(failed) > 0 && wanted > 0 {
		trial, beside := failed[len(failed)-1], min(wanted, wanted+s.MaxSurge-1)
		inTheWay := trial.startFailed && slices.ContainsFunc(good, unplaced) || s.quotaFull && len(good) < beside
		if beside > 0 && !inTheWay && !s.outdated(trial) {
			failed, wanted = failed[:len(failed)-1], beside
		}
	}
	for _, w := range failed {
		p.removeWorker(w, "its revision fails to start")
	}
	missing := wanted - len(good) - undrained
	planScaleDown(s, p, good, -missing)
	if missing >= 0 && s.MayCreate && !s.Unrecorded {
		p.Create = missing
		planExpiredLeases(s, p, good)
	}
}
