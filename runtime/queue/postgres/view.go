package postgres

import (
	"errors"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// view is what a transaction has read or takes for granted, with what its operations changed so far laid over it. It implements
// ledger.View for the ids and sequences that were fetched; asking for another one is an error.
type view struct {
	byID        map[string]*trackedEntry
	bySeq       map[int64]*trackedEntry // nil where nothing was fetched
	fetchedIDs  map[string]bool         // ids that were fetched by id, or are known to be absent
	fetchedSeqs map[int64]bool          // sequences that were fetched
	order       []*trackedEntry

	cached map[string]*trackedEntry // not nil: what is not in it is taken for absent
}

// trackedEntry is one entry as it is now, and what became of it since it was read.
type trackedEntry struct {
	after       ledger.Entry
	body        body // of a new entry
	inserted    bool // there was none before
	wasSettled  bool // it was a tombstone before
	dirty       bool
	needsUpdate bool // in more than that it is accepted now
}

var errNotFetched = errors.New("postgres queue: an entry was asked for that was not fetched")

func newView() *view {
	return &view{byID: map[string]*trackedEntry{}, bySeq: map[int64]*trackedEntry{}, fetchedIDs: map[string]bool{}, fetchedSeqs: map[int64]bool{}}
}

// cachedView is one of what the last transaction left, for about size entries.
func cachedView(cached map[string]*trackedEntry, size int) *view {
	return &view{byID: make(map[string]*trackedEntry, size), order: make([]*trackedEntry, 0, size), cached: cached}
}

// addFetched notes a fetched entry. A job wins over the tombstone that it will leave.
func (v *view) addFetched(e ledger.Entry) {
	if known := v.bySeq[e.StoreSeq]; known == nil {
		v.add(&trackedEntry{after: e, wasSettled: e.Settled()})
	} else if known.wasSettled && !e.Settled() {
		known.after, known.wasSettled = e, false
	}
}

func (v *view) add(h *trackedEntry) {
	v.byID[h.after.MessageID] = h
	if v.bySeq != nil {
		v.bySeq[h.after.StoreSeq] = h
	}
	v.order = append(v.order, h)
}

// put lays a change over what was read.
func (v *view) put(change ledger.Change, b body) {
	h, before := v.byID[change.After.MessageID], change.Before
	if h == nil {
		before = asInserted(change.After)
		h = &trackedEntry{after: change.After, body: b, inserted: true}
		v.add(h)
	}
	before.Accepted = change.After.Accepted
	h.after, h.dirty, h.needsUpdate = change.After, true, h.needsUpdate || before != change.After
}

// asInserted is an entry as its insertion writes it.
func asInserted(e ledger.Entry) ledger.Entry {
	return ledger.Entry{
		JobRef: e.JobRef, Digest: e.Digest, Status: ledger.Stored, PayloadBytes: e.PayloadBytes, StoredAt: e.StoredAt, Details: e.Details,
	}
}

// defaultTombstone is what an entry leaves if nothing special happens to it; its row is written together with that of the job.
func defaultTombstone(e ledger.Entry) ledger.Entry {
	return ledger.Entry{
		JobRef: e.JobRef, Digest: e.Digest, Status: ledger.Confirmed, Accepted: true, StoredAt: e.StoredAt,
		Details: e.Details.Settled(ledger.Confirmed),
	}
}

// hasDefaultTombstone tells whether a settled entry has left just that.
func hasDefaultTombstone(e ledger.Entry) bool {
	return e.Status == ledger.Confirmed && e.Accepted && e.Attempts == 0 && e.Uncounted == 0
}

// missing are the ids of refs that their sequence did not lead to: only those need a look by id.
func (v *view) missing(refs []queue.JobRef) (ids []string) {
	for _, ref := range refs {
		if v.byID[ref.MessageID] == nil && !v.fetchedIDs[ref.MessageID] {
			v.fetchedIDs[ref.MessageID] = true
			ids = append(ids, ref.MessageID)
		}
	}
	return ids
}

// ByID implements ledger.View.
func (v *view) ByID(id string) (ledger.Entry, bool, error) {
	if h := v.byID[id]; h != nil {
		return h.after, true, nil
	}
	if h := v.cached[id]; h != nil {
		v.add(&trackedEntry{after: h.after, wasSettled: h.after.Settled()})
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
		return h.after, true, nil
	}
	if !v.fetchedSeqs[seq] {
		return ledger.Entry{}, false, errNotFetched
	}
	return ledger.Entry{}, false, nil
}
