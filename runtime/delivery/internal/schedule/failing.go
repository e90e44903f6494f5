package schedule

import "github.com/workpulling/workpulling/runtime/protocol"

// A key is failing after FailureRun failures in a row, of at least FailedJobs
// jobs. It then takes no turns, except for the single starts that GrantTrial allows. A success ends
// that, and so do the end of the key's last job and a dead letter that blocks it.
const (
	FailureRun = 10
	FailedJobs = 3
	// strictFailureRun replaces both for a strict key, whose other jobs wait for the one that fails
	// anyway. It is short, because each failure takes a run and a growing back-off.
	strictFailureRun = 2
)

// Streak tells one run of a key's failures from the next. It wraps around, which at worst leaves one job
// out of the count.
type Streak uint8

// health is what a key's latest attempts say about it.
type health struct {
	failures, failedJobs uint8
	streak               Streak
	granted              bool // a failing key may start one job
	hangs                bool // the latest failure left its handler running
}

func (h health) failing() bool { return h.failures >= FailureRun && h.failedJobs >= FailedJobs }

// RecordFailure counts a failed attempt of a job that occupies its key, and reports whether the key
// is failing. It keeps the key's streak in failedIn, which belongs to the job. first says that the job
// has not failed before, and hung that its handler still runs.
func (x *Index) RecordFailure(hash protocol.KeyHash, failedIn *Streak, first, hung bool) bool {
	k := x.lookUp(hash)
	if k == nil {
		return false
	}
	x.beginEdit(k.id)
	k.failures = min(k.failures+1, FailureRun)
	k.hangs = hung
	if first || *failedIn != k.streak {
		*failedIn = k.streak
		k.failedJobs = min(k.failedJobs+1, FailedJobs)
	}
	if x.strict(k) && k.failures >= strictFailureRun {
		k.failures = FailureRun
		k.failedJobs = FailedJobs
	}
	if k.failing() {
		x.joinRing(failingRing, k)
	}
	x.endEdit(k)
	return k.failing()
}

// RecordStop notes that a key's abandoned handler has stopped without a restart, so the key does not hang.
func (x *Index) RecordStop(hash protocol.KeyHash) {
	if k := x.lookUp(hash); k != nil {
		x.beginEdit(k.id)
		k.hangs = false
		x.endEdit(k)
	}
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
	k.health = health{streak: k.streak + 1}
	x.leaveRing(failingRing, k)
}

// Failing reports whether a key is failing.
func (x *Index) Failing(hash protocol.KeyHash) bool {
	k := x.lookUp(hash)
	return k != nil && k.failing()
}

// FailingKeys counts the failing keys and the jobs that occupy them. hanging counts those of the
// jobs whose key hangs.
func (x *Index) FailingKeys() (keys, occupied, hanging int) {
	return x.sums.failing, x.sums.failingOccupied, x.sums.hangingOccupied
}

// GrantTrial lets one failing key start one job in its ordinary turn, until UseTrial. The failing keys
// take turns at that. It returns false if a short search finds none that could start a job. The
// keys that hang are left out unless mayHang is set.
func (x *Index) GrantTrial(mayHang bool) bool {
	eligible := func(k *key) bool { return (mayHang || !k.hangs) && x.couldStart(k) }
	if x.granted != 0 {
		if eligible(x.keys.at(x.granted)) {
			return true
		}
		x.setGranted(x.granted, false)
	}
	ring := &x.turns[failingRing]
	for range min(ring.keys, scanLimit) {
		k := x.keys.at(ring.front)
		ring.front = k.rings[failingRing].next
		if eligible(k) {
			x.setGranted(k.id, true)
			return true
		}
	}
	return false
}

// couldStart reports whether a key has a job that only its failures hold back.
func (x *Index) couldStart(owner *key) bool {
	for lane := owner; lane != nil; lane = x.nextLane(lane) {
		if x.startable(lane).runnable > 0 && x.roomOf(x.taskOf(lane)) > 0 {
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
	k.granted = granted
	x.granted = 0
	if granted {
		x.granted = id
	}
	x.endEdit(k)
}
