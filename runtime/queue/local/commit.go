package local

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/groupcommit"
)

// operationBody is what one operation does in a group.
type operationBody = func(d *draft, now time.Time) error

type operation = groupcommit.Operation[operationBody]

func (q *Queue) write(ctx context.Context, epoch queue.Epoch, bytes int, do operationBody) error {
	return q.committer.Do(&operation{Ctx: ctx, Epoch: epoch, Bytes: bytes, Body: do})
}

// commit writes a group as a whole. If that fails, each operation is a group of its own, so that a large store does not take a small
// confirm down with it.
//
// What finds no room is tried once more when the tree is up to date: jobs that are over give their space back only then. A result is
// omitted only in that last try.
func (q *Queue) commit(group []*operation) (errs []error, failure error) {
	flushed := !q.hasUnflushed()
	errs, failure = q.tryCommit(group, flushed)
	full := func(err error) bool { return errors.Is(err, queue.ErrFull) }
	if failure != nil || flushed && !q.hasUnflushed() || !slices.ContainsFunc(errs, full) {
		return errs, failure
	}
	_ = q.flushAll() // without it the last try has less room
	for i := range group {
		if !full(errs[i]) {
			continue
		}
		again, failure := q.tryCommit(group[i:i+1], true)
		if errs[i] = failure; failure == nil {
			errs[i] = again[0]
		}
	}
	return errs, nil
}

func (q *Queue) tryCommit(group []*operation, flushed bool) (errs []error, failure error) {
	failure = q.update(func(d *draft) {
		d.shared, d.flushed = len(group) > 1, flushed
		errs = groupcommit.Each(group, func(op *operation) error { return runOperation(op, d, q.clock()) })
	})
	return errs, failure
}

func runOperation(op *operation, d *draft, now time.Time) error {
	if op.Epoch == 0 || op.Epoch != d.state.epoch {
		return fmt.Errorf("%w: epoch %d, the newest is %d", queue.ErrFenced, op.Epoch, d.state.epoch)
	}
	return op.Body(d, now)
}

// update lets operations change the queue: what they change is synced, then seen. The caller holds the committer.
func (q *Queue) update(operations func(*draft)) error {
	return catchCorruption(func() error {
		if err := q.journal.eraseFailed(); err != nil {
			return fmt.Errorf("taking back what failed before: %w", err)
		}
		if err := q.resyncTree(); err != nil {
			return fmt.Errorf("writing once more what failed before: %w", err)
		}
		d, done := q.newDraft()
		defer done()
		operations(d)
		done()
		if !d.changed {
			return nil
		}
		err := q.persist(&d.changes)
		q.reuseBuffers(d.changes.rows, q.recordBuffer)
		if err != nil {
			return fmt.Errorf("committing: %w", err)
		}
		if q.guard != nil {
			q.guard.Observe(q.position())
		}
		return nil
	})
}

// newDraft is a view for the holder of the committer. The tree is opened when it is asked for first, and until done.
func (q *Queue) newDraft() (d *draft, done func()) {
	q.mu.RLock()
	defer q.mu.RUnlock()
	own := newMemtable(q.active.state)
	d = &draft{own: own, format: q.format.Load(), space: q.space, room: q.room()}
	d.state, d.changes.rows = own.state, q.rowBuffer[:0]
	d.memtables = append([]*memtable{own}, q.memtables()...)
	var tx *bolt.Tx
	var t *table
	d.tree = func() (*table, error) {
		if t != nil {
			return t, nil
		}
		var err error
		if tx, err = q.db.Begin(false); err != nil {
			return nil, fmt.Errorf("reading the tree: %w", err)
		}
		t, err = openTable(tx)
		return t, err
	}
	return d, func() {
		if tx != nil {
			_ = tx.Rollback()
			tx = nil
		}
	}
}

// The memory of a group is used again for the next, unless it is larger.
const (
	maxReusedRows  = 4096
	maxReusedBytes = 4 << 20
)

func (q *Queue) reuseBuffers(rows []row, record []byte) {
	if q.rowBuffer = nil; cap(rows) <= maxReusedRows {
		clear(rows)
		q.rowBuffer = rows
	}
	if q.recordBuffer = nil; int64(cap(record)) <= min(maxReusedBytes, q.memory/8) {
		q.recordBuffer = record
	}
}

