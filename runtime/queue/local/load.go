package local

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// loadChunk is how many rows are read at a time, between calls of the visitor.
const loadChunk = 1024

// Load implements queue.WorkQueue. No commit happens between the first row and the new epoch, and the rows are checked against
// the index and the counters on the way.
func (q *Queue) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	if err := q.migrate(ctx); err != nil {
		return queue.State{}, 0, err
	}
	if err := q.committer.Hold(ctx); err != nil {
		return queue.State{}, 0, err
	}
	var deadKeys []queue.DeadKey
	err := q.visitAll(ctx, visit)
	if err == nil {
		deadKeys, err = readView(ctx, q, (*view).deadKeys)
	}
	if err == nil {
		err = q.admit()
	}
	if err != nil {
		q.committer.Release()
		return queue.State{}, 0, err
	}
	state, epoch, err := q.takeOwnership(ctx, owner)
	if err == nil {
		state.DeadKeys = deadKeys
	}
	return state, epoch, err
}

// admit asks the guard whether the queue may be loaded. The caller holds the committer.
func (q *Queue) admit() error {
	if q.guard == nil {
		return nil
	}
	return q.guard.Admit(q.position())
}

func (v *view) deadKeys() (keys []queue.DeadKey, err error) {
	err = v.scan(dead, v.changedFor(dead), 0, func(e ledger.Entry) (bool, error) {
		if key, ok := e.DeadKey(); ok {
			keys = append(keys, key)
		}
		return true, nil
	})
	return keys, err
}

// visitAll visits all stored rows, reading the tree in chunks. The caller holds the committer, so
// no rows change, and a concurrent flush does not affect the result. The memtables' rows are still
// copied, because a read can outlive a caller whose context has ended.
func (q *Queue) visitAll(ctx context.Context, visit func(queue.Row) error) error {
	q.mu.RLock()
	state, changed := q.active.state, (&view{memtables: q.memtables()}).changed()
	q.mu.RUnlock()
	last, seen := int64(0), int64(0)
	for {
		rows, err := readView(ctx, q, func(now *view) ([]queue.Row, error) { return now.rowsAfter(changed, last, loadChunk) })
		if err != nil {
			return err
		}
		for _, row := range rows {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := visit(row); err != nil {
				return err
			}
			last = row.StoreSeq
		}
		seen += int64(len(rows))
		if len(rows) < loadChunk {
			if seen != state.stored {
				return fmt.Errorf("%w: %d rows, but the store accounts for %d", queue.ErrConflict, seen, state.stored)
			}
			return nil
		}
	}
}

// rowsAfter reads and checks up to limit stored rows after a sequence. changed overrides the tree.
func (v *view) rowsAfter(changed []row, after int64, limit int) ([]queue.Row, error) {
	var found []queue.Row
	err := v.scan(rows, changed, after, func(e ledger.Entry) (bool, error) {
		found = append(found, e.Row())
		return len(found) < limit, v.checkIndex(changed, e)
	})
	return found, err
}

// checkIndex verifies that the id index points to the entry.
func (v *view) checkIndex(changed []row, e ledger.Entry) error {
	if _, found := slices.BinarySearchFunc(changed, e.StoreSeq, bySeq); found {
		return nil // the memtable indexes it
	}
	t, err := v.tree()
	if err != nil {
		return err
	}
	if seq := keySeq(t.get(t.ids, t.idKey(e.MessageID))); seq != e.StoreSeq {
		return fmt.Errorf("%w: message %q is at sequence %d, but its index says %d", queue.ErrConflict, e.MessageID, e.StoreSeq, seq)
	}
	return nil
}

// takeOwnership commits the next epoch and then releases the committer.
func (q *Queue) takeOwnership(ctx context.Context, owner string) (queue.State, queue.Epoch, error) {
	var epoch queue.Epoch
	state, err := releasing(ctx, q, func() (state queue.State, refused error) {
		err := q.update(func(d *draft) {
			if state, refused = d.issueEpoch(owner, q.random); refused == nil {
				epoch = d.state.epoch
				state.Format = Format
			}
		})
		if err == nil && epoch == 1 {
			// A tree that holds no group yet cannot tell its own journal from an erased one. If this
			// fails, the journal still has the group.
			_ = q.flushAll()
		}
		return state, errors.Join(err, refused)
	})
	if err != nil {
		return queue.State{}, 0, err
	}
	return state, epoch, nil
}
