package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/workpulling/workpulling/internal/base/posix"
)

// makeDir creates a directory and its missing parents, each synced into its own parent.
func makeDir(dir string) error {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is not a directory", dir)
	}
	if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	if err := makeDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o770); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return syncDir(parent)
}

// syncDir makes the names in a directory durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		return errors.Join(fmt.Errorf("syncing the directory: %w", err), d.Close())
	}
	return d.Close()
}

// dirLock is an exclusive lock that ends with its process.
type dirLock struct{ file *os.File }

const lockPoll = 20 * time.Millisecond

// lockDir takes the lock, and records holder for the error message of other processes.
func lockDir(ctx context.Context, path, holder string, wait time.Duration) (*dirLock, error) {
	if wait == 0 {
		wait = DefaultLockWait
	}
	ctx, cancel := context.WithTimeout(ctx, max(wait, 0))
	defer cancel()
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o660)
	if err != nil {
		return nil, err
	}
	poll := time.NewTicker(lockPoll)
	defer poll.Stop()
	for {
		err := posix.TryLock(file)
		switch {
		case err == nil:
			l := &dirLock{file}
			l.recordHolder(holder)
			return l, nil
		case !errors.Is(err, posix.ErrLocked):
			return nil, errors.Join(fmt.Errorf("locking: %w", err), file.Close())
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return nil, errors.Join(lockedBy(file), file.Close())
		}
	}
}

func (l *dirLock) release() error { return l.file.Close() }

// maxHolderBytes limits how much of the holder's name is read.
const maxHolderBytes = 256

// recordHolder writes the holder's name to the lock file. The name is only diagnostic, so errors
// such as a full volume are ignored. Truncating first avoids naming the previous holder.
func (l *dirLock) recordHolder(holder string) {
	if l.file.Truncate(0) == nil {
		_, _ = l.file.WriteAt([]byte(holder), 0)
	}
}

// lockedBy returns ErrLocked, with the holder's name if the lock file has a readable one.
func lockedBy(file *os.File) error {
	raw := make([]byte, maxHolderBytes)
	n, _ := file.ReadAt(raw, 0)
	holder := string(raw[:n])
	if holder == "" || !utf8.ValidString(holder) || strings.ContainsFunc(holder, unicode.IsControl) {
		return ErrLocked
	}
	return fmt.Errorf("%w: %s", ErrLocked, holder)
}

// thisProcess returns the default for Options.Holder.
func thisProcess() string {
	host, err := os.Hostname()
	if err != nil {
		return fmt.Sprintf("process %d", os.Getpid())
	}
	return fmt.Sprintf("process %d on host %s", os.Getpid(), host)
}
