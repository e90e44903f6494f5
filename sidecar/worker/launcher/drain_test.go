//go:build unix

package launcher

import (
	"testing"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

func TestCommandsAnswerADrain(t *testing.T) {
	const delay, success = appv1.Result_RESULT_DELAY, appv1.Result_RESULT_CONFIRMED
	for name, tc := range map[string]struct {
		trap     string
		shutdown bool
		want     appv1.Result
	}{
		"no handler":              {":", false, delay},
		"exit code 75":            {"trap 'exit 75' USR1", false, delay},
		"a checkpoint":            {"trap 'workpulling-job save-checkpoint; exit 1' USR1", false, delay},
		"as FFmpeg does":          {"trap 'exit 255' USR1", false, delay},
		"a killed child":          {"trap 'exit 137' USR1", false, nack},
		"killed after saving":     {"trap 'workpulling-job save-checkpoint; kill -9 $$' USR1", false, nack},
		"reads the deadline":      {`trap '[ "$(workpulling-job draining)" -gt 3000 ]; exit $?' USR1`, false, success},
		"not draining":            {`trap 'workpulling-job draining; [ $? = 3 ]; exit $?' TERM`, true, success},
		"saves after SIGTERM":     {"trap 'workpulling-job save-checkpoint; exit $?' TERM", true, success},
		"SIGTERM does not reject": {"trap 'exit 65' TERM", true, nack},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSidecar(t)
			started := s.fifo("started")
			stop, _ := s.launch("sh", "-c", tc.trap+`; exec 3>"$DIR/started"; while :; do sleep 0.01; done`)
			st := s.accept()
			st.deliver(&appv1.Delivery{Id: 1})
			started()
			if tc.shutdown {
				stop()
			} else {
				st.send(&appv1.SidecarFrame{Drain: &appv1.DrainNotice{Draining: true, Signal: "SIGUSR1", DeadlineMilliseconds: new(int64(3600_000))}})
			}
			frame := st.receive()
			for ; len(frame.GetOutcomes()) == 0; frame = st.receive() {
				if len(frame.GetReports()) > 0 {
					st.send(&appv1.SidecarFrame{CheckpointReplies: []*appv1.CheckpointReply{{DeliveryId: 1}}})
				}
			}
			if got := frame.GetOutcomes()[0]; got.GetResult() != tc.want {
				t.Errorf("outcome %v, want %v", got, tc.want)
			}
		})
	}
}
