package delivery

import (
	"fmt"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// cancelState says how far the cancellation of a job has come. Until cancelFinal a success stands.
type cancelState uint8

const (
	notCancelled cancelState = iota
	cancelAsked              // the request is not durable yet, so no worker is told
	cancelStored
	cancelFinal // settling as cancelled
)

const (
	day = 24 * time.Hour
	// never is the delay of a cancelled job that waits for a worker's claim.
	never = 100 * 365 * day
	// maxUnclaimed is how many jobs may wait so before further requests are ignored. Each of them is
	// in memory.
	maxUnclaimed = 20_000
)

// auditLine is shared by the jobs of one request, because any of them may succeed before its
// cancellation is written. The first that is written carries the line.
type auditLine struct {
	text    string
	carrier *job // in the batch in flight, or in one that was written
}

// takeCancelAudit returns the audit line for a write of the job's cancellation, unless another job
// carries it.
func (j *job) takeCancelAudit() string {
	if j.unwritten == nil || j.unwritten.cancelAudit == nil || j.unwritten.cancelAudit.carrier != nil {
		return ""
	}
	line := j.unwritten.cancelAudit
	line.carrier = j
	return line.text
}

// returnCancelAudit undoes takeCancelAudit after the write has failed.
func (j *job) returnCancelAudit() {
	if u := j.unwritten; u != nil && u.cancelAudit != nil && u.cancelAudit.carrier == j {
		u.cancelAudit.carrier = nil
	}
}

// cancel takes a request to cancel jobs.
func (s *settler) cancel(now Now, ev CancelRequested) {
	if s.phase != PhaseRunning || !s.hasFeatures {
		return
	}
	line := &auditLine{text: ev.Audit}
	count := 0
	for _, ref := range ev.Refs {
		if len(s.barrier.awaited) > 0 && len(s.jobs.parked[waits.Claim]) >= maxUnclaimed {
			break
		}
		j := s.jobs.find(ref)
		if j != nil && ev.Force {
			s.force(j)
		}
		if j == nil || j.place == settling || j.cancel != notCancelled {
			continue
		}
		count++
		if j.place != bound {
			s.jobs.discard(j)
		}
		j.cancel = cancelAsked
		j.pending().cancelAudit = line
		switch {
		case j.place == bound:
			s.writes.queueParts(j)
		case s.barrier.mayBeClaimed(j):
			s.writes.queueParts(j)
			s.awaitClaim(now, j)
		default:
			s.endCancelled(j)
		}
	}
	if len(ev.Refs) > 1 && ev.Audit != "" {
		line.text = fmt.Sprintf("%d jobs in bulk: %s", count, ev.Audit)
	}
}

// force marks a job, and tells its worker at once if the cancellation is durable already.
func (s *settler) force(j *job) {
	j.forced = true
	if j.place == bound && j.cancel == cancelStored {
		s.bindings.repeatCancels(j.binding)
	}
}

// restoreCancels takes the jobs of a load whose rows have CancelRequested.
func (s *settler) restoreCancels(now Now, refs []queue.JobRef) {
	for _, ref := range refs {
		if j := s.jobs.find(ref); j != nil && j.Queued() {
			s.jobs.withdraw(j)
			j.cancel = cancelStored
			s.awaitClaim(now, j)
		}
	}
}

// awaitClaim keeps a cancelled job from dispatch while a worker may still run it, or have finished it.
func (s *settler) awaitClaim(now Now, j *job) {
	s.jobs.unload(j)
	j.Expires = 0
	s.jobs.park(j, waits.Claim, now+never)
}

// endUnclaimed ends the cancelled jobs that no worker has claimed. Call it when no worker is awaited.
func (s *settler) endUnclaimed() {
	for _, j := range s.jobs.parkedFor(waits.Claim) {
		s.jobs.discard(j)
		s.endCancelled(j)
	}
}

func (s *settler) endCancelled(j *job) {
	j.cancel = cancelFinal
	s.end(j, false)
}

// settleCancelled ends a cancelled job whose attempt did not succeed. The cancellation may be what
// ended the attempt, so it counts neither against the revision nor against the job.
func (s *settler) settleCancelled(now Now, b *binding, j *job) {
	s.breakers.judge(now, b, j, protocol.HandedBack)
	s.endCancelled(j)
}

// cancelWritten tells the job's worker, now that the request is durable.
func (s *settler) cancelWritten(j *job) {
	j.unwritten.cancelAudit = nil
	if j.cancel != cancelAsked {
		return
	}
	j.cancel = cancelStored
	if j.place != bound {
		return
	}
	b := j.binding
	b.cancelling = true
	s.bindings.repeatCancels(b)
}

// repeatCancels tells the worker, at the end of this step, which of its jobs are cancelled.
func (s *bindingSet) repeatCancels(b *binding) {
	if b.cancelling {
		b.cancelsDue = true
		s.mark(b)
	}
}

func (s *bindingSet) sendCancels(b *binding) {
	var seqs, forced []int64
	for seq := b.slots.First(); seq <= b.current; seq++ {
		if j := b.find(seq); j != nil && j.place == bound && j.cancel == cancelStored {
			seqs = append(seqs, seq)
			if j.forced {
				forced = append(forced, seq)
			}
		}
	}
	if b.cancelling = len(seqs) > 0; b.cancelling {
		s.toWorker(b.conn.conn, protocol.CancelJobs{BindingID: b.id, WorkerSeqs: seqs})
	}
	if len(forced) > 0 {
		s.toWorker(b.conn.conn, protocol.CancelJobs{BindingID: b.id, WorkerSeqs: forced, Force: true})
	}
}

// runNow ends the delay of a job, its wait for a second sound worker, and its wait for a turn in a pause.
func (s *settler) runNow(now Now, ev RunNowRequested) {
	if s.phase != PhaseRunning || !s.hasFeatures {
		return
	}
	j := s.jobs.find(ev.Ref)
	if j != nil && j.Queued() && !ev.InTurn {
		s.jobs.request(ev.Ref)
	}
	if j != nil && j.history != nil {
		j.history.EndWait(now)
	}
	if j != nil && j.cancel == notCancelled && s.jobs.moveDelayed(j, s.now) {
		u := j.pending()
		u.notBefore = s.wall(now)
		u.runNowAudit = ev.Audit
		s.writes.queueParts(j)
	}
}

// MayRetry reports whether a job waits, and not for a delay that its handler asked for. The Controller
// does not know who asked for the delays that it has loaded.
func (c *Controller) MayRetry(ref queue.JobRef) bool {
	j := c.jobs.find(ref)
	return j != nil && j.Queued() && !j.Postponed && j.cancel == notCancelled
}

// RequestState says how far the requests about a job have come.
type RequestState struct {
	// Held is false once the job's end is durable, and for an unknown job.
	Held bool
	// CancelStored is set while a cancellation is durable and a worker may still run the job. It is
	// not set for a forced one: force is not stored, so only the job's end shows that it had its effect.
	CancelStored bool
	// Rescheduling is set until the job's earliest start is durable.
	Rescheduling bool
}

// Requests returns the effect of CancelRequested and RunNowRequested on a job.
func (c *Controller) Requests(ref queue.JobRef) RequestState {
	current, ok := c.Holds(ref)
	state := RequestState{Held: ok && current == ref}
	j := c.jobs.named(ref.MessageID)
	if j == nil || !state.Held {
		return state
	}
	state.CancelStored = j.cancel == cancelStored && j.place != settling && !j.forced
	state.Rescheduling = j.unwritten != nil && !j.unwritten.notBefore.IsZero()
	return state
}

// Holder describes the worker that a forced cancellation would reach.
type Holder struct {
	// Unknown is set while a worker may still claim the job, or has not reported its policy.
	Unknown bool
	// Bound is set if a worker holds the job.
	Bound      bool
	HangPolicy protocol.HangPolicy
}

// HolderOf returns the holder of a job, or the zero value if no worker can be running it.
func (c *Controller) HolderOf(ref queue.JobRef) Holder {
	j := c.jobs.find(ref)
	switch {
	case j == nil || j.place == settling:
		return Holder{}
	case j.place != bound:
		return Holder{Unknown: c.barrier.mayBeClaimed(j)}
	}
	b := j.binding
	return Holder{Unknown: b.reported.Total == 0, Bound: true, HangPolicy: b.reported.HangPolicy}
}
