package launcher

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/workpulling/workpulling/sidecar/worker/proctree"
)

const (
	// maxLinger is how long children may keep running after the command has exited.
	maxLinger = time.Second
	// maxPipeBytes is the most that an unprivileged process can make a pipe hold.
	maxPipeBytes = 1 << 20
	// maxNamesRunes limits a list of processes in the log.
	maxNamesRunes = 500
)

// longAgo is a deadline that has passed.
var longAgo = time.Unix(1, 0)

// process is one run of a command, in a process group of its own.
type process struct {
	argv, environ  []string
	stdin          *os.File
	stdout, stderr io.Writer
	// grace is the time between SIGTERM and SIGKILL.
	grace time.Duration
	track func(*proctree.Tree) (untrack func())
	logf  func(format string, args ...any)
	// signals are passed to the command alone, because most would end its children.
	signals <-chan syscall.Signal
	// shutdown asks for SIGTERM without SIGKILL, which is left to whoever stops the launcher.
	shutdown <-chan struct{}
}

// run returns when the command has exited, its group has ended and its output is read. If ctx ends
// first or a signal ends the command, all of its descendants are ended too. An error means that the
// command could not be run.
func (p process) run(ctx context.Context) (*os.ProcessState, error) {
	// os/exec would either wait for every holder of a pipe, or drop unread output at a deadline.
	stdout, err := newPipe(p.stdout)
	if err != nil {
		return nil, err
	}
	defer stdout.finish()
	stderr, err := newPipe(p.stderr)
	if err != nil {
		return nil, err
	}
	defer stderr.finish()
	command := exec.Command(p.argv[0], p.argv[1:]...)
	command.Env, command.Stdin, command.Stdout, command.Stderr = p.environ, p.stdin, stdout.writer, stderr.writer
	tree, err := proctree.Start(command)
	if err != nil {
		return nil, err
	}
	if p.track != nil {
		defer p.track(tree)()
	}
	stdout.writer.Close()
	stderr.writer.Close()
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		err = command.Wait()
	}()

	scope, grace := proctree.All, p.grace
	signalled := p.forwardSignals(ctx, command.Process, exited)
	if isClosed(exited) {
		if command.ProcessState.ExitCode() >= 0 {
			scope = proctree.Group // a command may leave a daemon for later jobs
		}
		// If the drain signal has ended a wrapper script, its children need time for a checkpoint.
		if scope == proctree.Group || !signalled {
			grace = min(grace, maxLinger)
		}
	}
	if scope == proctree.All {
		if names := tree.Terminate(); len(names) > 0 {
			p.logf("sent SIGTERM to %.*s", maxNamesRunes, strings.Join(names, ", "))
		}
		if isClosed(p.shutdown) {
			awaitClosed(ctx, exited)
			tree.Wait(ctx, scope)
		}
	}
	deadline, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	awaitClosed(deadline, exited)
	tree.Wait(deadline, scope)
	awaitClosed(deadline, stdout.done, stderr.done)
	select {
	case <-stdout.done:
	default:
		if scope == proctree.Group {
			p.logf("a background process still has standard output open, and what it writes from now on is not part of the result")
		}
	}
	p.kill(tree, scope, grace)
	_ = command.Process.Kill() // in case it has left its group and has no mark
	<-exited
	if command.ProcessState == nil {
		return nil, err
	}
	return command.ProcessState, nil
}

// forwardSignals returns when the command has exited or has to stop, and reports whether it sent any.
func (p process) forwardSignals(ctx context.Context, to *os.Process, exited <-chan struct{}) (sent bool) {
	for {
		select {
		case signal := <-p.signals:
			p.logf("the worker drains; sending signal %d (%v)", int(signal), signal)
			_ = to.Signal(signal) // fails if the command has exited
			sent = true
			continue
		case <-exited:
		case <-p.shutdown:
		case <-ctx.Done():
		}
		return sent
	}
}

func isClosed(channel <-chan struct{}) bool {
	select {
	case <-channel:
		return true
	default:
		return false
	}
}

// kill ends the processes that have outlasted the grace period, and logs them.
func (p process) kill(tree *proctree.Tree, scope proctree.Scope, grace time.Duration) {
	killed, err := tree.Kill(scope)
	if len(killed) > 0 {
		since := "SIGTERM"
		if scope == proctree.Group {
			since = "the command exited; a command must wait for its background work"
		}
		p.logf("killed %.*s, still running %v after %s", maxNamesRunes, strings.Join(killed, ", "), grace, since)
	}
	if err != nil {
		p.logf("processes of the job may still be running: %v", err)
	} else if scope == proctree.All && tree.Mark == 0 {
		p.logf("daemons of the job may still be running: this system cannot mark a job's processes")
	}
}

// awaitClosed returns when every channel is closed, or when ctx ends.
func awaitClosed(ctx context.Context, channels ...chan struct{}) {
	for _, channel := range channels {
		select {
		case <-channel:
		case <-ctx.Done():
		}
	}
}

// pipe copies one output of a command.
type pipe struct {
	reader, writer *os.File
	done           chan struct{}
}

func newPipe(to io.Writer) (*pipe, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	p := &pipe{reader: reader, writer: writer, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		if _, err := io.Copy(to, reader); errors.Is(err, os.ErrDeadlineExceeded) {
			rest := make([]byte, maxPipeBytes)
			_, _ = to.Write(rest[:readAvailable(reader, rest)])
		}
	}()
	return p, nil
}

// finish copies what the pipe holds now and closes it, even if a process that has left the group
// keeps it open.
func (p *pipe) finish() {
	p.writer.Close()
	_ = p.reader.SetReadDeadline(longAgo)
	<-p.done
	p.reader.Close()
}
