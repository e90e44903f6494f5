package local

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/base/posix"
)

const (
	// reclaimEvery is how long space must stay unused before it is given back.
	reclaimEvery = 10 * time.Second
	// minReclaimBytes is the smallest amount worth returning to the volume.
	minReclaimBytes = 8 << 20
	// reclaimStep is how much of the file is examined while the tree's other writers wait.
	reclaimStep = 1 << 20
)

var errPagesInUse = errors.New("a reader still uses freed pages")

// reclaimer gives the blocks of free pages back to the volume, in the background. It changes no page
// that the tree uses, so a crash at any point needs no recovery.
type reclaimer struct {
	running    sync.Mutex // held by the goroutine; guards what follows
	checked    time.Time
	generation uint64 // of the journal at that time
	next       int64  // where the pass over the file continues
	done       bool   // the pass has ended; an earlier process may have left one unfinished
	commit     int    // the last transaction of the tree that is known to be in both meta pages
}

// neededBytes returns the space needed for the tree, the memtables and the reserve. The caller
// holds q.mu.
func (q *Queue) neededBytes() int64 {
	demand := q.space.used() + reserve(q.active.state)
	for _, l := range q.memtables() {
		demand += l.cost
	}
	return demand
}

func (q *Queue) startReclaim() {
	r, now := &q.reclaimer, q.clock()
	if !r.running.TryLock() {
		return
	}
	if now.Sub(r.checked).Abs() < reclaimEvery {
		r.running.Unlock()
		return
	}
	r.checked = now
	go func() {
		defer r.running.Unlock()
		// A pass that fails continues at the next check. A failing disk also shows in the writes.
		_ = catchCorruption(func() error {
			if err := q.planReclaim(); err != nil || r.done {
				return err
			}
			return q.reclaim()
		})
	}()
}

// planReclaim starts a pass if the tree has owned much more than it needed since the last check.
func (q *Queue) planReclaim() error {
	_ = q.committer.Hold(context.Background()) // so that no draft counts on the room
	defer q.committer.Release()
	r := &q.reclaimer
	end, size := q.space.extent()
	if q.committer.Closed() || max(end, size) < 2*minReclaimBytes {
		r.done = true
		return nil
	}
	q.mu.RLock()
	demand, flushing := q.neededBytes(), q.frozen != nil
	q.mu.RUnlock()
	// A pass reads the pages above the end, so the gain has to be in proportion to those in use.
	if need := max(q.peakNeeded, demand); end-need >= max(minReclaimBytes, need/4) {
		q.space.shrink(need + 2*minBatchBytes)
		r.next, r.done = 0, false
	}
	// Ended jobs free their pages only when their memtable is written, which an idle flow never causes.
	idle := r.generation == q.journal.generation && q.active.groups > 0
	q.peakNeeded, r.generation = demand, q.journal.generation
	if !idle || flushing {
		return nil
	}
	if err := q.journal.eraseFailed(); err != nil {
		return err
	}
	return q.rotate()
}

// reclaim continues the pass to the end of the file.
func (q *Queue) reclaim() error {
	const readerPoll, readerPolls = 10 * time.Millisecond, 50
	r, buffer := &q.reclaimer, make([]byte, reclaimStep)
	for polls := 0; !r.done && !q.committer.Closed(); {
		switch err := q.withFreePages(func(tx *bolt.Tx) error { return q.punchNext(tx, buffer) }); {
		case err == nil:
			polls = 0
		case errors.Is(err, errPagesInUse) && polls < readerPolls:
			polls++
			<-time.After(readerPoll)
		default:
			return err
		}
	}
	return nil
}

// withFreePages runs do in a transaction in which no reader needs the pages that bbolt calls free. A
// restart that has to fall back to the older meta page needs only its free list.
func (q *Queue) withFreePages(do func(*bolt.Tx) error) error {
	q.treeWriter.Lock()
	defer q.treeWriter.Unlock()
	if err := q.repeatLastCommit(); err != nil {
		return err
	}
	tx, err := q.db.Begin(true) // releases the pages that no reader needs
	if err != nil {
		return err
	}
	_ = tx.Rollback()
	if q.db.Stats().PendingPageN > 0 { // updated at the end of a transaction
		return errPagesInUse
	}
	if tx, err = q.db.Begin(true); err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	return do(tx)
}

// repeatLastCommit makes both meta pages name the same tree.
func (q *Queue) repeatLastCommit() error {
	tx, err := q.db.Begin(true)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	id := tx.ID()
	if id == q.reclaimer.commit+1 {
		return nil
	}
	t, err := openTable(tx)
	if err != nil {
		return err
	}
	if err := q.commitTree(tx, t.state); err != nil {
		return err
	}
	q.reclaimer.commit = id
	return q.space.measure(q.db)
}

// punchNext makes holes of the free pages in the next part of the file.
func (q *Queue) punchNext(tx *bolt.Tx, buffer []byte) error {
	r, s := &q.reclaimer, q.space
	end, _ := s.extent()
	run := max(r.next, end) // the first of the free pages before at
	if run >= tx.Size() || !s.sparse {
		err := s.truncate(tx.Size())
		r.done = err == nil
		return err
	}
	from := min(skipHole(s.file, run), tx.Size()) / s.page * s.page
	to := min(from+int64(len(buffer)), tx.Size())
	// bbolt reads a page to describe it. One read is faster than a fault for each, and shows the holes,
	// which a fault would fill again on tmpfs.
	if _, err := s.file.ReadAt(buffer[:to-from], from); err != nil {
		return err
	}
	listStart, listEnd, err := s.freeListRange(r.commit - 1)
	if err != nil {
		return err
	}
	defer posix.ReleasePages(tx.DB().Info().Data+uintptr(from), uintptr(to-from))
	for at := from; at < to; at += s.page {
		if !slices.ContainsFunc(buffer[at-from:][:s.page], func(b byte) bool { return b != 0 }) {
			continue
		}
		info, err := tx.Page(int(at / s.page))
		inOlderList := at >= listStart && at < listEnd
		if err == nil && (info.Type != "free" || inOlderList) {
			err, run = s.punch(run, at), at+s.page
		}
		if err != nil {
			return err
		}
	}
	if err := s.punch(run, to); err != nil {
		return err
	}
	r.next = to
	return nil
}
