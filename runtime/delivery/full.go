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
	w.full = err
	w.fullAt = now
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
