package testkit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/base/posix"
)

// Process is a child process. Its methods are safe for concurrent use, also after it has exited.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{}
	err  error  // set before done is closed
	log  string // set by Spawn
}

// Start starts cmd. On Linux, unless cmd has a SysProcAttr, the child leads its own process group
// and the kernel kills it when this process dies.
func Start(cmd *exec.Cmd) (*Process, error) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = childAttributes()
	}
	p := &Process{cmd: cmd, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		// The kernel sends the parent-death signal when the thread that forked ends.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
			close(p.done)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("starting %s: %w", cmd.Path, err)
	}
	return p, nil
}

// StartLogged is Start with the child's output appended to a file. It keeps a cmd.Stdout that is set.
func StartLogged(cmd *exec.Cmd, path string) (*Process, error) {
	log, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("opening the log of %s: %w", cmd.Path, err)
	}
	defer log.Close()
	cmd.Stderr = log
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	return Start(cmd)
}

// Spawn starts a child that is killed when the test ends. A failed test shows the end of its output.
func Spawn(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	p, err := StartLogged(cmd, log)
	if err != nil {
		t.Fatal(err)
	}
	p.log = log
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("the output of %s ends with:\n%s", cmd.Path, Tail(log))
		}
	})
	return p
}

// Output returns what a child of Spawn has printed so far.
func (p *Process) Output() string {
	text, _ := os.ReadFile(p.log) // Spawn has created it
	return string(text)
}

// Tail returns the last 4 KiB of a log, or nothing if it cannot be read.
func Tail(path string) string {
	text, _ := os.ReadFile(path)
	return string(text[max(0, len(text)-4<<10):])
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Exited reports whether the process has exited.
func (p *Process) Exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Wait waits for the exit and returns the error of exec.Cmd.Wait.
func (p *Process) Wait() error {
	<-p.done
	return p.err
}

// State waits for the exit and describes it.
func (p *Process) State() *os.ProcessState {
	<-p.done
	return p.cmd.ProcessState
}

// Signal signals the process, but not its group. It returns os.ErrProcessDone after the exit.
func (p *Process) Signal(signal os.Signal) error { return p.cmd.Process.Signal(signal) }

// Stop sends a signal, and waits for the exit.
func (p *Process) Stop(signal os.Signal) {
	_ = p.Signal(signal) // it may have ended
	<-p.done
}

// Kill kills the process, and its group if it leads one, and waits for the exit. p may be nil.
func (p *Process) Kill() {
	if p == nil || p.Exited() {
		return
	}
	_ = posix.SignalGroup(p.PID(), syscall.SIGKILL) // fails if it leads no group
	_ = p.cmd.Process.Kill()                        // fails if it has just exited
	<-p.done
}

// AwaitExit waits for the exit. After timeout it kills the process and returns an error.
func (p *Process) AwaitExit(timeout time.Duration) error {
	select {
	case <-p.done:
		return nil
	case <-time.After(timeout):
		p.Kill()
		return fmt.Errorf("%s did not exit within %s", p.cmd.Path, timeout)
	}
}

// AwaitReady polls probe until it returns nil. It fails early if the process exits.
func (p *Process) AwaitReady(ctx context.Context, timeout time.Duration, probe func() error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var exited error
	err := Poll(ctx, 20*time.Millisecond, func() error {
		err := probe()
		if err != nil && p.Exited() {
			exited = fmt.Errorf("%s ended early (%s)", p.cmd.Path, p.State())
			cancel()
		}
		return err
	})
	return errors.Join(exited, err)
}
