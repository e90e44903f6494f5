// Package atomicfile replaces small files so that a crash or a full disk leaves either the old or
// the new content.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"

	"github.com/moby/sys/atomicwriter"
)

// Write replaces the file at path. The new content is durable when Write returns nil.
func Write(path string, data []byte, perm os.FileMode) error {
	if err := atomicwriter.WriteFile(path, data, perm); err != nil {
		return err
	}
	if runtime.GOOS == "windows" { // directories cannot be synced there
		return nil
	}
	// The library syncs the file, but not the rename.
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
