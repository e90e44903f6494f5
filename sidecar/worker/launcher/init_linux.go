package launcher

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// runAsInit does nothing unless this process is PID 1. In that case it runs the same command line
// as a child, forwards SIGTERM and SIGINT, and reaps orphans until the child exits. Reaping in the
// launcher's own process would take exit codes away from os/exec. When PID 1 exits, the kernel
// kills every other process of the container.
func runAsInit() (code int, wasInit bool) {
	if os.Getpid() != 1 {
		return 0, false
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	child, err := os.StartProcess(os.Args[0], os.Args, &os.ProcAttr{Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
	if err != nil {
		fmt.Fprintln(os.Stderr, "launcher:", err)
		return 1, true
	}
	go func() {
		for received := range signals {
			_ = child.Signal(received) // fails only if the child has exited
		}
	}()
	for {
		var status syscall.WaitStatus
		switch pid, err := syscall.Wait4(-1, &status, 0, nil); {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			fmt.Fprintln(os.Stderr, "launcher: waiting for processes:", err)
			return 1, true
		case pid == child.Pid && status.Signaled():
			return 128 + int(status.Signal()), true
		case pid == child.Pid:
			return status.ExitStatus(), true
		}
	}
}
