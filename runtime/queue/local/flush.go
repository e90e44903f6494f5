package local

import "fmt"

// flushTask is the background flush of a frozen memtable to the tree.
type flushTask struct {
	memtable *memtable
	mark     journalMark // the end of its generation
	rest     flushBatch  // what is not written yet
	done     chan struct{}
	err      error // valid when done is closed
}

// rotate waits for the previous flush, freezes the active memtable and starts to flush it. The
// caller holds the committer.
func (q *Queue) rotate() error {
	if err := q.awaitFlush(); err != nil {
		return err
	}
	next := newMemtable(q.active.state)
	next.ids = make(map[string]*row, len(q.active.ids)) // a map that grows costs twice as much
	next.attachments = make(map[attachmentKey][]byte, len(q.active.attachments))
	q.mu.Lock()
	q.frozen, q.active = q.active, next
	q.mu.Unlock()
	q.startFlush(q.journal.rotate())
	return nil
}

// startFlush starts to flush the frozen memtable, whose generation ends at mark.
func (q *Queue) startFlush(mark journalMark) {
	q.flush = &flushTask{memtable: q.frozen, mark: mark}
	q.runFlush(true)
}

func (q *Queue) runFlush(first bool) {
	work := q.flush
	work.done = make(chan struct{})
	go func() {
		defer close(work.done)
		if first {
			work.rest = work.memtable.pendingChanges()
		}
		work.err = catchCorruption(func() error { return q.writeBatches(work) })
	}()
}

// awaitFlush waits for the flush in progress, if any. It retries a failed flush once.
func (q *Queue) awaitFlush() error {
	work := q.flush
	if work == nil {
		return nil
	}
	<-work.done
	if work.err != nil {
		q.runFlush(false)
		<-work.done
	}
	if work.err != nil {
		return fmt.Errorf("writing the journal to the tree: %w", work.err)
	}
	q.flush = nil
	return nil
}

// hasUnflushed reports whether the tree may lack committed changes. The caller holds the committer.
func (q *Queue) hasUnflushed() bool { return q.active.groups > 0 || q.flush != nil }

// flushAll flushes both memtables and waits for the result. The caller holds the committer.
func (q *Queue) flushAll() error {
	if q.active.groups > 0 {
		if err := q.rotate(); err != nil {
			return err
		}
	}
	return q.awaitFlush()
}

const (
	// A flushBatch is one copy-on-write transaction: it needs a free page for every page that it
	// changes before it releases any.
	minBatchBytes = 2 << 20
	maxBatchBytes = 32 << 20
	// maxBatchChanges also bounds a batch. bbolt splits pages only at the commit, and appending to a
	// page that has outgrown the processor's caches is slow.
	maxBatchChanges = 4096
	// maxDeletedBytes ends a batch early. Its commit reads each deleted page again, in random order,
	// so they must all still be cached.
	maxDeletedBytes = 16 << 20
	// heapPerPageByte is the heap that a transaction needs for each byte of its pages.
	heapPerPageByte = 3
	// initialRowBytes is the first estimate of the page bytes written per change.
	initialRowBytes = 4 << 10
	// minSampleChanges is how many changes a batch needs to correct that estimate.
	minSampleChanges = 64
)

// writeBatches flushes a memtable in transactions sized to the free space. The last one records the
// journal mark. Until then the tree is inconsistent, but the memtable hides that from readers, also
// after a crash.
func (q *Queue) writeBatches(work *flushTask) error {
	limit := work.rest.len()
	q.repacker.urgent = repackUrgent
	q.repack()
	for {
		budget := q.batchBytes(work.memtable)
		n, _ := q.sizeBatch(&work.rest, min(limit, maxBatchChanges), budget)
		planned, _ := work.rest.cut(n)
		bytes, err := q.transact(func(t *table) (err error) {
			n, err = t.write(planned, work.memtable.state.cursor, maxDeletedBytes)
			if err != nil || n < work.rest.len() {
				return err
			}
			return t.finishFlush(work.memtable, q.journal.journalLayout, work.mark)
		})
		switch {
		case err != nil && outOfSpace(err) && n > 1:
			limit = n / 2
			continue
		case err != nil:
			return err
		}
		head, rest := work.rest.cut(n)
		last := rest.len() == 0
		_, expected := q.sizeBatch(&head, n, budget)
		limit = max(limit, 2*n)
		q.repacker.pause -= bytes
		q.repack()
		scattered := head.scattered()
		if scattered >= minSampleChanges {
			q.bytesPerID = min(max(q.bytesPerID*bytes/expected, 64), 2*initialRowBytes)
		}
		if n-scattered >= minSampleChanges {
			q.bytesPerRow = max(q.bytesPerRow*bytes/expected, 64)
		}
		q.mu.Lock()
		work.memtable.cost -= work.memtable.cost * int64(n-len(head.ids)) / int64(max(work.rest.len()-len(work.rest.ids), 1))
		work.rest = rest
		if last {
			q.frozen = nil
		}
		q.mu.Unlock()
		if last {
			return nil
		}
	}
}

// batchBytes is how many bytes of pages the space and the memory allow for one transaction.
func (q *Queue) batchBytes(l *memtable) int64 {
	want := min(maxBatchBytes, max(minBatchBytes, q.space.used()/32), q.memory/memoryShares/heapPerPageByte)
	room := q.space.room()
	// The pages of a batch are needed only until its commit, so the reserve can lend them.
	if missing := max(2*want, reserve(l.state)) - room; missing > 0 {
		if taken, err := q.space.grow(missing); err == nil { // otherwise use the reserve
			room += taken
		}
	}
	return max(min(want, room/2), 1)
}

// sizeBatch returns how many changes, up to limit, fill the given page bytes, and their estimated size.
func (q *Queue) sizeBatch(p *flushBatch, limit int, bytes int64) (n int, expected int64) {
	for ; expected < bytes && n < min(limit, p.len()); n++ {
		switch i := n - len(p.ids); {
		case i < 0:
			expected += q.bytesPerID
		case i < len(p.rows):
			expected += q.bytesPerRow + int64(len(p.rows[i].job)+p.rows[i].Outcome.Bytes())
		case p.attachments[i-len(p.rows)].kind == kindMetadata:
			expected += q.bytesPerID + int64(len(p.attachments[i-len(p.rows)].value))
		default:
			expected += q.bytesPerRow + int64(len(p.attachments[i-len(p.rows)].value))
		}
	}
	return n, expected
}

// transact runs a write transaction on the tree, and returns the page bytes that it allocated.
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
	if t.format < Format {
		t.put(t.meta, keyFormat, seqKey(Format))
	}
	if t.format < formatOutcomes {
		t.requireMigration()
	}
	if err := write(t); err != nil {
		return 0, err
	}
	if q.beforeTreeCommit != nil {
		if err := q.beforeTreeCommit(); err != nil {
			return 0, err
		}
	}
	if err := q.commitTree(tx, t.state); err != nil {
		return 0, err
	}
	if q.afterTreeCommit != nil {
		if err := q.afterTreeCommit(); err != nil {
			return 0, err
		}
	}
	stats := tx.Stats() // pages are taken by the commit
	return stats.GetPageAlloc(), q.space.measure(q.db)
}
