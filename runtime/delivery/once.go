package delivery

import (
	"iter"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// onceGuard lets a job whose task has one attempt start only once. Such a job gets its worker as usual,
// but is sent only when the queue has recorded its start. A job that has the record and comes up for
// another dispatch may have run, and so becomes a dead letter. A delay or a hand-back withdraws the record.
type onceGuard struct {
	*env
	jobs     *jobTable
	writes   *writeBatcher
	barrier  *recoveryBarrier
	table    *taskTable
	bindings *bindingSet

	holding []*binding // those with unsent jobs
	spent   []*job     // taken from the backlog, for the settler to end
}

// reasonMayHaveRun begins the reason of a dead letter whose handler has not said how its one start ended.
const reasonMayHaveRun = "the job may have done its work, and its task has one attempt"

// applies reports whether the workers have declared one attempt for the job's task.
func (g *onceGuard) applies(j *job) bool { return g.table.attemptsOf(j) == 1 }

// needsFreeSlot is true for a job that must not be prefetched, because the loss of its worker would end it.
func (g *onceGuard) needsFreeSlot(j *job) bool { return g.applies(j) && !g.jobs.startedOnce[j.Seq] }

// hasFreeSlot reports whether a further job would be the next to start on b.
func (b *binding) hasFreeSlot() bool { return b.standby() > b.queueLength() }

// usedUp reports whether the job's latest delivery has taken its only start.
func (g *onceGuard) usedUp(j *job) bool { return j.once && g.applies(j) }

// warnOfWork adds reasonMayHaveRun to the reason of a try that has ended without the handler's answer.
func (g *onceGuard) warnOfWork(j *job) {
	if g.usedUp(j) {
		j.reason = protocol.ClipReason(reasonMayHaveRun + ": " + j.reason)
	}
}

// intercept takes a job out of the dispatch if it may have had its start, and reports whether it did.
func (g *onceGuard) intercept(now Now, j *job) bool {
	switch {
	case !g.applies(j) || !g.jobs.startedOnce[j.Seq]:
		return false
	case len(g.barrier.awaited) > 0: // its worker may still claim it
		g.jobs.setAside(j, waits.Unplaced, now+placementRetryCold)
	default:
		g.jobs.discard(j)
		g.spent = append(g.spent, j)
	}
	return true
}

// send frames a job that has just been assigned, or holds it back for a record. A worker starts its
// jobs in order, so those behind it wait too.
func (g *onceGuard) send(b *binding, j *job) {
	j.once = g.applies(j)
	if j.once {
		g.record(j, true)
	}
	if len(b.unsent) == 0 && !j.awaitsRecord() {
		g.frame(b, j)
		return
	}
	if len(b.unsent) == 0 {
		g.holding = append(g.holding, b)
	}
	j.unsent = true
	b.unsent = append(b.unsent, j)
}

func (g *onceGuard) frame(b *binding, j *job) {
	g.bindings.frame(j, j.Body)
	g.bindings.unloadWhenSent(b, j)
}

func (j *job) awaitsRecord() bool { return j.once && j.unwritten != nil && j.unwritten.started != nil }

// adopted notes that a worker has claimed the job as running. A try from before a redrive does not take the new start.
func (g *onceGuard) adopted(j *job) {
	if g.applies(j) && !j.earlierTry && !g.jobs.startedOnce[j.Seq] {
		g.record(j, true)
	}
	j.once = !j.earlierTry && g.jobs.startedOnce[j.Seq]
}

// giveBack withdraws the record of the job's latest delivery, which has not used up the start.
func (g *onceGuard) giveBack(j *job) {
	if j.once {
		j.once = false
		g.record(j, false)
	}
}

func (g *onceGuard) record(j *job, started bool) {
	g.jobs.setStarted(j.Seq, started)
	if g.hasFeatures {
		j.pending().started = &started
		g.writes.queueParts(j)
	}
}

func (t *jobTable) setStarted(seq int64, started bool) {
	if started {
		t.startedOnce[seq] = true
	} else {
		delete(t.startedOnce, seq)
	}
}

// sendRecorded sends the jobs that have waited for a record.
func (s *settler) sendRecorded(now Now) {
	s.once.holding = slices.DeleteFunc(s.once.holding, func(b *binding) bool {
		for len(b.unsent) > 0 && s.resolveUnsent(now, b, b.unsent[0]) {
			b.unsent[0] = nil
			b.unsent = b.unsent[1:]
		}
		return len(b.unsent) == 0
	})
}

// resolveUnsent sends a job or takes it back, and reports false if it has to wait.
func (s *settler) resolveUnsent(now Now, b *binding, j *job) bool {
	// A record that cannot be written must not keep the worker from other jobs.
	stuck := j.awaitsRecord() && now-j.sentAt >= s.cfg.Deadline
	switch {
	case j.place != bound: // a claim has finished it
		j.unsent = false
	case stuck || b.draining || j.cancel != notCancelled:
		s.takeBackUnsent(now, b, j, stuck)
	case j.awaitsRecord() || b.conn == nil:
		return false
	default:
		j.unsent = false
		s.once.frame(b, j)
	}
	return true
}

// takeBackUnsent tells the worker to skip the job's sequence.
func (s *settler) takeBackUnsent(now Now, b *binding, j *job, stuck bool) {
	j.unsent = false
	s.once.giveBack(j)
	s.bindings.unassign(j)
	s.breakers.judge(now, b, j, protocol.HandedBack)
	s.bindings.release(b, j)
	s.bindings.refresh(now, b)
	switch {
	case j.cancel != notCancelled:
		s.endCancelled(j)
	case stuck:
		s.jobs.park(j, waits.Unplaced, now+placementRetryLast)
	default:
		s.jobs.requeue(j)
	}
}

// endSpent makes dead letters of the jobs that the dispatcher has intercepted.
func (s *settler) endSpent() {
	for _, j := range s.once.spent {
		j.reason = reasonMayHaveRun
		j.Attempts++
		s.end(j, true)
	}
	s.once.spent = nil
}

// Unsent yields the deliveries that have their worker and wait for a write, with the id of their binding.
// It lets a simulation check them at the time of their dispatch.
func (c *Controller) Unsent() iter.Seq2[string, protocol.Delivery] {
	return func(yield func(string, protocol.Delivery) bool) {
		for _, b := range c.once.holding {
			for _, j := range b.unsent {
				if j.place == bound && !yield(b.id, c.bindings.delivery(j, j.Body)) {
					return
				}
			}
		}
	}
}
