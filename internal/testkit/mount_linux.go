package testkit

import (
	"fmt"
	"syscall"
)

// MountMemory makes a directory a volume of that size. It needs root.
func MountMemory(dir string, megabytes int) error {
	return syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm,mode=0700", megabytes))
}

// Unmount undoes MountMemory. It fails while a file of the volume is open.
func Unmount(dir string) error { return syscall.Unmount(dir, 0) }

// Detach is Unmount for a volume that may still be in use.
func Detach(dir string) error { return syscall.Unmount(dir, syscall.MNT_DETACH) }
