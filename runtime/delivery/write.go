package delivery

import (
	"errors"
	"fmt"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// write sends the next batch if none is in flight and there is something to write. A host
// closes the intake before it stops, so accepts do not wait then.
func (c *Controller) write() {
	if c.writes.busy() {
		return
	}
	acceptsMayWait := c.intake.open && !c.members.due() && c.writes.onlyFewAccepts()
	if acceptsMayWait {
		c.writes.beginAcceptDelay(c.now)
		if c.writes.delaysAccepts() {
			return
		}
	}
	b := c.writes.next()
	if b.empty() && !c.members.due() {
		return
	}
	b.members = c.members.take(c.roster.ring, c.barrier.awaited)
	b.history = c.causes.unwritten
	b.verify = c.fetcher.needsWrite()
	c.regression.stamp(&b)
	c.ownership.writtenAt = c.now
	c.writes.send(b)
}

// applied passes the result of a batch to the parts that wait for it.
func (c *Controller) applied(now Now, ev Applied) {
	b, ok := c.writes.answered(ev.Op)
	if !ok {
		return
	}
	if ev.Err == nil {
		ev.Err = c.regression.checkWrite(b, ev.Result)
	}
	switch answers := len(ev.Result.Stores); {
	case ev.Err == nil && answers != len(b.stores):
		c.fail(StageStore, fmt.Errorf("%w: %d answers to %d stores", queue.ErrConflict, answers, len(b.stores)))
	case ev.Err == nil:
		c.ownership.confirm(c.ownership.writtenAt)
		c.written(now, b, ev.Result)
	case errors.Is(ev.Err, queue.ErrConflict) && b.handshake() && c.writes.repeating():
		// An earlier try of this batch may have been written, and an id that it found settled may have
		// left the deduplication window since. The cursor is then wrong, and only a load can tell. A
		// true conflict occurs again.
		c.reload(now)
	case queue.Terminal(ev.Err):
		c.fail(b.stage(), ev.Err)
	default:
		c.notWritten(now, b, ev.Err)
	}
}

func (c *Controller) written(now Now, b batch, result queue.Result) {
	if b.handshake() {
		c.cursor = max(c.cursor, result.Cursor)
	}
	for i, h := range b.stores {
		r := h.replacement
		c.stored(now, h, result.Stores[i], c.writes.firstCursor(b))
		c.settler.endReplacement(r)
	}
	for _, op := range b.settles {
		c.settler.written(now, op)
	}
	c.causes.unwritten = c.causes.unwritten[len(b.history):]
	c.writes.written(b, result)
	if b.members != nil {
		c.members.written()
	}
	if b.verify {
		c.fetcher.verified()
	}
	if reload := c.regression.written(b); reload && c.phase == PhaseRunning {
		c.reload(now)
	}
}

// notWritten handles an error that a retry may overcome.
func (c *Controller) notWritten(now Now, b batch, err error) {
	if b.verify {
		c.fetcher.unverified(now)
	}
	if b.members != nil {
		c.members.failed(now)
	}
	failure := c.writes.failed(now, b, err)
	for _, h := range failure.refused {
		c.settler.endReplacement(h.replacement)
		c.intake.refuseStore(h, err)
	}
	if failure.isolated != nil {
		c.bindings.releaseSettling(now, failure.isolated)
	}
	if failure.reload {
		c.reload(now)
	}
}

// stored adds a job to the backlog, whatever becomes of its endpoint. cursor is that of its first try.
func (c *Controller) stored(now Now, h *handshake, result queue.StoreResult, cursor int64) {
	body := h.job
	options := h.schedule
	c.intake.finishStore(now, h, result)
	if result.Verdict != protocol.StoredNew && result.Verdict != protocol.AlreadyStored {
		return
	}
	switch old := c.jobs.named(h.id); {
	case old == nil && result.Verdict == protocol.AlreadyStored && c.jobs.backlog.Holds(result.StoreSeq):
		return // a resubmission of a packed job
	case old == nil && result.StoreSeq <= cursor:
		return // a redriven dead letter, which its Redriven event will add
	case old == nil: // new, or stored by an earlier try of this batch whose answer was lost
	case old.Seq == result.StoreSeq:
		return // a resubmission of a live job, which must not be queued twice (G-153)
	case h.replacement != nil && old == h.replacement.waiting: // the job that this one replaces, which ends below
	default:
		// The store has forgotten the earlier job of this id, so its end is durable.
		c.settler.ended(now, old)
	}
	if h.replacement != nil {
		c.settler.replaced(now, h.replacement)
	}
	c.accepted++
	j := newJobOf(backlog.MetaOfStored(body, result), body)
	if options != nil {
		j.SetOptions(options)
		c.jobs.backlog.SetNotBefore(j, backlog.StartOf(options))
	}
	c.classifier.check(j)
	if !c.keepsPayload(j, options != nil || j.HasOptions()) {
		j.Unload()
	}
	c.jobs.add(j)
}

// minJobBytes is the least share of the memory budget that a waiting job takes, because a job is
// more than its payload. That limit does not apply to the first minReadyJobs.
const (
	minJobBytes  = 256
	minReadyJobs = 1024
	// minIndexedBytes is minJobBytes for a job with options, which has them in its headers too.
	minIndexedBytes = 1024
)

// keepsPayload reports whether a new job stays in memory: if there is room, or a worker waits for it.
// A job with options stays only if it could run soon.
func (c *Controller) keepsPayload(j *job, hasOptions bool) bool {
	room := int64(j.Size) <= c.fetcher.freeMemory()
	if hasOptions {
		return room && c.roster.len() > 0 && j.Due() < c.now+unloadAfter &&
			int64(c.jobs.backlog.Resident()) < max(c.cfg.MemoryBytes/minIndexedBytes, minReadyJobs)
	}
	waiting := c.jobs.backlog.Counts()
	room = room && int64(waiting.Ready) < max(c.cfg.MemoryBytes/minJobBytes, minReadyJobs)
	fitsInTurn := room && waiting.Cold == 0
	workerWaits := c.dispatcher.enabled && c.roster.free > waiting.Runnable
	return fitsInTurn || workerWaits && c.fetcher.mayOverdraw(j)
}
