//go:build !linux

package proctree

func markChildren() (mark uint64, unmark func()) { return 0, func() {} }
