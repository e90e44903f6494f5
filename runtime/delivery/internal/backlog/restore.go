package backlog

import (
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/queue"
)

// RestorePacked takes over the jobs of a load that are not in memory. It must be the first call on
// a new backlog, and the caller must not use p afterwards.
func (b *Backlog[J]) RestorePacked(p *Packed) {
	b.fresh.packed = *p
	b.plain = p.totals
	b.newest = p.upTo(math.MaxInt64)
}

// Restore adds a job of a load that is still in memory from before the load. Calls must be in store
// order and precede Add. A job that was delayed in an earlier backlog keeps its due time. Restore
// drops the payload of a job that follows one without a payload.
func (b *Backlog[J]) Restore(j J) {
	switch e := j.entry(); {
	case e.belongsInIndex():
		e.timed = e.timed || e.Delayed() // the load may have given it a task
		b.enterIndex(b.enter(j))
		return
	case e.Delayed():
		b.Delay(j, e.Wait, e.due)
		return
	}
	e := b.enter(j)
	if b.fresh.cold > 0 {
		e.Unload()
	}
	b.fresh.push(e)
	b.newest = max(b.newest, e.Seq)
}

// Hold sets the restored jobs aside until Unhold, apart from plain ones in a back-off. Held jobs can
// be found and removed, but are neither offered nor prefetched, and do not expire. Jobs that enter
// later pass them, as far as the limits of keys allow.
func (b *Backlog[J]) Hold() {
	b.index.Hold()
	b.held = b.fresh
	b.fresh = fifo[J]{}
	b.heldUpTo = b.newest
}

// Unhold makes the held jobs runnable, ahead of those that were added since.
func (b *Backlog[J]) Unhold() {
	held, since := b.held, b.fresh
	b.held = fifo[J]{}
	b.heldUpTo = 0
	b.index.Unhold()
	if held.len() == 0 {
		return
	}
	b.fresh = held
	for since.ring.Len() > 0 {
		switch e := since.ring.Pop(); {
		case e == nil: // the gap that a removed job left
		case b.fresh.unloaded() > 0:
			b.insert(e)
		default:
			b.fresh.push(e)
		}
	}
	b.fresh.packed.join(since.packed)
}

// IndexedRows gathers the jobs of a load that have options or are not due yet.
type IndexedRows struct {
	index *schedule.Index
	now   int64
}

// NewIndexedRows returns an empty list for a load that begins at the wall time now.
func NewIndexedRows(limits schedule.Limits, now time.Time) *IndexedRows {
	return &IndexedRows{index: schedule.New(limits), now: now.UnixNano()}
}

// Add takes a job and returns true, unless the job belongs into a Packed.
func (r *IndexedRows) Add(m Meta, messageID string, notBefore time.Time) bool {
	at := UnixNano(notBefore)
	if !needsIndex(&m, at, r.now) {
		return false
	}
	j := m.indexJob(messageID)
	j.NotBefore = at
	r.index.Add(j, r.now)
	return true
}

// Take removes the job of a ref and returns it, if it is here.
func (r *IndexedRows) Take(ref queue.JobRef) (m Meta, notBefore time.Time, ok bool) {
	id := r.index.Find(ref.StoreSeq)
	if id == 0 || r.index.Job(id).IDHash != hashID(ref.MessageID) {
		return m, notBefore, false
	}
	j := r.index.Job(id)
	r.index.Remove(id)
	r.index.Vacate(j.Key)
	r.index.VacateName(j.Guards.Name)
	if j.NotBefore != 0 {
		notBefore = time.Unix(0, j.NotBefore)
	}
	return metaOfIndexed(j), notBefore, true
}

// RestoreIndexed is RestorePacked for the other jobs of the load.
func (b *Backlog[J]) RestoreIndexed(r *IndexedRows) {
	b.index = r.index
	b.index.SetLimits(b.limits)
}
