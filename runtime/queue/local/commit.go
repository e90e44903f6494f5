package local

import (
	"context"
	"errors"
	"fmt"
	"math"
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

// commit writes a group of operations with one sync. If that fails, the committer retries each
// operation alone, so that a large store cannot fail a small confirmation.
//
// An operation that gets ErrFull is retried once after a flush, because ended jobs free their space
// only then. A result is omitted only in that last attempt.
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
		errs[i] = failure
		if failure == nil {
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

// update runs operations on a draft, syncs their changes and then makes them visible to readers.
// The caller holds the committer.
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

// newDraft starts a draft. Its read transaction on the tree begins on first use and ends with done.
// The caller holds the committer.
func (q *Queue) newDraft() (d *draft, done func()) {
	q.mu.RLock()
	defer q.mu.RUnlock()
	own := newMemtable(q.active.state)
	d = &draft{own: own, space: q.space, room: q.room()}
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

// A group's buffers are reused for the next group up to these sizes.
const (
	maxReusedRows = 4096
	// maxReusedBytes covers most groups of large payloads, which would otherwise each allocate a record.
	maxReusedBytes = 16 << 20
)

func (q *Queue) reuseBuffers(rows []row, record []byte) {
	q.rowBuffer = nil
	if cap(rows) <= maxReusedRows {
		clear(rows)
		q.rowBuffer = rows
	}
	q.recordBuffer = nil
	if int64(cap(record)) <= min(maxReusedBytes, q.memory/8) {
		q.recordBuffer = record
	}
}

// memtables returns the unflushed memtables, newest first. The caller holds q.mu.
func (q *Queue) memtables() []*memtable {
	if q.frozen == nil {
		return []*memtable{q.active}
	}
	return []*memtable{q.active, q.frozen}
}

// room returns the allocated bytes that will still be free after a flush. The caller holds q.mu.
func (q *Queue) room() int64 {
	room := q.space.room()
	for _, l := range q.memtables() {
		room -= l.cost
	}
	return room
}

// persist appends changes to the journal and, once they are synced, to the active memtable.
func (q *Queue) persist(c *changes) error {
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

// writeThrough commits a group that is too large for the journal directly to the tree.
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
	// bbolt makes a commit visible just before it is synced, so keep readers out until then.
	q.mu.Lock()
	defer q.mu.Unlock()
	before, err := q.reloadState()
	if err != nil {
		return err
	}
	q.treeInDoubt = true
	if _, err := q.transact(func(t *table) error {
		if _, err := t.write(l.pendingChanges(), l.state.cursor, math.MaxInt); err != nil {
			return err
		}
		return t.writeState(l)
	}); err != nil {
		visible, readErr := q.reloadState()
		q.treeInDoubt = readErr != nil || visible != before
		return errors.Join(err, readErr)
	}
	q.treeInDoubt, q.active.state, q.active.initialOutcomes = false, c.state, c.state.outcomes
	return nil
}

// reloadState reads the queue's state from the tree, and returns the id of the tree's last
// transaction. A bbolt commit is visible even if its final sync failed, so the queue must not
// continue from the earlier state. The memtables must have been flushed.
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

// resyncTree commits again after a failed commit that may be visible, so that it is durable before
// any later write depends on it.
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

// readView calls reader with a consistent view of the queue. Writers are blocked until reader calls
// view.tree, whose reads may be slow; after that call, reader must not use the memtables.
func readView[T any](ctx context.Context, q *Queue, reader func(*view) (T, error)) (value T, _ error) {
	if err := ctx.Err(); err != nil {
		return value, err
	}
	return detached(ctx, func() (value T, _ error) {
		q.mu.RLock()
		unlock := sync.OnceFunc(q.mu.RUnlock)
		defer unlock()
		err := q.db.View(func(tx *bolt.Tx) error {
			t, err := openTable(tx)
			if err != nil {
				return err
			}
			value, err = reader(&view{memtables: q.memtables(), lockedTree: t, tree: func() (*table, error) { unlock(); return t, nil }})
			return err
		})
		return value, err
	})
}

// exclusively calls work while it holds the committer.
func exclusively[T any](ctx context.Context, q *Queue, work func() (T, error)) (none T, _ error) {
	if err := q.committer.Hold(ctx); err != nil {
		return none, err
	}
	return releasing(ctx, q, work)
}

// releasing calls work, and then releases the committer, which the caller holds.
func releasing[T any](ctx context.Context, q *Queue, work func() (T, error)) (T, error) {
	return detached(ctx, func() (T, error) {
		defer q.committer.Release()
		return work()
	})
}

// detached calls work in another goroutine, so that the caller can return when ctx ends even if the disk hangs.
func detached[T any](ctx context.Context, work func() (T, error)) (none T, _ error) {
	type answer struct {
		value T
		err   error
	}
	answers := make(chan answer, 1)
	go func() {
		var a answer
		a.err = catchCorruption(func() (err error) {
			a.value, err = work()
			return err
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
