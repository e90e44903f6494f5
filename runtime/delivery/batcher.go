package delivery

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/queue"
)

// writeBatcher gathers the Controller's writes into batches. One batch is in flight, and the next
// one gathers meanwhile.
//
// Handshake operations (Store, Accept) have a budget of tries; when it is spent, the Controller
// reloads. Settlements (attempts, dead letters, confirms) have none: they wait, so that a failing
// write never takes a healthy pool down (G-X10). Both share a batch as long as nothing fails.
type writeBatcher struct {
	*env

	op   OpID // in flight, 0 if none
	sent batch
	size sizeLimit

	stores  container.Deque[*handshake]
	accepts container.Deque[queue.JobRef]
	settles container.Deque[settleOp]

	acceptTimer *timer // ends the wait of accepts for other operations
	acceptsWait bool   // the queued accepts have begun that wait

	// again is what remains of the handshake batch that failed. It may have been written after all, so
	// it is repeated in order, and no other store joins it.
	again        *batch
	tries        int
	handshakeErr error
	retryAt      *timer
	full         error // why the queue has no room for new jobs; nil once it takes one
	fullAt       Now   // when it last refused one

	unwrittenBytes, historyBytes int // see unwritten
	// checkpointsFull refuses new checkpoints until the settlements that a refused one held up are
	// written. Otherwise a steady flow of them could fail every batch.
	checkpointsFull bool

	settlement    settlementState
	handshakeTurn bool // a handshake went last while the two kinds are written apart
	storeTurn     bool // a store went last while stores and accepts alternate
}

// acceptDelay is how long accepts wait for a batch that other operations need anyway. A crash in
// that time leaves their ids remembered for longer, and loses nothing.
const acceptDelay = 10 * time.Millisecond

func newWriteBatcher(e *env) *writeBatcher {
	return &writeBatcher{
		env: e, retryAt: newDeadline(), acceptTimer: newDeadline(),
		settlement: settlementState{retryAt: newDeadline(), loneAt: newDeadline()},
	}
}

func (w *writeBatcher) queueStore(h *handshake)      { w.stores.Push(h) }
func (w *writeBatcher) queueAccept(ref queue.JobRef) { w.accepts.Push(ref) }

// queueEnd queues the end of a settling job.
func (w *writeBatcher) queueEnd(j *job) { w.settles.Push(settleOp{job: j, end: true}) }

// queueCounters queues a write of the job's counters, unless one is queued.
func (w *writeBatcher) queueCounters(j *job) {
	j.recounted = true
	w.queueParts(j)
}

// queueParts is queueCounters for the job's unwritten parts.
func (w *writeBatcher) queueParts(j *job) {
	if !j.dirty {
		j.dirty = true
		w.settles.Push(settleOp{job: j})
	}
}

func (w *writeBatcher) busy() bool { return w.op != 0 }

// repeating reports whether a handshake batch has failed and not been written since.
func (w *writeBatcher) repeating() bool { return w.again != nil }

// err returns the latest error of the writes that are failing, or nil. A full queue is not one.
func (w *writeBatcher) err() error { return cmp.Or(w.handshakeErr, w.settlement.err) }

// onlyFewAccepts reports whether the next batch would hold nothing but a few accepts. Nobody waits
// for an accept, but its commit would hold up the next store.
func (w *writeBatcher) onlyFewAccepts() bool {
	accepts := w.accepts.Len()
	fewAccepts := accepts > 0 && 2*accepts <= w.cfg.MaxBatch
	othersWait := w.stores.Len()+w.settles.Len() > 0
	retrying := w.repeating() || !w.settlement.healthy()
	return fewAccepts && !othersWait && !retrying
}

// beginAcceptDelay starts the wait of the queued accepts, unless it has begun.
func (w *writeBatcher) beginAcceptDelay(now Now) {
	if !w.acceptsWait {
		w.acceptsWait = true
		w.timers.set(w.acceptTimer, now+acceptDelay)
	}
}

// delaysAccepts reports whether that wait is still under way.
func (w *writeBatcher) delaysAccepts() bool { return w.acceptTimer.armed() }

// send asks the host to write a batch.
func (w *writeBatcher) send(b batch) {
	b.cursor = w.cursor
	w.op = w.nextOp()
	w.sent = b
	w.size.started(w.now, b.size())
	write := b.write()
	write.Callbacks = w.keepsCallbacks() && slices.ContainsFunc(b.settles, settleOp.isEnd)
	if len(write.DeadLetters) > 0 {
		write.FailureTasks = w.failureTasks
		b.noteFailureTasks(w.failureTasks)
	}
	w.emit(ApplyBatch{Op: w.op, Epoch: w.epoch, Batch: write})
}

