package crash

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/workpulling/workpulling/internal/testkit"
)

// process is one running program. The kernel kills it when this process dies, also by kill -9.
type process struct {
	*testkit.Process
	holds int // pauses that go on, guarded by the container
}

// command says what to run.
type command struct {
	program string
	args    []string
	env     []string // all of it; nothing is inherited
	log     string   // file that both outputs are appended to
}

// startProcess starts a program in a process group of its own, so that a Ctrl-C of the terminal does not reach it.
func startProcess(c command) (*process, error) {
	cmd := exec.Command(c.program, c.args...)
	cmd.Env = c.env
	p, err := testkit.StartLogged(cmd, c.log)
	if err != nil {
		return nil, err
	}
	return &process{Process: p}, nil
}

// signal sends a signal; a process that has ended already is no error.
func (p *process) signal(s syscall.Signal) error {
	if err := p.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("sending %s to process %d: %w", s, p.PID(), err)
	}
	return nil
}
