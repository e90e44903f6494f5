package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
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
	case !b.receives(j):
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
	return d.now - d.lastStart
}

// acceptor returns a worker with free demand that accepts j, an idle one if possible, or nil.
func (d *dispatcher) acceptor(j *job) *binding {
	var busy *binding
	for _, b := range d.roster.ring {
		switch {
		case b.free == 0 || !d.accepts(b, j):
		case b.idle:
			return b
		case busy == nil:
			busy = b
		}
	}
	return busy
}

// postponeUnplaced sets a job aside that no free worker accepts, so that the jobs behind it go on.
func (d *dispatcher) postponeUnplaced(now Now, j *job) {
	if d.receiverFor(j) == nil {
		d.postponeOversize(now, j)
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
	d.jobs.delay(j, now+wait)
	if j.history != nil {
		d.notePostponed(j, now+wait)
	}
}

// notePostponed keeps an example of each reason for which a job waits for another worker.
func (d *dispatcher) notePostponed(j *job, due Now) {
	d.breakers.policy.Postponed(&j.history.Job, due)
	if j.isSuspect() {
		j.history.heldBackUntil = due
		if d.waitingSuspect() == "" {
			d.postponedSuspect = j.history.last
		}
	}
	if id, _ := d.lastAttemptJob(); id == "" {
		d.postponedLast = j.history.last
	}
}

// stillWaiting returns the job of a failure, unless it has been dispatched since.
func (d *dispatcher) stillWaiting(f Failure) *job {
	j := d.jobs.named(f.Ref.MessageID)
	if j == nil || !j.Queued() || j.history == nil || j.history.last.At != f.At {
		return nil
	}
	return j
}

// waitingSuspect returns Stats.WaitingSuspect.
func (d *dispatcher) waitingSuspect() string {
	if j := d.stillWaiting(d.postponedSuspect); j != nil && j.isSuspect() {
		return j.Body.MessageID
	}
	return ""
}

// lastAttemptJob returns Stats.LastAttemptJob and Stats.LastAttemptWorker.
func (d *dispatcher) lastAttemptJob() (id, worker string) {
	if j := d.stillWaiting(d.postponedLast); j != nil && d.breakers.policy.KeepsLastAttempt(d.now, j.try()) {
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
