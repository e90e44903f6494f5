//go:build !windows

package launcher

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// signalNamed returns 0 for an unknown name.
func signalNamed(name string) syscall.Signal { return unix.SignalNum(name) }
