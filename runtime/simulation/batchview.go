package simulation

import (
	"errors"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// acceptDelay is how long an accept may wait while the queue is idle.
const acceptDelay = 10 * time.Millisecond

// batchView is the part of a controllerView that checks what is written to the queue, and when.
type batchView struct {
	*controllerView

	applying   delivery.OpID // the ApplyBatch in flight, 0 if none
	answered   delivery.OpID // the last that was answered
	answeredAt delivery.Now
	batch      queue.Batch
	cursor     int64 // of the queue, as it was told last
	calm       bool  // no write of a settlement has failed since one succeeded
	retrying   bool  // the latest stores or accepts failed

	accepts map[queue.JobRef]delivery.Now // heard, and in no batch yet
	owed    map[queue.JobRef]bool         // had a try that failed, which is not written yet
	excused uint64                        // how often a revision was paused, when tries were last owed
}

func (v *batchView) startSession(cursor int64) {
	v.cursor, v.answeredAt = cursor, v.clock() // the queue was not idle during the load
	clear(v.owed)                              // with the load, what the queue says of tries holds
}

// checkUnwritten checks a Controller whose queue is healthy and idle: no store waits, and an accept
// waits only briefly, and only while the intake is open.
func (v *batchView) checkUnwritten() {
	if v.applying != 0 || !v.calm || v.retrying {
		return
	}
	for _, ep := range v.intake.endpoints {
		if ep.storing() > 0 {
			v.w.violate("batch", "%s lets a store wait while its queue is idle", v.p.name)
			return
		}
	}
	for _, heard := range v.accepts {
		if v.intake.closed || v.clock()-max(heard, v.answeredAt) > acceptDelay {
			v.w.violate("batch", "%s lets an accept wait too long", v.p.name)
			return
		}
	}
	if len(v.accepts) > 0 {
		v.w.meet(metAcceptWaited)
	}
}

// excusePaused forgets the failures of a paused revision, which are its own; also of one that a success in the same message has let go on.
func (v *batchView) excusePaused() {
	s := v.stats()
	if len(s.Paused) > 0 || s.Pauses+s.Excused != v.excused {
		clear(v.owed)
	}
	v.excused = s.Pauses + s.Excused
}

// checkAnswer is B-070: a fenced writer ends at once. And when no batch follows a write that succeeded, no try that
// failed is left unwritten.
func (v *batchView) checkAnswer(e delivery.Applied) {
	if v.answered != e.Op {
		return // a repeat
	}
	calm := v.calm
	b := v.batch
	v.calm = e.Err == nil && (calm || len(b.Attempts)+len(b.DeadLetters)+len(b.Confirms) > 0)
	switch {
	case errors.Is(e.Err, queue.ErrFenced) && v.failures == 0:
		v.w.violate("I-5", "%s was fenced and goes on", v.p.name)
	case !calm || e.Err != nil || v.applying != 0 || v.loading || len(v.owed)+len(v.features.owedDelay) == 0 || v.stats().IsolatedConfirms > 0:
	case len(v.stats().UnexplainedWorkers) > 0: // a dead letter waits for its cause
	case len(v.owed) == 0:
		v.w.violate("early", "%s does not write the delays of the jobs %v", v.p.name, sortedKeys(v.features.owedDelay))
	default:
		v.w.violate("attempts", "%s has %d failed tries that it does not write", v.p.name, len(v.owed))
	}
}

func (v *batchView) applied(e delivery.Applied) {
	if e.Op != v.applying {
		return // a repeat
	}
	v.answered, v.applying, v.answeredAt = e.Op, 0, v.clock()
	if len(v.batch.Stores)+len(v.batch.Accepts) > 0 {
		v.retrying = e.Err != nil
	}
	if e.Err != nil {
		return
	}
	if len(v.batch.Stores)+len(v.batch.Accepts) > 0 {
		v.cursor = e.Result.Cursor
	}
	if !v.newest() {
		return
	}
	for i, s := range v.batch.Stores {
		if e.Result.Stores[i].Verdict == protocol.BodyMismatch {
			continue // the stored job is another submission's, whose own answer may still be missing
		}
		if f := v.w.ledger.byID[s.Job.MessageID]; f != nil && !f.settled && !f.untold {
			f.holder = v.controllerView
		}
	}
}

func (v *batchView) apply(a delivery.ApplyBatch) {
	if v.applying != 0 {
		v.w.violate("action", "%s has two batches in flight", v.p.name)
	}
	if a.Epoch != v.p.epoch {
		v.w.violate("I-5", "%s writes under epoch %d, it was given %d", v.p.name, a.Epoch, v.p.epoch)
	}
	if a.Batch.Empty() {
		v.w.violate("action", "%s writes an empty batch", v.p.name)
	}
	if len(a.Batch.Stores) > 0 && a.Batch.Cursor != v.cursor {
		v.w.violate("I-6", "%s appends after cursor %d, it was told %d", v.p.name, a.Batch.Cursor, v.cursor)
	}
	for _, attempt := range a.Batch.History {
		if attempt.Log.Data != nil && string(attempt.Log.Data) != attempt.MessageID {
			v.w.violate("action", "%s stores the log of %s with %v", v.p.name, attempt.Log.Data, attempt.JobRef)
		}
	}
	for _, ref := range a.Batch.Accepts {
		delete(v.accepts, ref)
		if !v.intake.accepted[ref] {
			v.w.violate("I-8", "%s writes that the producer has forgotten %v, which it never said", v.p.name, ref)
		}
	}
	v.applying, v.batch = a.Op, a.Batch
	v.features.checkParts(a.Batch)
	for _, r := range a.Batch.Attempts {
		delete(v.owed, r.JobRef)
	}
	for _, r := range a.Batch.DeadLetters {
		delete(v.owed, r.JobRef)
	}
	for _, r := range a.Batch.Confirms {
		delete(v.owed, r)
	}
}

func (v *batchView) expectAccept(ref queue.JobRef) { v.accepts[ref] = v.clock() }

func (v *batchView) expectAttempt(ref queue.JobRef) { v.owed[ref] = true }

func (v *batchView) excuseAttempt(ref queue.JobRef) { delete(v.owed, ref) }
