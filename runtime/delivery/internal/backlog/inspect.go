package backlog

import (
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Waiting describes a job of the backlog.
type Waiting struct {
	Seq  int64
	Key  protocol.KeyHash
	Wait waits.Reason
	// Due is the end of a scheduled job's delay.
	Due time.Duration
}

// Describe describes a Queued job.
func (b *Backlog[J]) Describe(j J) Waiting {
	switch e := j.entry(); {
	case e.Indexed():
		return b.describeIndexed(e.id, b.index.Job(e.id), b.index.Wait(e.id))
	case e.Delayed():
		return Waiting{Seq: e.Seq, Wait: e.Wait, Due: e.due}
	case e.Seq <= b.heldUpTo && (e.location == inRing || e.Packed()):
		return Waiting{Seq: e.Seq, Wait: waits.Recovery}
	default:
		return Waiting{Seq: e.Seq, Wait: waits.Slot}
	}
}

func (b *Backlog[J]) describeIndexed(id schedule.ID, j schedule.Job, why waits.Reason) Waiting {
	if why == waits.Slot && !b.index.MayStart(id) {
		why = waits.Recovery
	}
	return Waiting{Seq: j.Seq, Key: j.Key, Wait: why, Due: time.Duration(j.NotBefore - b.started)}
}

// Waits counts the jobs by what they wait for, in O(1).
func (b *Backlog[J]) Waits() waits.Counts {
	n := b.index.Waits()
	for why, jobs := range b.delayedFor {
		n[why] += jobs
	}
	n[waits.Slot] += int64(b.plainRunnable())
	n[waits.Recovery] += int64(b.held.len())
	return n
}

// Horizon returns a sequence up to which Scan examines n jobs or more, but at most n in each sorted part
// of the backlog. It is math.MaxInt64 if no part has that many.
func (b *Backlog[J]) Horizon(after int64, n int) (upTo int64) {
	upTo = math.MaxInt64
	var seen int
	reaches := func(seq int64) bool {
		if seen++; seen == n {
			upTo = min(upTo, seq)
		}
		return seq >= upTo
	}
	for _, part := range b.index.Parts(after) {
		seen = 0
		for _, seq := range part {
			if reaches(seq) {
				break
			}
		}
	}
	for _, f := range []*fifo[J]{&b.held, &b.fresh} {
		seen = 0
		for m := range f.packed.after(after) {
			if reaches(m.Seq) {
				break
			}
		}
	}
	return upTo
}

// Scan visits the jobs that are Indexed or have no MessageID, if wants accepts them and their sequence is above
// after and at most *upTo. The order is unspecified, but a visit that lowers *upTo shortens the scan.
func (b *Backlog[J]) Scan(after int64, upTo *int64, wants func(Meta) bool, visit func(Waiting)) {
	waitOf := b.index.Waiter()
	for _, part := range b.index.Parts(after) {
		for id, seq := range part {
			if seq > *upTo {
				break
			}
			if j := b.index.Job(id); wants(metaOfIndexed(j)) {
				visit(b.describeIndexed(id, j, waitOf(id)))
			}
		}
	}
	for f, why := range map[*fifo[J]]waits.Reason{&b.held: waits.Recovery, &b.fresh: waits.Slot} {
		for m := range f.packed.after(after) {
			if m.Seq > *upTo {
				break
			}
			if wants(m) {
				visit(Waiting{Seq: m.Seq, Wait: why})
			}
		}
	}
	for seq, e := range b.unnamed {
		if seq > after && seq <= *upTo && wants(e.Meta) {
			visit(Waiting{Seq: seq, Wait: waits.Slot})
		}
	}
}

// KeyCounts returns the totals of the jobs in the index.
func (b *Backlog[J]) KeyCounts() schedule.Counts { return b.index.Counts() }

// BusiestKeys is schedule.Index.BusiestKeys.
func (b *Backlog[J]) BusiestKeys(limit int) []schedule.KeyStats { return b.index.BusiestKeys(limit) }

// WantedBy counts the jobs that could start by the horizon, which is WakeAhead from now.
func (b *Backlog[J]) WantedBy(horizon time.Duration) int {
	return b.index.Counts().Wanted + b.plainRunnable() + b.held.len() + b.delayedBy(0, horizon)
}

// delayedBy counts the jobs due by the horizon in the part of the heap below position i.
func (b *Backlog[J]) delayedBy(i int, horizon time.Duration) int {
	if i >= b.delayed.Len() || b.delayed.Items()[i].due > horizon {
		return 0
	}
	return 1 + b.delayedBy(2*i+1, horizon) + b.delayedBy(2*i+2, horizon)
}

// LongestOverdue returns for how long the first of the jobs that Oldest leaves out has been due.
func (b *Backlog[J]) LongestOverdue(now time.Duration) time.Duration {
	if _, notBefore := b.index.Oldest(); notBefore != 0 {
		return max(0, time.Duration(b.wall(now)-notBefore))
	}
	return 0
}
