package delivery

import (
	"iter"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// hungHandlers counts the handlers that run on after their timeout against the limits of their jobs.
// It learns of them from settlements, and after a restart from their workers' registrations.
type hungHandlers struct {
	*env
	jobs    *jobTable
	pacer   *pacer
	members *memberList
	limiter *taskLimiter

	pods []*hungPod
	// changed is set when the handlers of limited tasks have changed, because the table of tasks depends on them.
	changed bool
}

// hungPod has the abandoned attempts that may still run on one pod. They count until the pod reports
// none, because it does not say which of them has ended.
type hungPod struct {
	*pod
	restarts bool // the worker has asked for a restart, or has lost its binding
	attempts []hungAttempt
}

type hungAttempt struct {
	protocol.Locks
	guards schedule.Guards // as the backlog counts the Locks
	seq    int64
	// graceEnds is when no one waits for its success any more.
	graceEnds Now
}

// abandoned takes a settlement with the outcome Abandoned.
func (h *hungHandlers) abandoned(b *binding, j *job) {
	if b.reported.Hung == 0 {
		return
	}
	locks := h.limiter.locksOf(j)
	locks.Key = j.Key // a limit may be set while the handler still hangs
	p := h.enter(b.pod)
	delivered := j.locks
	if i := p.index(j.Seq); i >= 0 {
		earlier := p.attempts[i]
		delivered = &earlier.Locks
		h.vacate(earlier)
		p.attempts = slices.Delete(p.attempts, i, i+1)
	}
	// After a load or a change of the table, the job may not be classified yet.
	if delivered != nil && delivered.Task != 0 && locks.Value == 0 {
		locks.Task = delivered.Task
		locks.Per = delivered.Per
		locks.Value = delivered.Value
	}
	h.add(p, j.Seq, locks)
}

// restore takes the handlers that a registration lists.
func (h *hungHandlers) restore(pod *pod, handlers []protocol.AbandonedHandler) {
	for _, handler := range handlers {
		if p := h.enter(pod); len(p.attempts) < protocol.MaxFlowControlWindow && p.index(handler.StoreSeq) < 0 {
			h.add(p, handler.StoreSeq, handler.Locks)
		}
	}
}

func (h *hungHandlers) enter(pod *pod) *hungPod {
	i := slices.IndexFunc(h.pods, func(p *hungPod) bool { return p.pod == pod })
	if i < 0 {
		i = len(h.pods)
		h.pods = append(h.pods, &hungPod{pod: pod})
	}
	return h.pods[i]
}

func (p *hungPod) index(seq int64) int {
	return slices.IndexFunc(p.attempts, func(a hungAttempt) bool { return a.seq == seq })
}

func (h *hungHandlers) add(p *hungPod, seq int64, locks protocol.Locks) {
	a := hungAttempt{Locks: locks, guards: h.limiter.guardsOf(locks), seq: seq, graceEnds: h.now + MaxHangGrace}
	p.attempts = append(p.attempts, a)
	h.jobs.backlog.OccupyLimits(a.Key, a.guards)
	h.pacer.shares.AddAbandoned(h.now, a.Key, 1)
	h.changed = h.changed || a.Task != 0
	locksKey := a.Key != 0 && h.limitsKeys()
	mayHoldFailureJob := len(h.failureTasks) > 0
	if locksKey || a.Name != 0 || a.Task != 0 || mayHoldFailureJob {
		h.members.markLockHolder(p.pod)
	}
}

func (h *hungHandlers) vacate(a hungAttempt) {
	h.jobs.backlog.VacateLimits(a.Key, a.guards)
	h.pacer.shares.AddAbandoned(h.now, a.Key, -1)
	h.changed = h.changed || a.Task != 0
}

// releaseEnded frees the limits that abandoned attempts no longer use. Call it when no worker is awaited.
func (h *hungHandlers) releaseEnded() {
	h.pods = slices.DeleteFunc(h.pods, func(p *hungPod) bool {
		b := p.binding
		unreported := b != nil && b.reported.Total == 0 // a new binding has not reported its slots yet
		p.restarts = p.restarts || b == nil || unreported || b.reported.RestartWanted
		reportsHung := b != nil && b.reported.Hung > 0
		if unreported || reportsHung {
			return false
		}
		for _, a := range p.attempts {
			if !p.restarts {
				h.jobs.backlog.Keys().RecordStop(a.Key)
			}
			h.vacate(a)
		}
		h.members.unmarkLockHolder(p.pod)
		return true
	})
}

func (h *hungHandlers) all() iter.Seq[*hungAttempt] {
	return func(yield func(*hungAttempt) bool) {
		for _, p := range h.pods {
			for i := range p.attempts {
				if !yield(&p.attempts[i]) {
					return
				}
			}
		}
	}
}

// beginSession counts the abandoned attempts in the backlog that a load has made.
func (h *hungHandlers) beginSession() {
	for a := range h.all() {
		h.jobs.backlog.OccupyLimits(a.Key, a.guards)
	}
}

// followTasks counts each attempt under the id that its task has now.
func (h *hungHandlers) followTasks() {
	for a := range h.all() {
		if guards := h.limiter.guardsOf(a.Locks); guards != a.guards {
			h.jobs.backlog.Keys().Acquire(guards)
			h.jobs.backlog.Keys().Release(a.guards)
			a.guards = guards
		}
	}
}

// lackValueOf reports whether a handler of the task began under another Per, so that it may have any value.
func (h *hungHandlers) lackValueOf(task protocol.Task) bool {
	for a := range h.all() {
		if a.Task != 0 && a.Task == protocol.HashKey(task.Name) && a.Per != protocol.HashKey(task.Per) {
			return true
		}
	}
	return false
}

// runOn reports whether a handler of a limited task may still run on a pod.
func (h *hungHandlers) runOn(pod *pod, task string) bool {
	ofTask := func(a hungAttempt) bool { return a.Task == protocol.HashKey(task) }
	return slices.ContainsFunc(h.pods, func(p *hungPod) bool { return p.pod == pod && slices.ContainsFunc(p.attempts, ofTask) })
}

// slots returns the most abandoned attempts that may still run.
func (h *hungHandlers) slots() (n int) {
	for _, p := range h.pods {
		if b := p.binding; b != nil && b.reported.Total > 0 {
			n += min(len(p.attempts), b.reported.Hung)
		} else {
			n += len(p.attempts)
		}
	}
	return n
}

// MaySucceedLate lists the jobs whose abandoned handler still runs, for at most a minute after this
// Controller has learnt of its timeout.
func (c *Controller) MaySucceedLate(now Now) (seqs []int64) {
	for a := range c.hung.all() {
		if now < a.graceEnds {
			seqs = append(seqs, a.seq)
		}
	}
	return seqs
}

// AwaitsWorkers reports whether a worker from before the load may still return, with handlers that MaySucceedLate lacks.
func (c *Controller) AwaitsWorkers() bool { return len(c.barrier.awaited) > 0 }

func (e *env) limitsKeys() bool { return e.cfg.StrictKeys || e.cfg.KeyConcurrency > 0 }

// locksOf returns what a running job holds.
func (l *taskLimiter) locksOf(j *job) protocol.Locks {
	locks := protocol.Locks{Name: j.Guards.Name}
	if l.limitsKeys() {
		locks.Key = j.Key
	}
	if t := l.task(j.Guards.Task); t != nil {
		locks.Task = t.nameHash
		if j.Guards.Value != 0 {
			locks.Per = t.perHash
			locks.Value = j.Guards.Value
		}
	}
	return locks
}

// guardsOf is the inverse of locksOf, under the present table of tasks.
func (l *taskLimiter) guardsOf(locks protocol.Locks) schedule.Guards {
	guards := schedule.Guards{Name: locks.Name}
	for _, t := range l.byID {
		if t != nil && t.nameHash == locks.Task {
			guards.Task = t.id
			if t.perHash == locks.Per {
				guards.Value = locks.Value
			}
		}
	}
	return guards
}
