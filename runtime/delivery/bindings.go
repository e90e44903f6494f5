package delivery

import (
	"cmp"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// bindingSet holds the live bindings, the jobs in them, and what each is sent in this step
// (frames.go). It does not decide what becomes of a job that leaves a binding.
type bindingSet struct {
	*env
	ownership *ownership
	jobs      *jobTable
	roster    *roster
	pacer     *pacer
	breakers  *breakers
	pods      *podRegistry
	members   *memberList
	tickets   *tickets
	table     *taskTable

	made     uint64     // bindings ever made
	inFlight int        // unsettled jobs
	retrying int        // those of them that have failed before
	sending  int        // see job.sending
	framed   []*binding // have something to send at the end of this step
}

// add makes a new binding for the incarnation of p that registered on w. The caller sets its timers.
func (s *bindingSet) add(now Now, w *workerConn, p *pod, m protocol.RegisterConsumer) *binding {
	s.made++
	b := &binding{
		id: s.random.ID(), secret: s.random.ID(),
		pod: p, conn: w, worker: w.worker, nonce: m.Nonce, window: min(m.Window, s.cfg.MaxWindow), heard: now,
		heartbeat: s.cfg.Heartbeat, deadline: s.cfg.Deadline, maxPayload: m.MaxPayloadBytes,
		level: m.Level, reports: map[int64]*runReport{},
	}
	b.slots.Reset(1)
	p.binding, w.binding = b, b
	p.health = s.breakers.policy.Bind(now, p.health, b.worker, b)
	s.breakers.join(now, b)
	s.roster.add(b)
	s.members.bound(p)
	return b
}

// remove ends a binding and returns its unsettled jobs, which keep their worker sequence. The jobs
// that it has settled stay settled.
func (s *bindingSet) remove(now Now, b *binding, f fate) (unsettled []*job) {
	s.roster.remove(b)
	s.table.withdraw(b)
	s.breakers.leave(now, b, f)
	s.breakers.policy.Unbind(now, b.health())
	s.members.unbound(b.pod)
	s.timers.stop(b.liveness)
	s.timers.stop(b.beat)
	if b.conn != nil {
		b.conn.binding = nil
		b.conn = nil
	}
	b.pod.terminating = b.reported.Terminating
	s.pods.noteUnbound(now, b.pod)
	s.received(b, b.current)
	for b.slots.Len() > 0 {
		if j := b.slots.Pop(); j != nil {
			j.binding = nil
			if j.place == bound {
				unsettled = append(unsettled, j)
				s.jobs.backlog.Relinquish(j)
				s.retrying -= oneIf(j.Retrying)
				s.pacer.shares.Add(now, j.Key, j.sentAt, -1)
			}
		}
	}
	s.inFlight -= len(unsettled)
	b.bound, b.settling = 0, 0
	b.unsent = nil
	return unsettled
}

// setWorker moves a binding to the revision of what is now known about its worker.
func (s *bindingSet) setWorker(now Now, b *binding, w Worker) {
	if b.worker != w {
		s.breakers.leave(now, b, kept)
		b.worker = w
		s.breakers.join(now, b)
	}
}

// refresh recomputes a binding's free demand. Call it after any change that the demand depends on.
func (s *bindingSet) refresh(now Now, b *binding) { s.breakers.refresh(now, b) }

// hear notes that the worker is alive. The liveness timer is not moved: it checks when it fires.
func (s *bindingSet) hear(now Now, b *binding) {
	doubted := now-b.heard >= doubtOf(b.deadline)
	b.heard = now
	if doubted {
		s.refresh(now, b)
	}
}

// assign gives a job the next worker sequence, before anything is sent (G-054).
func (s *bindingSet) assign(b *binding, j *job, sentAt Now) {
	b.current++
	b.slots.Push(j)
	b.bound++
	s.inFlight++
	s.retrying += oneIf(j.Retrying)
	s.charge(b, j)
	s.jobs.backlog.Acquire(j)
	j.place = bound
	j.binding = b
	j.workerSeq = b.current
	j.dispatched = true
	j.sentAt = sentAt
	j.startedAt = sentAt
	j.trial = failures.NoTrial
	j.answered = false
	s.pacer.shares.Add(s.now, j.Key, sentAt, 1)
}

// adopt assigns a job that the worker already has, beyond its demand if necessary.
func (s *bindingSet) adopt(b *binding, j *job) {
	allStarted := b.started == b.current
	s.assign(b, j, cmp.Or(j.sentAt, s.now))
	j.redelivered = true
	b.demand = max(b.demand, b.current)
	b.adopted++
	b.cancelling = b.cancelling || j.cancel != notCancelled
	if allStarted { // otherwise the started sequence would cover a job that has not started
		b.started = b.current
	}
}

// unassign notes that a bound job is no longer in flight. It keeps its slot until release.
func (s *bindingSet) unassign(j *job) {
	j.binding.bound--
	s.inFlight--
	s.retrying -= oneIf(j.Retrying)
	s.discharge(j.binding, j)
	s.jobs.backlog.Relinquish(j)
	s.pacer.shares.Add(s.now, j.Key, j.sentAt, -1)
	if j.history != nil {
		j.binding.health().Release(&j.history.Job)
	}
}

// release frees the slot of a settled job and tells the worker that it may forget the job.
func (s *bindingSet) release(b *binding, j *job) {
	seq := j.workerSeq
	b.slots.Set(seq, nil)
	delete(b.reports, seq)
	for b.slots.Len() > 0 && b.slots.Front() == nil {
		b.slots.Pop()
	}
	j.binding = nil
	j.workerSeq = 0
	j.last = b.pod.number
	s.tellTaken(b, seq)
}

// releaseSettling releases a settling job whose end is durable, or is retried without its worker.
func (s *bindingSet) releaseSettling(now Now, j *job) {
	b := j.binding
	if b == nil {
		return
	}
	b.settling--
	s.release(b, j)
	s.refresh(now, b)
	s.retireSpent(now, b)
}

// retireSpent ends an empty binding whose sequences are used up. Its worker registers for a new one
// (G-045, B-205).
func (s *bindingSet) retireSpent(now Now, b *binding) {
	if b.current >= protocol.MaxSequence && b.bound+b.settling == 0 && b.ring >= 0 {
		s.tellEnded(b, protocol.RefusedSequenceSpent, "the worker sequence of this binding is used up", 0)
		s.remove(now, b, lost)
	}
}

func (s *bindingSet) tellEnded(b *binding, code protocol.RefusalCode, reason string, wait time.Duration) {
	if b.conn != nil {
		s.toWorker(b.conn.conn, protocol.BindingEnded{BindingID: b.id, Code: code, Reason: reason, RetryAfter: wait})
	}
}
