package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

const (
	// stagedName is the tree of an unfinished import. No release opens it, and Open removes it.
	stagedName = fileName + ".import"

	idsPerTransaction = 16 << 10
)

var _ queue.Importer = (*Queue)(nil)

// Import implements queue.Importer. It builds a second tree for the same journal and renames it
// over the first.
func (q *Queue) Import(ctx context.Context, s queue.Snapshot, beforeCommit func() error) (err error) {
	if err := q.checkEmpty(); err != nil {
		return err
	}
	path := filepath.Join(filepath.Dir(q.lock.file.Name()), stagedName)
	staged := &stagedTree{}
	if staged.db, err = openTree(ctx, path); errors.Is(err, ErrLocked) {
		return errors.New("another import is running")
	}
	defer func() { // after a commit, staged holds the replaced tree
		_ = os.Remove(path)
		staged.close()
		if outOfSpace(err) {
			err = allocationError(err)
		}
	}()
	if err != nil {
		return err
	}
	if staged.space, err = openSpace(path, staged.db.Info().PageSize); err != nil {
		return err
	}
	if err := staged.fill(ctx, s); err != nil {
		return err
	}
	if beforeCommit != nil {
		if err := beforeCommit(); err != nil {
			return err
		}
	}
	return q.replaceTree(ctx, staged)
}

func (q *Queue) checkEmpty() error {
	q.mu.RLock()
	defer q.mu.RUnlock()
	if q.active.state.cursor > 0 {
		return queue.ErrNotEmpty
	}
	return nil
}

// replaceTree commits an import by swapping the trees of q and staged.
func (q *Queue) replaceTree(ctx context.Context, staged *stagedTree) error {
	if err := q.committer.Hold(ctx); err != nil {
		return err
	}
	defer q.committer.Release()
	if err := q.checkEmpty(); err != nil {
		return err
	}
	// A group left in the journal, even one whose write failed, would be replayed over the import.
	if err := errors.Join(q.journal.eraseFailed(), q.flushAll()); err != nil {
		return err
	}
	if before := q.active.state; before.epoch > 0 { // else there is no writer to fence
		staged.state.epoch, staged.state.owner = before.epoch+1, before.owner
	}
	if err := q.db.View(staged.copyMeta); err != nil {
		return err
	}
	dir := filepath.Dir(staged.db.Path())
	if err := os.Rename(staged.db.Path(), filepath.Join(dir, fileName)); err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.treeWriter.Lock()
	defer q.treeWriter.Unlock()
	q.snapshots.cancel(errors.New("an import replaced the queue"))
	q.db, staged.db = staged.db, q.db
	q.space, staged.space = staged.space, q.space
	q.active = newMemtable(staged.state)
	return syncDir(dir)
}

// stagedTree is the tree that an import builds.
type stagedTree struct {
	db    *bolt.DB
	space *space
	state state
}

// close ignores errors, because the file has no name any more.
func (st *stagedTree) close() {
	if st.db != nil {
		_ = st.db.Close()
	}
	if st.space != nil {
		_ = st.space.close()
	}
}

func (st *stagedTree) update(change func(*table) error) error {
	return st.db.Update(func(tx *bolt.Tx) error {
		releaseTreePages(tx)
		t, err := openTable(tx)
		if err != nil {
			return err
		}
		return errors.Join(change(t), t.failure)
	})
}

