package launcher

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/procfs"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// tool is a command that writes its pid to a FIFO of its job, and ignores SIGTERM.
const tool = `sh -c 'trap "" TERM; echo $$ >"$0"; exec sleep 600' "$DIR/pid$WORKPULLING_MESSAGE_ID" >/dev/null 2>&1`

// startScript gives a script with tool to a launcher of sh, and returns the tool's pid.
func (s *sidecar) startScript(st *stream, id uint64, script string) (pid int) {
	for _, program := range []string{"setsid", "timeout", "bash"} {
		if _, err := exec.LookPath(program); err != nil {
			s.t.Skip("needs " + program)
		}
	}
	open := s.fifo(fmt.Sprint("pid", id))
	st.deliver(&appv1.Delivery{Id: id, MessageId: fmt.Sprint(id), Payload: []byte(script), TimeoutMilliseconds: 20})
	if _, err := fmt.Fscan(open(), &pid); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		if running(pid) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	return pid
}

func running(pid int) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	stat, err := p.Stat()
	return err == nil && stat.State != "Z" && stat.State != "X"
}

func TestStopEndsAllDescendantsOfThatJobOnly(t *testing.T) {
	for name, script := range map[string]string{
		"own group":                  "timeout 600 " + tool + "; true",
		"own session":                "setsid " + tool + " & wait",
		"daemon without environment": "(env -i setsid " + tool + " &); sleep 600",
		"child without the mark":     `bash -c 'ulimit -x unlimited; setsid "$@" & wait' - ` + tool,
	} {
		t.Run(name, func(t *testing.T) {
			s := newSidecar(t)
			stop, wait := s.launch("sh")
			st := s.accept()
			finish := s.fifo("finish")
			daemon := s.startScript(st, 1, "setsid "+tool+` & : >"$DIR/finish"`)
			own, other := s.startScript(st, 2, script), s.startScript(st, 3, script)
			finish()
			st.expect(confirmed(1, ""))

			st.send(&appv1.SidecarFrame{Cancellations: []*appv1.Cancellation{{DeliveryId: 2}}})
			st.receive()
			if running(own) || !running(other) || !running(daemon) {
				t.Errorf("running: the job's tool %v, another job's %v, a daemon %v", running(own), running(other), running(daemon))
			}
			stop()
			st.end()
			_, killed, _ := strings.Cut(wait(), "[2] launcher: attempt 0: killed ")
			if !strings.Contains(killed, fmt.Sprintf("(pid %d)", own)) {
				t.Errorf("the log does not name pid %d:\n%s", own, wait())
			}
			if running(other) || !running(daemon) {
				t.Errorf("running without the sidecar: a job's tool %v, a daemon %v", running(other), running(daemon))
			}
		})
	}
}

func TestWhatACommandLeavesBehind(t *testing.T) {
	for name, tc := range map[string]struct {
		wrapper, end string
		survives     bool
	}{
		"background work":          {"", "exit 0", false},
		"a daemon after a failure": {"setsid ", "exit 1", true},
		"a tool after a signal":    {"timeout 600 ", "kill -9 $$", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSidecar(t)
			stop, wait := s.launch("sh")
			st := s.accept()
			finish := s.fifo("finish")
			pid := s.startScript(st, 1, tc.wrapper+tool+` & : >"$DIR/finish"; `+tc.end)
			finish()
			st.receive()
			survived := running(pid)
			stop()
			st.end()
			if logged := strings.Contains(wait(), fmt.Sprintf("(pid %d)", pid)); survived != tc.survives || logged == survived {
				t.Errorf("survived = %v, with the log:\n%s", survived, wait())
			}
		})
	}
}

func TestADetachedToolCanCleanUpAfterItsCommandHasEnded(t *testing.T) {
	s := newSidecar(t)
	started, cleaned := s.fifo("started"), s.fifo("cleaned")
	s.launch("sh", "-c", `setsid sh -c "$0" >/dev/null 2>&1 & wait`,
		`trap 'true >"$DIR/cleaned"; exit' TERM; : >"$DIR/started"; while :; do sleep 0.01; done`)
	st := s.accept()
	st.deliver(&appv1.Delivery{Id: 1})
	started()
	st.send(&appv1.SidecarFrame{Cancellations: []*appv1.Cancellation{{DeliveryId: 1}}})
	cleaned()
	st.expect(failed(nack, "the job was cancelled, and the command was ended by signal 15 (terminated)", "", 0))
}
