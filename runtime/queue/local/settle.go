package local

import "fmt"

// settling is the work of writing a frozen layer to the tree, beside the committer.
type settling struct {
	layer *layer
	mark  journalMark // the end of its generation
	rest  piece       // what is not written yet
	done  chan struct{}
	err   error // valid when done is closed
}

// freeze makes the active layer the one that is written to the tree, and opens the next. It waits for the one before. The caller holds the
// committer.
func (q *Queue) freeze() error {
	if err := q.settled(); err != nil {
		return err
	}
	next := newLayer(q.active.state)
	next.ids = make(map[string]*row, len(q.active.ids)) // a map that grows costs twice as much
	q.mu.Lock()
	q.frozen, q.active = q.active, next
	q.mu.Unlock()
	q.settle(q.journal.turn())
	return nil
}

// settle starts to write the frozen layer, whose generation ends at a mark.
func (q *Queue) settle(mark journalMark) {
	q.settling = &settling{layer: q.frozen, mark: mark}
	q.resume(true)
}

func (q *Queue) resume(first bool) {
	work := q.settling
	work.done = make(chan struct{})
	go func() {
		defer close(work.done)
		if first {
			work.rest = work.layer.whole()
		}
		work.err = guarded(func() error { return q.writePieces(work) })
	}()
}

// settled waits until the frozen layer is in the tree, if there is one; what could not be written before is tried once more.
func (q *Queue) settled() error {
	work := q.settling
	if work == nil {
		return nil
	}
	<-work.done
	if work.err != nil {
		q.resume(false)
		<-work.done
	}
	if work.err != nil {
		return fmt.Errorf("writing the journal to the tree: %w", work.err)
	}
	q.settling = nil
	return nil
}

// pending tells whether something is not in the tree yet. The caller holds the committer.
func (q *Queue) pending() bool { return q.active.groups > 0 || q.settling != nil }

// drain brings the tree up to date. The caller holds the committer.
func (q *Queue) drain() error {
	if q.active.groups > 0 {
		if err := q.freeze(); err != nil {
			return err
		}
	}
	return q.settled()
}

const (
	// A piece of a layer is one transaction: it needs free pages for all that it touches before it gives others back.
	smallestPiece = 2 << 20
	largestPiece  = 32 << 20
	// pieceChanges bounds a piece too. bbolt splits pages only at the commit, and appending to a page
	// that has outgrown the processor's caches is slow.
	pieceChanges = 4096
	// pieceHeap is the heap that a transaction needs for each byte of its pages.
	pieceHeap = 3
	// firstRow is how many bytes a row of the first piece is thought to touch.
	firstRow = 4 << 10
	// sampleLeast is how many changes a piece needs to correct that estimate.
	sampleLeast = 64
)

// writePieces writes a layer in transactions of a size that the space allows. The last one says that the tree is at the mark. Between them
// the tree contradicts itself, but nobody meets that: the layer lies over it until the end, also after a crash.
func (q *Queue) writePieces(work *settling) error {
	limit := work.rest.len()
	q.repacker.urgent = repackUrgent
	q.repack()
	for {
		n, expected := q.fit(&work.rest, min(limit, pieceChanges), q.pieceBytes(work.layer))
		head, rest := work.rest.cut(n)
		last := rest.len() == 0
		bytes, err := q.transact(func(t *table) error {
			if err := t.write(head, work.layer.state.cursor); err != nil || !last {
				return err
			}
			return t.finish(work.layer, q.journal.journalShape, work.mark)
		})
		switch {
		case err != nil && outOfSpace(err) && n > 1:
			limit = n / 2
			continue
		case err != nil:
			return err
		}
		limit = max(limit, 2*n)
		q.repacker.pause -= bytes
		q.repack()
		if len(head.ids) >= sampleLeast {
			q.perID = min(max(q.perID*bytes/expected, 64), 2*firstRow)
		}
		if n-len(head.ids) >= sampleLeast {
			q.perRow = max(q.perRow*bytes/expected, 64)
		}
		q.mu.Lock()
		work.layer.cost -= work.layer.cost * int64(n-len(head.ids)) / int64(max(work.rest.len()-len(work.rest.ids), 1))
		if work.rest = rest; last {
			q.frozen = nil
		}
		q.mu.Unlock()
		if last {
			return nil
		}
	}
}

// pieceBytes is how many bytes of pages the space and the memory allow for one transaction.
func (q *Queue) pieceBytes(l *layer) int64 {
	want := min(largestPiece, max(smallestPiece, q.space.used()/32), q.memory/memoryShares/pieceHeap)
	room := q.space.room()
	// The pages of a piece are needed only until its commit, so the reserve can lend them.
	if missing := max(2*want, reserve(l.state)) - room; missing > 0 {
		if taken, err := q.space.grow(missing); err == nil { // else the reserve is for this
			room += taken
		}
	}
	return max(min(want, room/2), 1)
}

// fit returns how many changes, up to limit, should fill so many bytes of pages, and its estimate for them.
func (q *Queue) fit(p *piece, limit int, bytes int64) (n int, expected int64) {
	for ; expected < bytes && n < min(limit, p.len()); n++ {
		switch i := n - len(p.ids); {
		case i < 0:
			expected += q.perID
		case i < len(p.rows):
			expected += q.perRow + int64(len(p.rows[i].job))
		default:
			expected += q.perRow + int64(len(p.attachments[i-len(p.rows)].value))
		}
	}
	return n, expected
}

// transact is one transaction of the tree. It returns how many bytes of pages it took.
func (q *Queue) transact(write func(*table) error) (bytes int64, err error) {
	q.treeWriter.Lock()
	defer q.treeWriter.Unlock()
	tx, err := q.db.Begin(true)
	if err != nil {
		return 0, fmt.Errorf("beginning a transaction: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // after a commit there is nothing left to roll back
	t, err := openTable(tx)
	if err != nil {
		return 0, err
	}
	if q.swept {
		t.markSwept()
	}
	if err := write(t); err != nil {
		return 0, err
	}
	if q.treeGate != nil {
		if err := q.treeGate(); err != nil {
			return 0, err
		}
	}
	if err := q.snapshots.commit(tx); err != nil {
		return 0, err
	}
	if q.treeSync != nil {
		if err := q.treeSync(); err != nil {
			return 0, err
		}
	}
	stats := tx.Stats() // pages are taken by the commit
	return stats.GetPageAlloc(), q.space.measure(q.db)
}
