//go:build !linux

package testkit

import "errors"

var errNoMounts = errors.New("small volumes need Linux")

// MountMemory fails on this system.
func MountMemory(string, int) error { return errNoMounts }

// Unmount fails on this system.
func Unmount(string) error { return errNoMounts }

// Detach fails on this system.
func Detach(string) error { return errNoMounts }
