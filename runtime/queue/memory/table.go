package memory

import (
	"hash/maphash"
	"iter"
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// table holds the entries by id and by sequence, and their number by status. An entry is a tombstone while its
// deduplication window runs, and a record at any other time.
type table struct {
	ids         index
	pages       pages
	tombstones  tombstoneLog
	outcomes    outcomes
	histories   histories
	checkpoints blobs
	spare       []*record
	seed        maphash.Seed
	hashMask    uint32 // all ones, except in tests that force collisions
	stored      int
	dead        int
	prefetched  int // never read; it keeps the compiler from dropping the loads of prefetch
}

func newTable() *table {
	return &table{pages: newPages(), outcomes: newOutcomes(), seed: maphash.MakeSeed(), hashMask: math.MaxUint32}
}

// ByID implements ledger.View.
func (t *table) ByID(id string) (ledger.Entry, bool, error) {
	at := t.findID(id)
	if at == 0 {
		return ledger.Entry{}, false, nil
	}
	return t.entry(t.pages.at(at))
}

var _ ledger.Direct = (*table)(nil)

// Entry implements ledger.Direct. Recent jobs share few pages, while their ids are spread over an
// index that is too large for the processor's caches.
func (t *table) Entry(ref queue.JobRef) *ledger.Entry {
	p, i := t.pages.find(ref.StoreSeq)
	if r := p.record(i); r != nil && r.MessageID == ref.MessageID {
		return &r.Entry
	}
	return nil
}

// BySequence implements ledger.View.
func (t *table) BySequence(seq int64) (ledger.Entry, bool, error) { return t.entry(t.pages.find(seq)) }

func (t *table) entry(p *page, i int) (ledger.Entry, bool, error) {
	if r := p.record(i); r != nil {
		return r.Entry, true, nil
	}
	if p == nil || p.tombs[i] == 0 {
		return ledger.Entry{}, false, nil
	}
	return t.outcomes.complete(t.tombstones.at(p.tombs[i]).entry(p.seq(i))), true, nil
}

// findID returns the handle of an id, or 0.
func (t *table) findID(id string) handle {
	return t.ids.find(t.hash(maphash.String(t.seed, id)), func(at handle) bool {
		p, i := t.pages.at(at)
		if r := p.record(i); r != nil {
			return r.MessageID == id
		}
		return string(t.tombstones.at(p.tombs[i]).id) == id
	})
}

func (t *table) hash(sum uint64) uint32 { return uint32(sum>>32) & t.hashMask }

// put writes one planned change; job is read only for a new entry.
func (t *table) put(c *ledger.Change, job *protocol.Job) {
	e := &c.After
	stored, dead := c.Growth()
	t.stored += int(stored)
	t.dead += int(dead)
	t.putOutcome(c)
	if c.Forgets() {
		t.forget(&c.Before)
		return
	}
	if c.Before.Aging() && e.Aging() { // only the outcome has changed
		return
	}
	var at handle
	if c.New() {
		at = t.pages.add(e.StoreSeq)
		t.ids.add(t.hash(maphash.String(t.seed, e.MessageID)), at)
	} else {
		at = t.pages.handleOf(e.StoreSeq)
	}
	if e.Settled() {
		t.checkpoints.set(e.StoreSeq, nil)
	}
	p, i := t.pages.at(at)
	r := p.record(i)
	if e.Aging() {
		if r != nil {
			t.release(p.takeRecord(i))
		}
		p.tombs[i] = t.tombstones.add(e, at)
		return
	}
	if c.Before.Aging() { // the job is forgotten
		t.tombstones.orphan(p.tombs[i])
		p.tombs[i] = 0
	}
	if r == nil {
		r = t.newRecord()
		p.setRecord(i, r)
	}
	if c.New() {
		r.setJob(job)
	}
	r.Entry = *e
	if e.Settled() {
		r.clearJob()
	}
}

// putOutcome moves a log or an input to the histories, which have a bound.
func (t *table) putOutcome(c *ledger.Change) {
	if o := c.After.Outcome; o != nil && o.Last.Bytes() > 0 {
		t.histories.add(queue.JobAttempt{JobRef: c.After.JobRef, Attempt: o.Last})
		c.After.Outcome = o.WithoutAttempt()
	}
	if c.EndsHistory() {
		t.histories.remove(c.After.StoreSeq)
	}
	t.outcomes.put(c)
}

// forget removes an entry in any state.
func (t *table) forget(e *ledger.Entry) {
	at := t.pages.handleOf(e.StoreSeq)
	p, i := t.pages.at(at)
	if p.record(i) != nil {
		t.release(p.takeRecord(i))
	} else {
		t.tombstones.orphan(p.tombs[i])
	}
	t.checkpoints.set(e.StoreSeq, nil)
	t.remove(maphash.String(t.seed, e.MessageID), at)
}

// remove frees the id, the history and the slot of an entry.
func (t *table) remove(idSum uint64, at handle) {
	t.ids.remove(t.hash(idSum), at)
	p, i := t.pages.at(at)
	t.histories.remove(p.seq(i))
	t.pages.remove(at)
}

// unsettled returns the record of an unsettled job, or nil.
func (t *table) unsettled(seq int64) *record {
	p, i := t.pages.find(seq)
	if r := p.record(i); r != nil && !r.Settled() {
		return r
	}
	return nil
}

// records yields the records, but no tombstones, with a sequence above after, ascending.
func (t *table) records(after int64) iter.Seq[*record] { return t.pages.records(after) }

// entries yields the records and tombstones with a sequence above after, ascending.
func (t *table) entries(after int64) iter.Seq[ledger.Entry] {
	return func(yield func(ledger.Entry) bool) {
		for p := range t.pages.from(after) {
			for i := range perFrame {
				if e, ok, _ := t.entry(p, i); ok && e.StoreSeq > after && !yield(e) {
					return
				}
			}
		}
	}
}

// expireTombstones deletes up to limit expired tombstones, oldest first, and returns how many.
func (t *table) expireTombstones(now time.Time, window time.Duration, limit int) int {
	removed := 0
	for removed < limit {
		oldest, ok := t.tombstones.first()
		if !ok || !oldest.expired(now, window) {
			break
		}
		if oldest.job != 0 {
			t.expire(oldest)
			removed++
		}
		t.tombstones.removeFirst()
	}
	return removed
}

func (t *table) expire(tomb tombstone) {
	p, i := t.pages.at(tomb.job)
	if _, hasOutcome := t.outcomes.bySeq[p.seq(i)]; !hasOutcome { // which spares decoding the entry
		t.remove(maphash.Bytes(t.seed, tomb.id), tomb.job)
		return
	}
	e, _, _ := t.entry(p, i)
	t.put(new(ledger.Expire(e)), nil)
}
