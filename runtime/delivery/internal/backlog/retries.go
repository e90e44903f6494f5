package backlog

import "github.com/workpulling/workpulling/runtime/waits"

// A job in back-off takes more memory than an untried one, even when it is packed. The methods in
// this file bound that growth.

// PackRetry packs a job that has come back, with its due time, and reports whether it could. j is
// then of no further use. When the job is unpacked it is Reloaded, and PackedRetry is true.
func (b *Backlog[J]) PackRetry(j J) bool {
	e := j.entry()
	if !e.Queued() || e.Fetching() || e.location == inRing || e == b.sample {
		return false
	}
	b.remove(e)
	e.Reloaded = true
	e.timed = true
	e.due = max(e.due, b.now)
	e.failures = 1
	packed := b.indexJob(e)
	if e.Wait != waits.Delay { // only its time releases a packed job
		packed.Wait = waits.Backoff
	}
	b.index.Add(packed, b.wall(b.now))
	b.Vacate(j)
	return true
}

// PackedRetry reports whether the job was unpacked after PackRetry.
func (e *Entry[J]) PackedRetry() bool { return e.state&packedRetry != 0 }

// IndexedRetries counts the jobs of the index that have failed, are Postponed or were packed by PackRetry.
func (b *Backlog[J]) IndexedRetries() int { return b.index.Tried() }

// PauseCold stops or resumes prefetching and sampling the cold jobs without options. The others are
// in the index already, so a back-off does not make them larger.
func (b *Backlog[J]) PauseCold(stopped bool) { b.coldStopped = stopped }

// ColdPaused returns what PauseCold was given last.
func (b *Backlog[J]) ColdPaused() bool { return b.coldStopped }