func (st *stagedTree) fill(ctx context.Context, s queue.Snapshot) error {
	if err := st.db.Update(func(tx *bolt.Tx) error { return initialise(tx, "", journalLayout{}) }); err != nil {
		return err
	}
	ids, err := newIDSorter(filepath.Dir(st.db.Path()))
	if err != nil {
		return err
	}
	defer ids.file.Close()
	totals, err := ledger.ImportBatches(ctx, s, func(batch []ledger.Imported) error { return st.writeBatch(batch, ids) })
	if err != nil {
		return err
	}
	if err := st.writeIDs(ctx, ids); err != nil {
		return err
	}
	if err := ledger.ImportMetadata(ctx, s, st.writeMetadata); err != nil {
		return err
	}
	st.state = state{cursor: s.Cursor, stored: totals.Stored, dead: totals.Dead}
	st.state.callbacks.last = s.LastCallback
	if err := ledger.ImportOutcomes(ctx, s, st.writeResults, st.writeCallbacks); err != nil {
		return err
	}
	if err := st.update(func(t *table) error {
		return t.writeState(&memtable{audit: s.Audit, state: st.state})
	}); err != nil {
		return err
	}
	if err := st.space.measure(st.db); err != nil {
		return err
	}
	_, err = st.space.grow(reserve(st.state)) // without it, the jobs could not be confirmed
	return err
}

func (st *stagedTree) writeBatch(batch []ledger.Imported, ids *idSorter) error {
	return st.update(func(t *table) error {
		refs := make([]queue.JobRef, len(batch))
		for i, imported := range batch {
			refs[i] = imported.JobRef
			r := row{Entry: imported.Entry, fresh: true}
			if len(imported.Job.Payload) > 0 {
				r.job = encodeJob(imported.Job)
			}
			if err := t.writeEntry(&r); err != nil {
				return err
			}
			t.addAttachment(attachment{kindCheckpoint.key(r.StoreSeq), imported.Job.Checkpoint})
			t.addAttachment(attachment{kindHistory.key(r.StoreSeq), ledger.AppendHistory(nil, imported.History)})
		}
		t.writeIndexes()
		return ids.add(refs)
	})
}

func (st *stagedTree) writeMetadata(metadata []queue.Metadata) error {
	return st.update(func(t *table) error {
		for _, m := range metadata {
			t.addAttachment(attachment{metadataKey(m.Key), m.Value})
		}
		return nil
	})
}

func (st *stagedTree) writeResults(results []queue.StoredResult) error {
	return st.update(func(t *table) error {
		for _, r := range results {
			if known, _ := t.attachment(resultIDKey(r.MessageID)); known != nil {
				return fmt.Errorf("%w: message %q has two results", protocol.ErrInvalid, r.MessageID)
			}
			for _, a := range st.state.newResult(r) {
				t.addAttachment(a)
			}
		}
		return nil
	})
}

func (st *stagedTree) writeCallbacks(callbacks []queue.Callback) error {
	return st.update(func(t *table) error {
		for i := range callbacks {
			t.addAttachment(attachment{kindCallback.key(callbacks[i].Number), ledger.AppendCallback(nil, &callbacks[i])})
		}
		st.state.callbacks.count += int64(len(callbacks))
		return nil
	})
}

func (st *stagedTree) writeIDs(ctx context.Context, ids *idSorter) (err error) {
	var previous queue.JobRef
	for err == nil && !ids.empty() {
		err = st.update(func(t *table) error {
			t.ids.FillPercent = 0.9 // they come in order, but later ids need room between them
			for n := 0; n < idsPerTransaction && !ids.empty(); n++ {
				ref, err := ids.pop()
				if err != nil {
					return err
				}
				if ref.MessageID == previous.MessageID {
					return fmt.Errorf("%w: jobs %d and %d have the same id", protocol.ErrInvalid, previous.StoreSeq, ref.StoreSeq)
				}
				t.put(t.ids, []byte(ref.MessageID), seqKey(ref.StoreSeq))
				previous = ref
			}
			return ctx.Err()
		})
	}
	return err
}

// copyMeta gives the staged tree the identity, secret and journal position of the current one. It
// keeps its own format.
func (st *stagedTree) copyMeta(current *bolt.Tx) error {
	return st.update(func(t *table) error {
		err := current.Bucket(bucketMeta).ForEach(func(key, value []byte) error {
			if bytes.Equal(key, keyFormat) {
				return nil
			}
			return t.meta.Put(key, value)
		})
		t.put(t.meta, keyState, encodeState(keyState, st.state))
		t.requireMigration()
		return err
	})
}
