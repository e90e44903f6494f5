package schedule

import "github.com/workpulling/workpulling/runtime/protocol"

// A key is failing after FailureRun failures in a row, among them the first failures of FailedJobs
// jobs. It then takes no turns, except for the single starts that GrantTrial allows. A success ends
// that, and so does the end of the key's last job.
const (
	FailureRun = 10
	FailedJobs = 3
)

// health is what a key's latest attempts say about it.
type health struct {
	failures, failedJobs uint8
	granted              bool // a failing key may start one job
}

func (h health) failing() bool { return h.failures >= FailureRun && h.failedJobs >= FailedJobs }

// RecordFailure counts a failed attempt of a job that occupies its key, and reports whether the key
// is failing. first says that the job has not failed before.
func (x *Index) RecordFailure(hash protocol.KeyHash, first bool) bool {
	k := x.lookUp(hash)
	if k == nil {
		return false
	}
	x.beginEdit(k.id)
	k.failures = min(k.failures+1, FailureRun)
	if first {
		k.failedJobs = min(k.failedJobs+1, FailedJobs)
	}
	failing := k.failing()
	if failing {
		x.joinRing(failingRing, k)
	}
	x.endEdit(k)
	return failing
}

// RecordSuccess forgets the failures of a key, and reports whether it was failing.
func (x *Index) RecordSuccess(hash protocol.KeyHash) bool {
	k := x.lookUp(hash)
	if k == nil || k.failures == 0 {
		return false
	}
	wasFailing := k.failing()
	x.beginEdit(k.id)
	x.forgetFailures(k)
	x.endEdit(k)
	return wasFailing
}

func (x *Index) forgetFailures(k *key) {
	if k.granted {
		x.granted = 0
	}
	k.health = health{}
	x.leaveRing(failingRing, k)
}

// Failing reports whether a key is failing.
func (x *Index) Failing(hash protocol.KeyHash) bool {
	k := x.lookUp(hash)
	return k != nil && k.failing()
}

// FailingKeys counts the failing keys, and the jobs that occupy them.
func (x *Index) FailingKeys() (keys, occupied int) { return x.sums.failing, x.sums.failingOccupied }

// GrantTrial lets one failing key start one job in its ordinary turn, until UseTrial. The failing keys
// take turns at that. It returns false if a short search finds none that could start a job.
func (x *Index) GrantTrial() bool {
	if x.granted != 0 {
		if x.startable(x.keys.at(x.granted)).runnable > 0 {
			return true
		}
		x.setGranted(x.granted, false)
	}
	ring := &x.turns[failingRing]
	for range min(ring.keys, scanLimit) {
		k := x.keys.at(ring.front)
		ring.front = k.rings[failingRing].next
		if x.startable(k).runnable > 0 {
			x.setGranted(k.id, true)
			return true
		}
	}
	return false
}

// UseTrial notes that a job of a key starts, and reports whether GrantTrial had allowed that.
func (x *Index) UseTrial(hash protocol.KeyHash) bool {
	if x.granted == 0 || x.keys.at(x.granted).hash != hash {
		return false
	}
	x.setGranted(x.granted, false)
	return true
}

func (x *Index) setGranted(id keyID, granted bool) {
	k := x.beginEdit(id)
	k.granted, x.granted = granted, 0
	if granted {
		x.granted = id
	}
	x.endEdit(k)
}
