//go:build !linux

package local

import (
	"errors"
	"os"
)

// allocate reserves disk blocks for a range and extends the file if needed. It overwrites the range.
func allocate(file *os.File, offset, bytes int64) error { return writeZeros(file, offset, bytes) }

func syncData(file *os.File) error { return file.Sync() }

// volumeBytes assumes a large volume, because the size is unknown on this platform.
func volumeBytes(string) (int64, error) { return 1 << 40, nil }

func supportsHoles(*os.File) bool { return false }

func punchHole(*os.File, int64, int64) error { return errors.ErrUnsupported }

func firstHole(*os.File) int64 { return 0 }

func skipHole(_ *os.File, offset int64) int64 { return offset }
