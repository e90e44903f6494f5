package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/workpulling/workpulling/runtime/queue"
)

// openFile opens the tree. It creates the tree and the journal for a new queue. The caller holds the
// directory's lock.
func openFile(ctx context.Context, path string, options Options, makeJournal func() (journalLayout, error)) (*bolt.DB, error) {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.Size() == 0: // create never leaves one behind
		return nil, fmt.Errorf("%w: damaged queue.db: it is empty", queue.ErrConflict)
	case errors.Is(err, os.ErrNotExist):
		if err := checkJournalUnused(options.Dir); err != nil {
			return nil, err
		}
		if err := create(path, options.FlowUID, makeJournal); err != nil {
			return nil, fmt.Errorf("creating the file: %w", err)
		}
	case err != nil:
		return nil, err
	}
	if err := verifyFile(ctx, path, options); err != nil {
		return nil, err
	}
	return openTree(ctx, path)
}

// create makes the journal and then an empty tree. The tree is renamed into place, so a crash
// leaves it complete or absent.
func create(path, flow string, makeJournal func() (journalLayout, error)) error {
	fresh := path + ".new"
	if err := os.Remove(fresh); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	layout, err := makeJournal()
	if err != nil {
		return err
	}
	db, err := openBolt(fresh, bolt.Options{})
	if err != nil {
		return err
	}
	if err := errors.Join(db.Update(func(tx *bolt.Tx) error { return initialise(tx, flow, layout) }), db.Close()); err != nil {
		return err
	}
	if err := os.Rename(fresh, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// verifyFile checks, read-only, that the tree is safe to open.
func verifyFile(ctx context.Context, path string, options Options) error {
	db, err := openBolt(path, bolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	err = catchCorruption(func() error {
		return db.View(func(tx *bolt.Tx) error {
			if err := verifyPages(ctx, tx, path); err != nil {
				return err
			}
			return checkFiles(tx, options)
		})
	})
	return errors.Join(err, db.Close())
}

// openBolt opens the file with this package's settings. bbolt trusts the free list, or rebuilds it
// and crashes on damaged pages, so call verifyFile before opening a file for writing.
func openBolt(path string, options bolt.Options) (db *bolt.DB, err error) {
	options.Timeout = time.Second                 // the directory's lock is held, so nobody else should have the file
	options.NoFreelistSync = true                 // commitTree decides for each commit
	options.FreelistType = bolt.FreelistArrayType // takes the lowest free page first; see space
	var file *os.File
	options.OpenFile = func(name string, flag int, mode os.FileMode) (*os.File, error) {
		file, err = os.OpenFile(name, flag, mode)
		return file, err
	}
	err = catchCorruption(func() error {
		db, err = bolt.Open(path, 0o660, &options)
		return err
	})
	if err != nil {
		_ = file.Close() // bbolt leaks the file if it panics; a second Close is harmless
		return nil, classifyOpenError(err)
	}
	return db, nil
}

// classifyOpenError maps bbolt's errors to ErrLocked or ErrConflict. System errors pass through.
func classifyOpenError(err error) error {
	var system syscall.Errno
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return ErrLocked
	case errors.As(err, &system), errors.Is(err, queue.ErrConflict):
		return err
	}
	return fmt.Errorf("%w: damaged queue.db: %w", queue.ErrConflict, err)
}

// catchCorruption runs f, which reads the memory-mapped file. bbolt panics on a damaged page, and
// an unreadable page causes a memory fault; both become queue.ErrConflict.
func catchCorruption(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: damaged queue.db: %v", queue.ErrConflict, r)
		}
	}()
	return f()
}
