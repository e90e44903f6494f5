package postgres

import (
	"errors"

	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// view holds a transaction's fetched or cached entries, including its uncommitted changes. It
// implements ledger.View; a key that was not fetched gives errNotFetched.
type view struct {
	byID        map[string]*trackedEntry
	bySeq       map[int64]*trackedEntry // nil where nothing was fetched
	fetchedIDs  map[string]bool         // ids that were fetched by id, or are known to be absent
	fetchedSeqs map[int64]bool          // sequences that were fetched
	order       []*trackedEntry

	cached map[string]*trackedEntry // if set, ids missing from it are assumed to be new
}

// trackedEntry is the current value of an entry, and how the transaction has changed it.
type trackedEntry struct {
	before, after ledger.Entry // before is zero if the transaction inserts it
	body          body         // of a new entry
	dirty         bool
	removed       bool // after is its last value; a later entry of the view may have its id
	needsUpdate   bool // flows.accepted alone cannot record the change
}

func (h *trackedEntry) inserted() bool { return h.before.StoreSeq == 0 }

var errNotFetched = errors.New("postgres queue: an entry was asked for that was not fetched")

func newView() *view {
	return &view{byID: map[string]*trackedEntry{}, bySeq: map[int64]*trackedEntry{}, fetchedIDs: map[string]bool{}, fetchedSeqs: map[int64]bool{}}
}

// cachedView returns a view over cached entries, with capacity for size of them.
func cachedView(cached map[string]*trackedEntry, size int) *view {
	return &view{byID: make(map[string]*trackedEntry, size), order: make([]*trackedEntry, 0, size), cached: cached}
}

// addFetched adds a fetched entry. A job's row takes precedence over its tombstone.
func (v *view) addFetched(e ledger.Entry) {
	if known := v.bySeq[e.StoreSeq]; known == nil {
		v.add(&trackedEntry{before: e, after: e})
	} else if known.before.Settled() && !e.Settled() {
		known.before, known.after = e, e
	}
}

func (v *view) add(h *trackedEntry) {
	v.byID[h.after.MessageID] = h
	if v.bySeq != nil {
		v.bySeq[h.after.StoreSeq] = h
	}
	v.order = append(v.order, h)
}

// put applies a change.
func (v *view) put(change ledger.Change, b body) {
	h, before := v.byID[change.After.MessageID], change.Before
	if change.Forgets() {
		h.dirty, h.removed = true, true
		return
	}
	if h == nil || h.removed {
		before = asInserted(change.After)
		h = &trackedEntry{after: change.After, body: b}
		v.add(h)
	}
	before.Accepted = change.After.Accepted
	h.after, h.dirty, h.needsUpdate = change.After, true, h.needsUpdate || before != change.After
}

// asInserted returns e as statements.insertJobs writes it.
func asInserted(e ledger.Entry) ledger.Entry {
	return ledger.Entry{
		JobRef: e.JobRef, Digest: e.Digest, Status: ledger.Stored, PayloadBytes: e.PayloadBytes, StoredAt: e.StoredAt, Details: e.Details,
	}
}

// defaultTombstone returns the row that is inserted into ids together with a job. It needs no update
// if the job is accepted, and confirmed at its first attempt.
func defaultTombstone(e ledger.Entry) ledger.Entry {
	return ledger.Entry{
		JobRef: e.JobRef, Digest: e.Digest, Status: ledger.Confirmed, Accepted: true, StoredAt: e.StoredAt,
		Details: e.Details.Settled(ledger.Confirmed),
	}
}

// hasDefaultTombstone reports whether a settled entry matches its defaultTombstone.
func hasDefaultTombstone(e ledger.Entry) bool {
	return e.Status == ledger.Confirmed && e.Accepted && e.Attempts == 0 && e.Uncounted == 0
}

// unfetched returns those of the ids that were not fetched yet, and marks them as fetched.
func (v *view) unfetched(ids []string) (rest []string) {
	for _, id := range ids {
		if !v.fetchedIDs[id] {
			v.fetchedIDs[id] = true
			rest = append(rest, id)
		}
	}
	return rest
}

// ByID implements ledger.View.
func (v *view) ByID(id string) (ledger.Entry, bool, error) {
	if h := v.byID[id]; h != nil {
		return h.after, !h.removed, nil
	}
	if h := v.cached[id]; h != nil {
		v.add(&trackedEntry{before: h.after, after: h.after})
		return h.after, true, nil
	}
	if v.cached == nil && !v.fetchedIDs[id] {
		return ledger.Entry{}, false, errNotFetched
	}
	return ledger.Entry{}, false, nil
}

// BySequence implements ledger.View.
func (v *view) BySequence(seq int64) (ledger.Entry, bool, error) {
	if h := v.bySeq[seq]; h != nil {
		return h.after, !h.removed, nil
	}
	if !v.fetchedSeqs[seq] {
		return ledger.Entry{}, false, errNotFetched
	}
	return ledger.Entry{}, false, nil
}
