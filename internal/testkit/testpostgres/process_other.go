//go:build !linux

package testpostgres

import "syscall"

// attributes has no parent-death signal on this system, so a server outlives a test that is killed.
func (s *Server) attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Credential: s.user, Setpgid: true}
}
