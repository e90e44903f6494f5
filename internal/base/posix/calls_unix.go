//go:build unix

package posix

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// TryLock takes an exclusive lock that lasts until the file is closed, or returns ErrLocked.
func TryLock(file *os.File) error { return flock(file, unix.LOCK_EX) }

// TryLockShared is TryLock for a lock that other readers may hold too.
func TryLockShared(file *os.File) error { return flock(file, unix.LOCK_SH) }

// Unlock releases a lock at once. Closing the file does not, while a child that is starting has a copy of it.
func Unlock(file *os.File) error { return flock(file, unix.LOCK_UN) }

func flock(file *os.File, mode int) error {
	for {
		switch err := unix.Flock(int(file.Fd()), mode|unix.LOCK_NB); {
		case errors.Is(err, unix.EWOULDBLOCK):
			return ErrLocked
		case !errors.Is(err, unix.EINTR):
			return err
		}
	}
}

// Map maps the start of a file for reading.
func Map(file *os.File, bytes int) ([]byte, error) {
	return unix.Mmap(int(file.Fd()), 0, bytes, unix.PROT_READ, unix.MAP_SHARED)
}

// MapWritable maps the start of a file for reading and writing.
func MapWritable(file *os.File, bytes int) ([]byte, error) {
	return unix.Mmap(int(file.Fd()), 0, bytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}

// Unmap removes a mapping.
func Unmap(memory []byte) error { return unix.Munmap(memory) }

// ReleasePages takes the pages of a file mapping out of the process's resident memory.
func ReleasePages(address, bytes uintptr) { advise(address, bytes, unix.MADV_DONTNEED) }

// PrefetchPages starts to read the pages of a file mapping into the page cache.
func PrefetchPages(address, bytes uintptr) { advise(address, bytes, unix.MADV_WILLNEED) }

// EnableReadAhead lets a fault in a file mapping read the neighbouring pages too.
func EnableReadAhead(address, bytes uintptr) { advise(address, bytes, unix.MADV_NORMAL) }

// DisableReadAhead lets a fault in a file mapping read only its own page.
func DisableReadAhead(address, bytes uintptr) { advise(address, bytes, unix.MADV_RANDOM) }

func advise(address, bytes, advice uintptr) {
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, address, bytes, advice) // only speed and memory depend on it
}

// UnlimitedAddressSpace reports whether the process may map any amount of memory.
func UnlimitedAddressSpace() bool {
	var limit unix.Rlimit
	return unix.Getrlimit(unix.RLIMIT_AS, &limit) == nil && limit.Cur == unix.RLIM_INFINITY
}

// DiskSpace returns the size of the file system of dir, and the bytes that this user can write.
func DiskSpace(dir string) (size, available uint64, err error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return 0, 0, os.NewSyscallError("statfs", err)
	}
	return stat.Blocks * uint64(stat.Bsize), stat.Bavail * uint64(stat.Bsize), nil
}

// DiskUsage returns the bytes that the readable files in dir occupy. Holes do not count.
func DiskUsage(dir string) (bytes int64) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		var stat unix.Stat_t
		if unix.Lstat(filepath.Join(dir, entry.Name()), &stat) == nil {
			bytes += stat.Blocks * 512
		}
	}
	return bytes
}

// SocketIdle reports whether a non-blocking socket is open and has no data. It may consume a byte.
func SocketIdle(fd uintptr) bool {
	var one [1]byte
	_, err := syscall.Read(int(fd), one[:])
	return errors.Is(err, syscall.EAGAIN)
}

// NewGroup returns the attributes of a child that leads its own process group.
func NewGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// NewSession returns the attributes of a child that leads its own session.
func NewSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// SignalGroup sends a signal to every process of a group.
func SignalGroup(group int, signal syscall.Signal) error { return syscall.Kill(-group, signal) }
