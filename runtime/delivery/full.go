package delivery

import (
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// noteFull handles a batch that the queue has no room for (B-239). Nothing of it was or will be
// written, so no repeat or reload is needed. Its stores are dropped; the rest is queued again, and
// is written apart from stores until the queue has room.
func (w *writeBatcher) noteFull(now Now, b batch, err error) {
	w.full, w.fullAt = err, now
	w.putBack(b.settles)
	w.accepts.Prepend(b.accepts)
}

// noteRoom ends the full state if the queue stored a new job. A repeat of a known job proves nothing.
func (w *writeBatcher) noteRoom(results []queue.StoreResult) {
	isNew := func(r queue.StoreResult) bool { return r.Verdict == protocol.StoredNew }
	if w.full != nil && slices.ContainsFunc(results, isNew) {
		w.clearFull()
	}
}

func (w *writeBatcher) clearFull() { w.full = nil }

// gatherApart is gather for a full queue. Stores alternate with the other operations, so that a job
// without room holds up nothing else.
func (w *writeBatcher) gatherApart() batch {
	for range 2 {
		var b batch
		if w.turn = !w.turn; w.turn {
			w.takeStores(&b, w.limit().rows)
		} else {
			w.takeAccepts(&b, (w.limit().rows+1)/2)
			b.settles = w.takeSettles(w.limit().rows - len(b.accepts))
		}
		if !b.empty() {
			return b
		}
	}
	return batch{}
}
