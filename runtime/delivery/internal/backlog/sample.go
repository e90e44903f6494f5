package backlog

import (
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// The methods in this file pick jobs out of order, for a circuit breaker that has to tell a broken
// app from a run of bad jobs.

// RankedTurn reports whether a job with a key or a priority has the turn.
func (b *Backlog[J]) RankedTurn() bool {
	if b.index.Runnable() == 0 {
		return false
	}
	id, _ := b.nextTurn()
	return id != 0 && b.index.Ranked(id)
}

// SkipToRanked gives up the turns of the other jobs until RankedTurn is true, and reports whether it is.
func (b *Backlog[J]) SkipToRanked() bool {
	for turns := 0; b.index.Runnable() > 0 && turns < schedule.Round; turns++ {
		if b.RankedTurn() {
			return true
		}
		b.index.Charge(0, 0, protocol.PriorityNormal)
	}
	return false
}

// HasUntried reports whether a runnable job may be untried. Its payload need not be in memory.
func (b *Backlog[J]) HasUntried() bool { return b.Counts().Runnable > b.retries.Len() }

// FirstUntried returns the store sequence of the oldest untried job that is ready. If none is
// ready, it returns that of the oldest packed job, or 0.
func (b *Backlog[J]) FirstUntried() (seq int64, ready bool) {
	if e := b.firstUntried(); e != nil {
		return e.Seq, true
	}
	if seq = b.fresh.packed.first(); seq != 0 {
		return seq, false
	}
	if id := b.index.FirstUntried(); id != 0 {
		e := b.resident[id]
		return b.index.Job(id).Seq, e != nil && e.Loaded()
	}
	return 0, false
}

// Sample returns the newest untried job at or before seq that has neither a key nor a priority. If its
// payload is not in memory, it is read before any other. The same job is returned until it leaves or
// ForgetSample is called.
func (b *Backlog[J]) Sample(seq int64) J {
	e := b.sample
	if e != nil && !e.Indexed() {
		return e.job
	}
	if e == nil || !b.index.MayStart(e.id) {
		e = b.untriedUpTo(seq)
	}
	return b.setSample(e)
}

// ReadFirst makes a runnable job the sample, so that its payload is read before any other.
func (b *Backlog[J]) ReadFirst(j J) {
	if e := j.entry(); e.location != inReading {
		b.setSample(e)
	}
}

func (b *Backlog[J]) setSample(e *Entry[J]) J {
	switch {
	case e == nil: // there is no sample to prepare
	case b.expired(e):
		e = nil
	case e.Indexed():
		e = b.wantIndexed(e.id)
	case !e.Loaded():
		b.unlink(e)
		if e.Body.MessageID == "" {
			b.unnamed[e.Seq] = e
		}
		e.urgent = true
		b.push(inWanted, e)
	}
	b.sample = e
	return e.owner()
}

// ForgetSample lets the next call of Sample choose again.
func (b *Backlog[J]) ForgetSample() { b.sample = nil }

func (b *Backlog[J]) untriedUpTo(seq int64) *Entry[J] {
	best := b.fresh.upTo(seq)
	if packed := b.fresh.packed.upTo(seq); packed > 0 && !b.coldStopped && (best == nil || packed > best.Seq) {
		best = b.peekPacked(packed)
	}
	for _, entries := range [][]*Entry[J]{b.returned.Items(), b.wanted.Items()} {
		for _, e := range entries {
			plainUntried := !e.tried() && !e.Indexed()
			closer := e.Seq <= seq && (best == nil || e.Seq > best.Seq)
			if plainUntried && closer {
				best = e
			}
		}
	}
	if id := b.index.UntriedUpTo(seq); id != 0 && (best == nil || b.index.Job(id).Seq > best.Seq) {
		best = b.peekIndexed(id)
	}
	return best
}

// NextRetry returns a ready retry with the fewest failures. Those in the index wait for their turn.
func (b *Backlog[J]) NextRetry() (none J) {
	if b.retries.Len() > 0 {
		return b.retries.Peek().job
	}
	if j := b.Next(); j != none && j.entry().tried() {
		return j
	}
	return none
}

// MayPass reports whether a job is due and could start out of turn, even if its key is failing.
// Call it only without a Hold.
func (b *Backlog[J]) MayPass(j J) bool {
	e := j.entry()
	if e.Indexed() {
		return !b.expired(e) && b.index.MayPass(e.id)
	}
	return e.Queued() && !e.Delayed()
}
