package delivery

import (
	"cmp"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/waits"
)

const (
	// placementRetry is how long a job waits when no free worker may take it, and placementRetryCold
	// how long if its payload has to be read again.
	placementRetry     = 200 * time.Millisecond
	placementRetryCold = 2 * time.Second
	// After a long wait, a job waits for another placementShare-th of it, up to placementRetryLast.
	placementShare     = 50
	placementRetryLast = 30 * time.Second
	// placementSteps is the number of different waits, which range from all of that time down to half.
	placementSteps = 32
)

// accepts reports whether j may be given to b.
func (d *dispatcher) accepts(b *binding, j *job) bool {
	switch policy := d.breakers.policy; {
	case !b.receives(j), d.once.needsFreeSlot(j) && !b.hasFreeSlot():
		return false
	case j.history != nil:
		return policy.Accepts(d.now, b.health(), j.try(), d.idleTime())
	default: // it may have failed before a restart
		return j.Attempts == 0 || j.PackedRetry() || !policy.AvoidsOnLastAttempt(d.now, b.health(), j.try())
	}
}

// idleTime returns how long no job was dispatched, or failures.NotIdle if more than one needs a worker.
func (d *dispatcher) idleTime() time.Duration {
	if d.bindings.inFlight > 0 || d.jobs.backlog.Counts().Runnable > 1 {
		return failures.NotIdle
	}
	return d.now - d.pace.last
}

// acceptor returns a worker with free demand that accepts j, an idle one if possible, or nil.
func (d *dispatcher) acceptor(j *job) *binding {
	var busy *binding
	for _, b := range d.roster.ring {
		switch {
		case b.free == 0 || !d.accepts(b, j): // this worker cannot take the job
		case b.idle:
			return b
		case busy == nil:
			busy = b
		}
	}
	return busy
}

// setAsideUnplaced sets a job aside that no free worker accepts, so that the jobs behind it go on.
func (d *dispatcher) setAsideUnplaced(now Now, j *job) {
	if d.receiverFor(j) == nil {
		d.jobs.setAside(j, waits.Oversize, now+oversizeRetry)
		return
	}
	d.jobs.backlog.Take(j)
	wait := placementRetry
	if d.jobs.memory > d.cfg.MemoryBytes {
		d.jobs.unload(j)
		wait = placementRetryCold
	}
	if j.history != nil && !j.isSuspect() { // it can wait for hours, for a worker that is busy or hung
		wait = max(wait, min((now-j.history.last.At)/placementShare, placementRetryLast))
	}
	// Suspects that were all due together would start one at a time, a whole wait apart.
	wait -= wait / 2 * time.Duration(j.Ref().StoreSeq%placementSteps) / placementSteps
	why := waits.Unplaced
	if j.isSuspect() {
		why = waits.Suspect
	}
	d.jobs.park(j, why, now+wait)
	if j.history != nil {
		d.breakers.policy.Postponed(&j.history.Job, now+wait)
	}
}

// waitingSuspect returns Stats.WaitingSuspect.
func (d *dispatcher) waitingSuspect() string {
	if j := d.jobs.oldestParked(waits.Suspect, (*job).isSuspect); j != nil {
		return j.Body.MessageID
	}
	return ""
}

// lastAttemptJob returns Stats.LastAttemptJob and Stats.LastAttemptWorker.
func (d *dispatcher) lastAttemptJob() (id, worker string) {
	keeps := func(j *job) bool { return j.history != nil && d.breakers.policy.KeepsLastAttempt(d.now, j.try()) }
	if j := cmp.Or(d.jobs.oldestParked(waits.Unplaced, keeps), d.jobs.oldestParked(waits.Suspect, keeps)); j != nil {
		return j.Body.MessageID, j.history.last.Worker
	}
	return "", ""
}

// slotsForSuspect returns the demand that makes an autoscaler run the second worker that a suspect
// waits for, or 0.
func (d *dispatcher) slotsForSuspect() int {
	if d.roster.len() == 0 || d.waitingSuspect() == "" {
		return 0
	}
	return d.roster.ring[0].usableSlots() + 1
}
