package posix

import (
	"errors"
	"os"
	"syscall"
)

// calls_unix.go documents these functions.

func TryLock(*os.File) error                    { return errors.ErrUnsupported }
func TryLockShared(*os.File) error              { return errors.ErrUnsupported }
func Unlock(*os.File) error                     { return errors.ErrUnsupported }
func Map(*os.File, int) ([]byte, error)         { return nil, errors.ErrUnsupported }
func MapWritable(*os.File, int) ([]byte, error) { return nil, errors.ErrUnsupported }
func Unmap([]byte) error                        { return errors.ErrUnsupported }
func ReleasePages(_, _ uintptr)                 {}
func PrefetchPages(_, _ uintptr)                {}
func EnableReadAhead(_, _ uintptr)              {}
func DisableReadAhead(_, _ uintptr)             {}
func UnlimitedAddressSpace() bool               { return false }
func DiskSpace(string) (_, _ uint64, _ error)   { return 0, 0, errors.ErrUnsupported }
func DiskUsage(string) int64                    { return 0 }
func SocketIdle(uintptr) bool                   { return false }
func NewGroup() *syscall.SysProcAttr            { return nil }
func NewSession() *syscall.SysProcAttr          { return nil }
func SignalGroup(int, syscall.Signal) error     { return errors.ErrUnsupported }
