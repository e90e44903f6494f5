package postgrestest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Standby starts a second server that follows this one, until it is promoted, and ends with t.
func (s *Server) Standby(t testing.TB) *Server {
	t.Helper()
	dir, err := makeDir()
	if err != nil {
		t.Fatal(err)
	}
	standby := &Server{Dir: dir, programs: s.programs, settings: s.settings, user: s.user}
	t.Cleanup(func() {
		if err := standby.remove(); err != nil {
			t.Errorf("ending the standby: %v", err)
		}
	})
	if err := standby.own(dir); err != nil {
		t.Fatal(err)
	}
	standby.runTool(t, "pg_basebackup", "--dbname="+s.SuperURL("postgres"), "--write-recovery-conf", "--checkpoint=fast", "--no-sync")
	if err := standby.Run(); err != nil {
		t.Fatal(err)
	}
	return standby
}

// Promote makes a standby a primary and waits until it accepts writes. It uses pg_ctl, because a
// session that waits in pg_promote() holds a snapshot, and is cancelled if the remaining log removes
// rows that the snapshot can see.
func (s *Server) Promote(t testing.TB) {
	t.Helper()
	s.runTool(t, "pg_ctl", "promote", "--wait", "--timeout=120")
}

// runTool runs one of PostgreSQL's programs on the server's data directory, as the server's user.
func (s *Server) runTool(t testing.TB, name string, arguments ...string) {
	t.Helper()
	tool := exec.CommandContext(t.Context(), filepath.Join(filepath.Dir(s.programs.postgres), name), append(arguments, "--pgdata="+s.data())...)
	tool.Dir, tool.SysProcAttr, tool.Env = s.Dir, s.attributes(), append(os.Environ(), "HOME="+s.Dir)
	if output, err := tool.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", name, err, output)
	}
}
