//go:build unix

package launcher

import (
	"os"
	"syscall"
)

// readAvailable reads what a pipe of os.Pipe holds. It does not wait, and ignores the deadline.
func readAvailable(pipe *os.File, into []byte) (n int) {
	if raw, err := pipe.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { n, _ = syscall.Read(int(fd), into) })
	}
	return max(n, 0)
}
