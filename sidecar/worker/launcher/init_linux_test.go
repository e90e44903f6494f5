package launcher

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

func TestAsPID1ItReapsOrphansForwardsSIGTERMAndLeavesNothingBehind(t *testing.T) {
	s := newSidecar(t)
	open := s.fifo("started")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// kill -0 succeeds for a zombie, so the loop ends only when the orphan has been reaped.
	container := exec.Command(self, "sh", "-c", `
		orphan=$(true & echo $!)
		while kill -0 "$orphan" 2>/dev/null; do sleep 0.01; done
		exec sleep 600 3>"$DIR/started"`)
	container.Env = append(os.Environ(), envMainSocket+"="+s.socket, "DIR="+filepath.Dir(s.socket))
	container.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	if err := container.Start(); err != nil {
		t.Skipf("needs a PID namespace: %v", err)
	}
	t.Cleanup(func() { _ = container.Process.Kill() })
	st := s.accept()
	st.deliver(&appv1.Delivery{Id: 1})
	command := open()
	if err := container.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	st.expect(&appv1.AppFrame{Leaving: true})
	if err := container.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = container.Wait()
	_, _ = io.ReadAll(command)
}
