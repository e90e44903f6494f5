package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"os"
	"path/filepath"
	"slices"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Export is Queue.Export for a directory that no process has open. It makes the checks of Open,
// verifies the indexes too, and needs no write access. An empty FlowUID accepts any queue.
func Export(ctx context.Context, options Options, read func(queue.Snapshot) error) (err error) {
	if err := posix.Require("a Local queue"); err != nil {
		return err
	}
	if err := checkQueueDir(options.Dir); err != nil {
		return err
	}
	unlock, err := lockDirShared(options.Dir)
	if err != nil {
		return err
	}
	defer unlock()
	defer func() { err = withRemedy(err, options.Dir) }()
	path, q := filepath.Join(options.Dir, fileName), &Queue{}
	if info, err := os.Stat(path); errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return mismatchedFiles(fileName + " is missing or empty")
	}
	if q.db, err = openBolt(path, bolt.Options{ReadOnly: true}); err != nil {
		return err
	}
	defer q.db.Close()
	if err := catchCorruption(func() error {
		return q.db.View(func(tx *bolt.Tx) error { return q.recoverReadOnly(ctx, tx, options) })
	}); err != nil {
		return err
	}
	return q.Export(ctx, read)
}

func (q *Queue) recoverReadOnly(ctx context.Context, tx *bolt.Tx, options Options) error {
	if err := verifyPages(ctx, tx, q.db.Path()); err != nil {
		return err
	}
	if meta := tx.Bucket(bucketMeta); meta != nil {
		options.FlowUID = cmp.Or(options.FlowUID, string(meta.Get(keyFlow)))
	}
	if err := checkFiles(tx, options); err != nil {
		return err
	}
	t, err := openTable(tx)
	if err != nil {
		return err
	}
	q.active = newMemtable(t.state)
	_, _, secretErr := t.secret()
	_, workersErr := t.readWorkers()
	layout, mark, err := t.journal()
	if err := errors.Join(secretErr, workersErr, err); err != nil {
		return err
	}
	if q.journal, err = openJournal(filepath.Join(options.Dir, journalName), os.O_RDONLY, layout); err != nil {
		return err
	}
	_, err = q.replay(mark)
	if err := errors.Join(err, q.journal.close()); err != nil {
		return err
	}
	return t.checkIndexes(ctx, q.memtables())
}

// checkIndexes compares the indexes of ids and times, which have no checksums, with the entries.
// Sums of hashes do that in sequential reads and constant memory. It skips the ids of the memtables, which
// reach the tree before their entries.
func (t *table) checkIndexes(ctx context.Context, memtables []*memtable) error {
	var balance uint64
	var pages pageBudget
	seed := maphash.MakeSeed()
	hash := func(key string, value []byte) uint64 {
		pages.spend(t.meta.Tx(), 0)
		if slices.ContainsFunc(memtables, func(l *memtable) bool { return l.ids[key] != nil }) {
			return 0
		}
		return maphash.String(seed, key+string(value))
	}
	for _, b := range [...]bucket{rows, tombs, dead} {
		if err := t.bucket(b).ForEach(func(key, record []byte) error {
			e, err := t.decode(b, key, record)
			balance += hash(e.MessageID, key)
			for x := range timeIndexes {
				if at := x.timeOf(&row{Entry: e}); !at.IsZero() {
					balance += maphash.Comparable(seed, keyAt(at, e.StoreSeq)) * uint64(2*x+1)
				}
			}
			return cmp.Or(err, ctx.Err())
		}); err != nil {
			return err
		}
	}
	subtract := func(key, value []byte) error {
		balance -= hash(string(key), value)
		return ctx.Err()
	}
	for x := range timeIndexes {
		for key := range t.timeKeys(x, math.MinInt64) {
			pages.spend(t.meta.Tx(), 0)
			balance -= maphash.Comparable(seed, key) * uint64(2*x+1)
		}
	}
	if err := t.ids.ForEach(subtract); err != nil || balance == 0 {
		return err
	}
	return fmt.Errorf("%w: the indexes of %s do not match its jobs", queue.ErrConflict, fileName)
}

func checkQueueDir(dir string) error {
	for _, name := range []string{fileName, journalName} {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "queue", lockName)); err == nil {
		return fmt.Errorf("there is no Local queue in %s, but there is one in %s", dir, filepath.Join(dir, "queue"))
	}
	return fmt.Errorf("there is no Local queue in %s: it has neither %s nor %s", dir, fileName, journalName)
}

// lockDirShared keeps writers out of a directory without writing to it.
func lockDirShared(dir string) (unlock func(), err error) {
	file, err := os.Open(filepath.Join(dir, lockName))
	if errors.Is(err, os.ErrNotExist) {
		return func() {}, nil
	} else if err != nil {
		return nil, err
	}
	if err = posix.TryLockShared(file); errors.Is(err, posix.ErrLocked) {
		err = lockedBy(file)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return func() { _ = file.Close() }, nil
}