// memtables are those that are not in the tree yet, the newest first. The caller holds the mutex.
func (q *Queue) memtables() []*memtable {
	if q.frozen == nil {
		return []*memtable{q.active}
	}
	return []*memtable{q.active, q.frozen}
}

// room is how many bytes the tree may still grow by, beside what the memtables hold. The caller holds the mutex.
func (q *Queue) room() int64 {
	room := q.space.room()
	for _, l := range q.memtables() {
		room -= l.cost
	}
	return room
}

// persist appends changes to the journal, and to the memtable when they are synced there.
func (q *Queue) persist(c *changes) error {
	if err := q.raiseFormatFor(c); err != nil {
		return err
	}
	q.recordBuffer = appendChanges(newRecord(q.recordBuffer), c)
	if !q.journal.fitsEmptyHalf(q.recordBuffer) {
		return q.writeThrough(c)
	}
	if !q.journal.fits(q.recordBuffer) || q.active.rows.len()+len(q.active.attachments) >= q.maxRows || q.active.heapBytes >= q.memory/memoryShares {
		if err := q.rotate(); err != nil {
			return err
		}
	}
	if q.beforeCommit != nil {
		if err := q.beforeCommit(); err != nil {
			return err
		}
	}
	if err := q.journal.append(q.recordBuffer); err != nil {
		return err
	}
	q.mu.Lock()
	q.active.add(c)
	q.peakNeeded = max(q.peakNeeded, q.neededBytes())
	q.mu.Unlock()
	return nil
}

// writeThrough writes to the tree at once what is too large for the journal.
func (q *Queue) writeThrough(c *changes) error {
	if err := q.flushAll(); err != nil {
		return err
	}
	if q.beforeCommit != nil {
		if err := q.beforeCommit(); err != nil {
			return err
		}
	}
	l := newMemtable(c.state)
	l.add(c)
	// The engine shows a commit a moment before it is synced: until then nobody looks.
	q.mu.Lock()
	defer q.mu.Unlock()
	before, err := q.reloadState()
	if err != nil {
		return err
	}
	q.treeInDoubt = true
	if _, err := q.transact(func(t *table) error {
		if err := t.write(l.pendingChanges(), l.state.cursor); err != nil {
			return err
		}
		return t.writeMetadata(l)
	}); err != nil {
		visible, readErr := q.reloadState()
		q.treeInDoubt = readErr != nil || visible != before
		return errors.Join(err, readErr)
	}
	q.treeInDoubt, q.active.state, q.active.initialOutcomes = false, c.state, c.state.outcomes
	return nil
}

// reloadState takes the tree's state for that of the queue, and returns the number of the commit that it is of. Where the last sync of a
// commit fails, the engine shows the commit nevertheless: nothing may go on from the state before. The tree must be up to date.
func (q *Queue) reloadState() (commit int, err error) {
	err = q.db.View(func(tx *bolt.Tx) error {
		t, err := openTable(tx)
		if err == nil {
			q.active.state, commit = t.state, tx.ID()
		}
		return err
	})
	return commit, err
}

// resyncTree commits once more after a commit that failed and shows: it has to be synced before anything rests on it.
func (q *Queue) resyncTree() error {
	if !q.treeInDoubt {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, err := q.transact(func(t *table) error {
		t.put(t.meta, keyState, encodeState(keyState, t.state))
		return t.failure
	}); err != nil {
		return err
	}
	if _, err := q.reloadState(); err != nil {
		return err
	}
	q.treeInDoubt = false
	return nil
}

// readView is one consistent view of the queue. It runs apart from the caller, who leaves at the context's end. The reader is done with the
// memtables when it asks for the tree: reading that may take long, and nothing is written while the memtables are read.
func readView[T any](ctx context.Context, q *Queue, reader func(*view) (T, error)) (T, error) {
	type answer struct {
		value T
		err   error
	}
	var none T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	answers := make(chan answer, 1)
	go func() {
		var a answer
		a.err = catchCorruption(func() error {
			q.mu.RLock()
			unlock := sync.OnceFunc(q.mu.RUnlock)
			defer unlock()
			return q.db.View(func(tx *bolt.Tx) error {
				t, err := openTable(tx)
				if err != nil {
					return err
				}
				a.value, err = reader(&view{memtables: q.memtables(), lockedTree: t, tree: func() (*table, error) { unlock(); return t, nil }})
				return err
			})
		})
		answers <- a
	}()
	select {
	case a := <-answers:
		if a.err != nil {
			return none, a.err
		}
		return a.value, nil
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
