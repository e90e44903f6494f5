package backlog

import (
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Waiting describes a job of the backlog.
type Waiting struct {
	Seq    int64
	Key    protocol.KeyHash
	Status schedule.Status
	// Held is set for a job that would be runnable without Hold.
	Held bool
	// Due is the end of a scheduled job's delay.
	Due time.Duration
}

// Describe describes a Queued job.
func (b *Backlog[J]) Describe(j J) Waiting {
	switch e := j.entry(); {
	case e.Indexed():
		return b.describeIndexed(e.id)
	case e.Delayed():
		return Waiting{Seq: e.Seq, Status: schedule.Scheduled, Due: e.due}
	default:
		return Waiting{Seq: e.Seq, Held: e.Seq <= b.heldUpTo && (e.location == inRing || e.Packed())}
	}
}

func (b *Backlog[J]) describeIndexed(id schedule.ID) Waiting {
	j, status := b.index.Job(id), b.index.Status(id)
	return Waiting{
		Seq: j.Seq, Key: j.Key, Status: status, Held: status == schedule.Runnable && !b.index.MayStart(id),
		Due: time.Duration(j.NotBefore - b.started),
	}
}

// Scan visits jobs above a sequence that are Indexed or have no MessageID, in no particular order. It
// visits at least all up to the sequence that it returns. Those are n or more, unless there are no more.
func (b *Backlog[J]) Scan(after int64, n int, visit func(Waiting)) (upTo int64) {
	upTo = math.MaxInt64
	ids := b.index.After(after, n)
	for _, id := range ids {
		visit(b.describeIndexed(id))
	}
	if len(ids) == n {
		upTo = b.index.Job(ids[n-1]).Seq
	}
	for _, f := range []*fifo[J]{&b.held, &b.fresh} {
		seen := 0
		for seq := range f.packed.after(after) {
			visit(Waiting{Seq: seq, Held: f == &b.held})
			if seen++; seen == n {
				upTo = min(upTo, seq)
				break
			}
		}
	}
	for seq := range b.unnamed {
		if seq > after {
			visit(Waiting{Seq: seq})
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
