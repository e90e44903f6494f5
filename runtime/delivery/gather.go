package delivery

import "github.com/workpulling/workpulling/runtime/queue"

// maxBatchBytes bounds the payloads and headers of one batch; one store always fits.
const maxBatchBytes = 16 << 20

// maxSettleBytes likewise bounds the results, checkpoints and history of one batch.
const maxSettleBytes = 8 << 20

// limit returns the largest size of the next batch.
func (w *writeBatcher) limit() operationSize {
	return w.size.within(operationSize{rows: w.cfg.MaxBatch, bytes: maxBatchBytes})
}

// next takes the operations for the next batch, which may be empty. The caller must send it.
func (w *writeBatcher) next() batch {
	b := w.choose()
	if b.empty() && w.settlementsGone() {
		w.forgetFailures()
		b = w.choose()
	}
	return b
}

func (w *writeBatcher) choose() batch {
	switch {
	case w.repeating() && w.retryAt.armed(): // settlements go while the handshake waits
		w.handshakeTurn = false
		return w.nextSettlements()
	case w.repeating():
		return w.again.head(w.limit())
	case !w.settlement.healthy():
		return w.gatherWhileSettlementsFail()
	case w.full != nil:
		return w.gatherWhileFull()
	}
	return w.gather()
}

// gather takes operations of all kinds. Handshake operations go first, but leave a quarter of the
// batch to settlements that wait (B-230).
func (w *writeBatcher) gather() batch {
	limit := w.limit().rows
	room := limit - min(w.settles.Len(), max(1, limit/4))
	if limit == 1 && w.settles.Len() > 0 { // a batch of one has no quarters, so the kinds alternate
		w.handshakeTurn = !w.handshakeTurn
		if w.handshakeTurn {
			room = 1
		}
	}
	b := w.takeHandshake(room)
	b.settles = w.takeSettles(limit - len(b.stores) - len(b.accepts))
	if room == 0 && b.empty() { // the settlements whose turn it was have all become unnecessary
		return w.takeHandshake(limit)
	}
	return b
}

// gatherWhileSettlementsFail alternates between handshake operations and settlements.
func (w *writeBatcher) gatherWhileSettlementsFail() batch {
	settlementsGoFirst := w.handshakeTurn && w.settlement.due()
	if !settlementsGoFirst {
		b := w.takeHandshake(w.limit().rows)
		if !b.empty() {
			w.handshakeTurn = true
			return b
		}
	}
	w.handshakeTurn = false
	b := w.nextSettlements()
	if b.empty() { // the settlements whose turn it was have all become unnecessary
		return w.takeHandshake(w.limit().rows)
	}
	return b
}

// gatherWhileFull alternates between stores and the other operations, so that a job without room
// holds up nothing else.
func (w *writeBatcher) gatherWhileFull() batch {
	limit := w.limit().rows
	for range 2 {
		var b batch
		w.handshakeTurn = !w.handshakeTurn
		if w.handshakeTurn {
			b.stores = w.takeStores(limit)
		} else {
			b.accepts = w.takeAccepts((limit + 1) / 2)
			b.settles = w.takeSettles(limit - len(b.accepts))
		}
		if !b.empty() {
			return b
		}
	}
	return batch{}
}

// takeHandshake takes stores and accepts. If both wait, each gets half of the room, so that accepts
// do not pile up behind stores.
func (w *writeBatcher) takeHandshake(room int) batch {
	bothWait := w.stores.Len() > 0 && w.accepts.Len() > 0
	// One row cannot be halved, and a job without room must not hold up an accept.
	alternate := room == 1 || w.full != nil
	if bothWait && alternate {
		w.storeTurn = !w.storeTurn
		if w.storeTurn {
			return batch{stores: w.takeStores(room)}
		}
		return batch{accepts: w.takeAccepts(room)}
	}
	stores := w.takeStores(max(room-w.accepts.Len(), room/2))
	return batch{stores: stores, accepts: w.takeAccepts(room - len(stores))}
}

func (w *writeBatcher) takeStores(room int) []*handshake {
	n := min(room, w.stores.Len())
	if n <= 0 {
		return nil
	}
	stores := make([]*handshake, 0, n)
	limit := w.limit().bytes
	bytes := 0
	for range n {
		bytes += w.stores.Front().jobBytes()
		if bytes > limit && len(stores) > 0 {
			break
		}
		stores = append(stores, w.stores.Pop())
	}
	return stores
}

func (w *writeBatcher) takeAccepts(room int) []queue.JobRef {
	n := min(room, w.accepts.Len())
	if n <= 0 {
		return nil
	}
	accepts := make([]queue.JobRef, 0, n)
	for range n {
		accepts = append(accepts, w.accepts.Pop())
	}
	if w.accepts.Len() == 0 {
		w.acceptsWait = false
		w.timers.stop(w.acceptTimer)
	}
	return accepts
}

func (w *writeBatcher) takeSettles(room int) []settleOp {
	n := min(room, w.settles.Len())
	if n <= 0 {
		return nil
	}
	ops := make([]settleOp, 0, n)
	limit := min(w.limit().bytes, maxSettleBytes)
	bytes := 0
	for w.settles.Len() > 0 && len(ops) < n {
		op := w.settles.Front()
		if !op.current() {
			w.settles.Pop()
			continue
		}
		if u := op.job.unwritten; u != nil {
			bytes += u.bytes + u.historyBytes
			if bytes > limit && len(ops) > 0 {
				break
			}
		}
		ops = append(ops, w.settles.Pop())
	}
	return ops
}
