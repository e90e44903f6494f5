package backlog

import (
	"cmp"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Retries have low store sequences, so jobs that always fail or are always delayed could take all the
// workers' time. Each such retry therefore lets some untried jobs go first.
const (
	yieldPerRetry = 4
	maxYield      = 256
	// maxPostponed is how many retries the index may hold before delays yield no more. Under an outside
	// rate limit, the whole backlog would otherwise be tried, and would fill the memory for retries.
	maxPostponed = 10_000
)

// Next returns the job that should run next and leaves it in the backlog. Its payload is in memory.
func (b *Backlog[J]) Next() J {
	if b.index.Empty() {
		return b.nextPlain().owner()
	}
	id, next := b.nextTurn()
	if id != 0 {
		if next = b.resident[id]; next != nil && (!next.Loaded() || b.expired(next)) {
			next = nil
		}
	}
	return next.owner()
}

// nextTurn returns the job of the index whose turn it is, or else the next one outside the index.
func (b *Backlog[J]) nextTurn() (schedule.ID, *Entry[J]) {
	id, plainTurn := b.index.Next(b.plainRunnable() > 0, b.yield > 0)
	if plainTurn {
		if e := b.nextPlain(); e != nil && (id == 0 || b.goesBefore(e, b.index.Job(id))) {
			return 0, e
		}
	}
	return id, nil
}

func (b *Backlog[J]) goesBefore(plain *Entry[J], indexed schedule.Job) bool {
	if indexed.Postponed && plain.tried() {
		// Two retries go by due time, but the postponed one passes no older untried job.
		untried := b.firstUntried()
		return b.wall(plain.due) <= indexed.NotBefore || untried != nil && untried.Seq < indexed.Seq
	}
	return plain.Seq < cmp.Or(indexed.Place, indexed.Seq) || b.yield > 0 && indexed.Tried && !plain.tried()
}

func (b *Backlog[J]) nextPlain() *Entry[J] {
	next := b.firstUntried()
	if b.retries.Len() > 0 && (next == nil || b.yield == 0 && b.retries.Peek().Seq < next.Seq) {
		next = b.retries.Peek()
	}
	return next
}

// Competing reports whether jobs of different keys may be waiting for the same turn.
func (b *Backlog[J]) Competing() bool { return b.index.Runnable() > 0 }

// Yield hands the turn of the job that Next returned to another key; see schedule.Index.Yield.
func (b *Backlog[J]) Yield(j J, deserves func(protocol.KeyHash) bool) bool {
	return b.index.Yield(j.entry().Key, b.plainRunnable() > 0, deserves)
}

// Take removes a job that is about to start, and counts its turn.
func (b *Backlog[J]) Take(j J) {
	e := j.entry()
	if !e.tried() && b.yield > 0 {
		b.yield--
	}
	if b.index.Runnable() > 0 {
		b.index.Charge(e.Key, e.Guards.Task, e.Priority)
		b.recentTurns++
		b.turnsUnforeseen++
	} else {
		// Nothing competed. Only a start may begin a round: under a rate limit, Next also sees the
		// gaps between a stream of high jobs.
		b.index.StartRound()
	}
	b.remove(e)
	e.state |= taken
}

// RetryFailed lets untried jobs pass the retries, more of them for each second that the try took.
func (b *Backlog[J]) RetryFailed(took time.Duration) {
	b.yield = min(b.yield+yieldPerRetry*(1+int(took/time.Second)), maxYield)
}

// RetryPostponed is RetryFailed for a job that its handler has delayed again.
func (b *Backlog[J]) RetryPostponed(took time.Duration) {
	if b.index.Tried() < maxPostponed {
		b.RetryFailed(took)
	}
}

// RetrySucceeded restores store order.
func (b *Backlog[J]) RetrySucceeded() { b.yield = 0 }

// firstUntried returns the oldest ready job outside the retries, or nil.
func (b *Backlog[J]) firstUntried() *Entry[J] {
	next := b.fresh.front()
	if next != nil && !next.Loaded() {
		next = nil
	}
	if b.returned.Len() > 0 && (next == nil || b.returned.Peek().Seq < next.Seq) {
		return b.returned.Peek()
	}
	return next
}

// rank orders jobs ahead of their store sequence, lowest first: a sample, untried jobs, then by the
// number of failures.
func (e *Entry[J]) rank() int32 {
	if e.urgent {
		return -1
	}
	return e.failures
}

func bySeq[J any](a, b *Entry[J]) bool { return a.Seq < b.Seq }

func byRank[J any](a, b *Entry[J]) bool {
	return a.rank() < b.rank() || a.rank() == b.rank() && a.Seq < b.Seq
}

func byDue[J any](a, b *Entry[J]) bool { return a.due < b.due || a.due == b.due && a.Seq < b.Seq }
