package delivery

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// suspicion says how likely it is that a job crashes its app.
type suspicion uint8

const (
	unsuspected suspicion = iota
	// lostOnce: its worker was lost, which is rarely the job's doing. The job is placed as usual.
	lostOnce
	// suspected: its app crashed once. Such jobs take one in slotsPerSuspect of a worker's slots.
	suspected
	// repeated: it happened again. The job shares no worker with another suspect.
	repeated
)

const (
	slotsPerSuspect = 8
	// maxHungWorkers is how many workers the abandoned tries of one job may hold.
	maxHungWorkers = 2
	// placementRetry is how long a job waits when no free worker may take it, and placementRetryCold
	// how long if its payload has to be read again.
	placementRetry     = 200 * time.Millisecond
	placementRetryCold = 2 * time.Second
	// placementSteps is the number of different waits, which range from all of that time down to half.
	placementSteps = 32
)

// observe updates where the job may run after a try that p settled as failed.
func (h *failureHistory) observe(s protocol.Settlement, p *pod) {
	switch {
	case s.Interrupted:
		h.suspect(suspected)
		p.doubtedUntil = h.last.At + probeLag
	case s.Outcome == protocol.Abandoned:
		h.hungOn = slices.DeleteFunc(h.hungOn, func(other *pod) bool { return other == p || !other.hasHungHandler() })
		h.hungOn = append(h.hungOn, p)
	default:
		h.suspicion = unsuspected // the app survived the job
	}
}

// suspect raises the suspicion after a try that ended with its process.
func (h *failureHistory) suspect(first suspicion) {
	h.waitUntil = h.last.At + maxSuspectWait
	if h.suspicion == unsuspected {
		h.suspicion = first
	} else {
		h.suspicion = repeated
	}
}

// accepts reports whether j may be given to b.
func (d *dispatcher) accepts(b *binding, j *job) bool {
	return b.receives(j) && (j.history == nil || b.hasRoomForSuspect(j) && d.mayHang(b, j) && d.mayCrash(b, j))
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
	// Suspects that were all due together would start one at a time, a whole wait apart.
	wait -= wait / 2 * time.Duration(j.Ref().StoreSeq%placementSteps) / placementSteps
	d.jobs.delay(j, now+wait)
	d.notePostponed(j, now+wait)
}

// hasRoomForSuspect keeps the jobs of one crash apart, so that the next crash identifies its cause.
func (b *binding) hasRoomForSuspect(j *job) bool {
	if !j.isSuspect() || len(b.suspects) == 0 {
		return true
	}
	return max(j.history.suspicion, b.suspects[0].history.suspicion) < repeated &&
		len(b.suspects) < b.reported.Total/slotsPerSuspect
}

func (j *job) isSuspect() bool { return j.history != nil && j.history.suspicion >= suspected }

// removeSuspect notes that j, which need not be a suspect, no longer runs in b.
func (b *binding) removeSuspect(j *job) {
	if i := slices.Index(b.suspects, j); i >= 0 {
		b.suspects = slices.Delete(b.suspects, i, i+1)
	}
}

// mayHang reports whether the flow can afford another abandoned try of j on b.
func (d *dispatcher) mayHang(b *binding, j *job) bool {
	held := 0
	for _, p := range j.history.hungOn {
		if p.hasHungHandler() {
			held++
		}
	}
	holds := func(x *binding) bool { return x.reported.Hung > 0 && slices.Contains(j.history.hungOn, x.pod) }
	if held == 0 || holds(b) {
		return true // a worker never starts a job beside an earlier try of it
	}
	if held >= maxHungWorkers {
		return false
	}
	return b.reported.Total-b.reported.Hung > 1 || d.sparesLastSlot() || slices.ContainsFunc(d.roster.ring, func(other *binding) bool {
		return other != b && other.open() && !holds(other)
	})
}

// sparesLastSlot reports whether a job that hangs may take the last slot of the flow.
func (d *dispatcher) sparesLastSlot() bool {
	return d.cfg.LastSlotAfter > 0 && d.idleFor(d.cfg.LastSlotAfter)
}

// idleFor reports whether no other job needs a worker, and none was dispatched for that long.
func (d *dispatcher) idleFor(quiet time.Duration) bool {
	return d.now-d.lastStart >= quiet && d.bindings.inFlight == 0 && d.jobs.backlog.Counts().Runnable <= 1
}

func (p *pod) hasHungHandler() bool { return p.binding != nil && p.binding.reported.Hung > 0 }
