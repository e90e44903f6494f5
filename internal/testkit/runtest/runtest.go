// Package runtest starts `workpulling run` for tests.
package runtest

import (
	"context"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

// Run is a process of the program, usually `workpulling run`.
type Run struct {
	*testkit.Process
	log string
}

// Start starts cmd, and kills it when the test ends. A failed test shows all its output.
func Start(t testing.TB, cmd *exec.Cmd) *Run {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	process, err := testkit.StartLogged(cmd, log)
	if err != nil {
		t.Fatal(err)
	}
	r := &Run{Process: process, log: log}
	t.Cleanup(func() {
		r.Kill()
		if t.Failed() {
			t.Logf("%s printed:\n%s", cmd, r.Output())
		}
	})
	return r
}

// Output returns what the process has printed so far.
func (r *Run) Output() string {
	text, _ := os.ReadFile(r.log) // Start has created it
	return string(text)
}

// Stop sends a signal, and waits for the exit.
func (r *Run) Stop(signal os.Signal) {
	_ = r.Signal(signal) // it may have ended
	<-r.Done()
}

// Socket returns the path of the intake's socket in a data directory.
func Socket(data string) string { return filepath.Join(data, "run", "intake.sock") }

// Intake returns a client of that socket. It keeps no connection, so it also reaches the next run.
func Intake(data string) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", Socket(data))
		},
	}}
}
