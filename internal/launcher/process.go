package launcher

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/workpulling/workpulling/internal/posix"
)

const (
	// maxLinger is how long children may keep writing after the command has exited.
	maxLinger = time.Second
	// maxPipeBytes is the most that an unprivileged process can make a pipe hold.
	maxPipeBytes = 1 << 20
)

// longAgo is a deadline that has passed.
var longAgo = time.Unix(1, 0)

// process is one run of a command, in a process group of its own.
type process struct {
	argv, environ  []string
	stdin          []byte
	stdout, stderr io.Writer
	// grace is the time between SIGTERM and SIGKILL.
	grace      time.Duration
	trackGroup func(group int) (untrack func())
}

// run returns when the command has exited, its group is killed and its output is read. The end of
// ctx stops the group. An error means that the command could not be run.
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
	command.Env, command.Stdout, command.Stderr = p.environ, stdout.writer, stderr.writer
	command.SysProcAttr = posix.NewGroup()
	stdin, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := command.Start(); err != nil {
		return nil, err
	}
	group := command.Process.Pid
	if p.trackGroup != nil {
		defer p.trackGroup(group)()
	}
	// The errors of signals mean that the group is gone already.
	defer func() { _ = posix.SignalGroup(group, syscall.SIGKILL) }()
	stdout.writer.Close()
	stderr.writer.Close()
	go func() {
		_, _ = stdin.Write(p.stdin) // a command need not read; Wait closes the pipe
		stdin.Close()
	}()
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		err = command.Wait()
	}()

	var deadline <-chan time.Time
	select {
	case <-exited:
		deadline = time.After(min(p.grace, maxLinger))
	case <-ctx.Done():
		_ = posix.SignalGroup(group, syscall.SIGTERM)
		deadline = time.After(p.grace)
	}
	if !allClosed(deadline, exited, stdout.done, stderr.done) {
		_ = posix.SignalGroup(group, syscall.SIGKILL)
		_ = command.Process.Kill() // in case it has moved to another group
		<-exited
	}
	if command.ProcessState == nil {
		return nil, err
	}
	return command.ProcessState, nil
}

// allClosed reports whether every channel is closed before the deadline.
func allClosed(deadline <-chan time.Time, channels ...chan struct{}) bool {
	for _, channel := range channels {
		select {
		case <-channel:
		case <-deadline:
			return false
		}
	}
	return true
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