// answered returns the batch that a result belongs to, or false if that is not in flight.
func (w *writeBatcher) answered(op OpID) (batch, bool) {
	inFlight := w.finishOp(&w.op, op)
	if !inFlight {
		return batch{}, false
	}
	b := w.sent
	w.sent = batch{}
	return b, true
}

// firstCursor returns the cursor at the first try of b's stores. The jobs above it are theirs.
func (w *writeBatcher) firstCursor(b batch) int64 {
	if w.repeating() {
		return w.again.cursor
	}
	return b.cursor
}

// written notes that a batch is durable.
func (w *writeBatcher) written(b batch, result queue.Result) {
	w.size.finished(w.now, nil)
	if b.handshake() {
		w.again = w.again.after(b)
		w.tries = 0
		w.handshakeErr = nil
	}
	w.noteRoom(result.Stores)
	if len(b.settles) > 0 {
		w.checkpointsFull = false
		w.settlementsWritten(b)
	}
}

// writeFailure says what the Controller has to do about a batch that failed.
type writeFailure struct {
	refused  []*handshake // the queue has no room for these jobs, and they are not retried
	isolated *job         // the end of this job is retried alone, so its worker can be released
	reload   bool         // the handshake has spent its tries
}

// failed schedules the retry of a batch. A mixed batch is split first, so that neither kind of
// operation suffers for the other.
func (w *writeBatcher) failed(now Now, b batch, err error) writeFailure {
	w.size.finished(now, err)
	for _, op := range b.settles {
		op.job.returnCancelAudit()
	}
	full := errors.Is(err, queue.ErrFull)
	if full && len(b.stores) == 0 {
		refused := w.refuseCheckpoints(b)
		if refused && !b.probe && !b.lone { // the rest may fit, so it follows at once
			w.putBack(b.settles)
			w.accepts.Prepend(b.accepts)
			return writeFailure{}
		}
	}
	switch {
	case b.empty():
		return writeFailure{}
	case !b.handshake():
		return writeFailure{isolated: w.settlementsFailed(now, b, err)}
	case full && len(b.stores) > 0 && !w.repeating():
		w.noteFull(now, b, err)
		return writeFailure{refused: b.stores}
	}
	w.tries++
	w.handshakeErr = err
	if !w.repeating() {
		w.again = &batch{cursor: b.cursor, stores: b.stores, accepts: b.accepts}
	}
	switch {
	case len(b.settles) > 0: // the split is not a retry: it follows at once
		w.putBack(b.settles)
		w.settlement.suspect(now)
	case w.tries >= w.cfg.QueueAttempts:
		return writeFailure{reload: true}
	default:
		w.timers.set(w.retryAt, now+w.cfg.QueueBackoff)
	}
	return writeFailure{}
}

// retryNow ends the waits that an outage has caused. Isolated settlements keep their own pace,
// because they did not fail for the outage.
func (w *writeBatcher) retryNow(now Now) {
	w.timers.expedite(w.retryAt, now)
	w.timers.expedite(w.settlement.retryAt, now)
}

// endSession drops the stores, which their endpoints submit again in the next session. Accepts and
// settlements stay queued, and a search for a failing settlement is given up.
func (w *writeBatcher) endSession() {
	w.stores.Reset(0)
	if w.again != nil {
		w.accepts.Prepend(w.again.accepts)
	}
	for _, segment := range w.settlement.segments {
		w.putBack(segment)
	}
	w.again = nil
	w.tries = 0
	w.settlement.segments = nil
	w.checkpointsFull = false
	w.timers.stop(w.retryAt)
}

// filterSettlements drops the queued and isolated settlements for which keep returns false.
func (w *writeBatcher) filterSettlements(keep func(settleOp) bool) {
	for _, ops := range []*container.Deque[settleOp]{&w.settles, &w.settlement.lone} {
		for range ops.Len() {
			op := ops.Pop()
			if keep(op) {
				ops.Push(op)
			} else {
				w.discard(op.job)
			}
		}
	}
	w.settlement.isolated = w.settlement.lone.Len()
}

// putBack returns settlements to the head of their queue.
func (w *writeBatcher) putBack(ops []settleOp) {
	for _, op := range ops {
		op.renew()
	}
	w.settles.Prepend(ops)
}
