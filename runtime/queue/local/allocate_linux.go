package local

import (
	"errors"
	"io"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// allocate reserves disk blocks for a range and extends the file if needed. It keeps existing data.
func allocate(file *os.File, offset, bytes int64) error {
	for {
		err := unix.Fallocate(int(file.Fd()), 0, offset, bytes)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS):
			return writeZeros(file, offset, bytes)
		}
		return os.NewSyscallError("fallocate", err)
	}
}

// syncData is fdatasync: it syncs the file's data, and only the metadata needed to read it.
func syncData(file *os.File) error {
	for {
		if err := unix.Fdatasync(int(file.Fd())); !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// volumeBytes is the size of the volume that holds a directory.
func volumeBytes(dir string) (int64, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return 0, os.NewSyscallError("statfs", err)
	}
	return int64(stat.Blocks) * stat.Bsize, nil
}

// supportsHoles reports whether the file system can punch holes and fill them again. Neither probe
// changes a file that has its first block.
func supportsHoles(file *os.File) bool {
	length, err := file.Seek(0, io.SeekEnd)
	return err == nil && !errors.Is(unix.Fallocate(int(file.Fd()), 0, 0, 1), errors.ErrUnsupported) &&
		!errors.Is(punchHole(file, length, 1), errors.ErrUnsupported)
}

// punchHole gives the blocks of a range back to the volume. The range then reads as zeros.
func punchHole(file *os.File, offset, bytes int64) error {
	return os.NewSyscallError("fallocate", unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, bytes))
}

// firstHole returns an offset below which the file has all its blocks.
func firstHole(file *os.File) int64 {
	offset, _ := file.Seek(0, unix.SEEK_HOLE) // 0 after an error
	return offset
}

// skipHole returns an offset up to which the file reads as zeros from the given one.
func skipHole(file *os.File, offset int64) int64 {
	data, err := file.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return math.MaxInt64
	}
	return max(data, offset)
}
