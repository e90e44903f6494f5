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
		return b.describeIndexed(e.id)
	case e.Delayed():
		return Waiting{Seq: e.Seq, Wait: e.Wait, Due: e.due}
	case e.Seq <= b.heldUpTo && (e.location == inRing || e.Packed()):
		return Waiting{Seq: e.Seq, Wait: waits.Recovery}
	default:
		return Waiting{Seq: e.Seq, Wait: waits.Slot}
	}
}

func (b *Backlog[J]) describeIndexed(id schedule.ID) Waiting {
	j := b.index.Job(id)
	why := b.index.Wait(id)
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

// Scan visits jobs above a sequence that are Indexed or have no MessageID, in no particular order. It
// visits at least all up to the sequence that it returns. Those are n or more, unless there are no more.
// It skips the jobs that wants refuses, but counts them towards n.
func (b *Backlog[J]) Scan(after int64, n int, wants func(Meta) bool, visit func(Waiting)) (upTo int64) {
	upTo = math.MaxInt64
	ids := b.index.After(after, n)
	for _, id := range ids {
		if wants(metaOfIndexed(b.index.Job(id))) {
			visit(b.describeIndexed(id))
		}
	}
	if len(ids) == n {
		upTo = b.index.Job(ids[n-1]).Seq
	}
	for f, why := range map[*fifo[J]]waits.Reason{&b.held: waits.Recovery, &b.fresh: waits.Slot} {
		seen := 0
		for m := range f.packed.after(after) {
			if wants(m) {
				visit(Waiting{Seq: m.Seq, Wait: why})
			}
			if seen++; seen == n {
				upTo = min(upTo, m.Seq)
				break
			}
		}
	}
	for seq, e := range b.unnamed {
		if seq > after && wants(e.Meta) {
			visit(Waiting{Seq: seq, Wait: waits.Slot})
		}
	}
	return upTo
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
