//go:build !linux

package testkit

import "syscall"

// childAttributes leaves the child in this process group, so that Ctrl-C ends it too.
func childAttributes() *syscall.SysProcAttr { return nil }
