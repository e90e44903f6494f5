//go:build !linux

package local

import (
	"errors"
	"os"
)

// allocate gives the blocks of a range to the file, which grows to hold it. Nothing may be there yet.
func allocate(file *os.File, offset, bytes int64) error { return writeZeros(file, offset, bytes) }

func syncData(file *os.File) error { return file.Sync() }

// volumeBytes is not known here: a volume is taken for a large one.
func volumeBytes(string) (int64, error) { return 1 << 40, nil }

func supportsHoles(*os.File) bool { return false }

func punchHole(*os.File, int64, int64) error { return errors.ErrUnsupported }

func firstHole(*os.File) int64 { return 0 }

func skipHole(_ *os.File, offset int64) int64 { return offset }
