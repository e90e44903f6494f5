package delivery

import (
	"maps"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// recoveryBarrier holds reloaded jobs back until the workers that may be running them have
// registered, or have had one liveness period in which they could find this producer. Jobs stored
// meanwhile pass, because no worker can hold them, unless that could break a limit; see Backlog.Hold
// and limitReached.
type recoveryBarrier struct {
	*env
	jobs    *jobTable
	members *memberList

	awaited map[string]struct{} // pod UIDs
	// lockHolders are the awaited pods on which an abandoned handler holds a lock. Its job may have ended,
	// so only the worker knows which lock, and no job starts until it has told.
	lockHolders map[string]struct{}
	// holders are the pods that were bound or awaited when the previous session ended.
	holders map[string]struct{}
	timer   *timer
	// inProcessTimer ends the wait for the workers in an earlier producer's process, which DNS does not
	// delay. They get one liveness period, because a deposed producer can start jobs for that long.
	inProcessTimer *timer

	discoverableAt Now // see Start.DiscoverableIn
}

func newRecoveryBarrier(e *env, jobs *jobTable, members *memberList) *recoveryBarrier {
	r := &recoveryBarrier{env: e, jobs: jobs, members: members}
	r.timer = newTimer(func(Now) { r.open() })
	r.inProcessTimer = newTimer(func(Now) { r.giveUpInProcess() })
	return r
}

// beginSession waits for the holders and for the workers that the queue lists. It skips a listed pod
// that this Controller has seen and that is no holder, because its binding ended here.
func (r *recoveryBarrier) beginSession(now Now, listed []protocol.Incarnation, pods *podRegistry) {
	awaited := map[string]struct{}{}
	maps.Copy(awaited, r.holders)
	r.holders = nil
	for _, w := range listed {
		if pods.get(w.PodUID) == nil {
			awaited[w.PodUID] = struct{}{}
		}
	}
	r.lockHolders = map[string]struct{}{}
	for uid := range awaited {
		p := pods.get(uid)
		unwritten := p != nil && p.holdsLocks
		if unwritten || r.members.holdsLocks(uid) {
			r.lockHolders[uid] = struct{}{}
		}
	}
	if r.jobs.backlog.Counts().Jobs == 0 {
		awaited = maps.Clone(r.lockHolders)
	}
	if len(awaited) == 0 {
		return
	}
	r.awaited = awaited
	r.jobs.backlog.Hold()
	r.timers.set(r.timer, r.deadline(now))
	if now < r.discoverableAt {
		r.timers.set(r.inProcessTimer, now+r.cfg.Deadline)
	}
}

func (r *recoveryBarrier) giveUpInProcess() {
	for uid := range r.awaited {
		if r.members.inProcess(uid) {
			r.members.invalidate()
			r.arrived(uid)
		}
	}
}

// deadline returns the end of a wait that begins now.
func (r *recoveryBarrier) deadline(now Now) Now {
	return max(now, r.discoverableAt) + r.cfg.Deadline
}

// endSession remembers the pods that may hold jobs of this session, and opens the barrier.
func (r *recoveryBarrier) endSession(bound []*binding) {
	r.holders = map[string]struct{}{}
	maps.Copy(r.holders, r.awaited)
	for _, b := range bound {
		r.holders[b.pod.uid] = struct{}{}
	}
	r.open()
}

// arrived stops waiting for a pod, because it has registered or is gone.
func (r *recoveryBarrier) arrived(podUID string) {
	if len(r.awaited) == 0 {
		return
	}
	delete(r.lockHolders, podUID)
	if delete(r.awaited, podUID); len(r.awaited) == 0 {
		r.open()
	}
}

// prolong extends the wait by a pause of this process, in which no worker could register, to at most
// a full period. The wait never gets shorter, even if the period has been shortened.
func (r *recoveryBarrier) prolong(now Now, frozenFor time.Duration) {
	extend := func(t *timer, limit Now) {
		if t.armed() {
			r.timers.set(t, max(t.at, min(t.at+frozenFor, limit)))
		}
	}
	extend(r.timer, r.deadline(now))
	extend(r.inProcessTimer, now+r.cfg.Deadline)
}

func (r *recoveryBarrier) open() {
	if len(r.awaited) > 0 {
		r.members.invalidate()
	}
	r.awaited = nil
	r.lockHolders = nil
	r.timers.stop(r.timer)
	r.timers.stop(r.inProcessTimer)
	r.jobs.backlog.Unhold()
}

// mayBeClaimed reports whether an awaited worker may be running a job of the backlog.
func (r *recoveryBarrier) mayBeClaimed(j *job) bool {
	return len(r.awaited) > 0 && (j.Reloaded || j.dispatched)
}
