package delivery

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestExecutionsMeasureTheHandler(t *testing.T) {
	for name, tc := range map[string]struct {
		settlement protocol.Settlement
		want       Executions
	}{
		"a success":            {protocol.Settlement{Outcome: protocol.Confirmed, Duration: time.Second}, Executions{1, 1e6}},
		"a failure":            {protocol.Settlement{Outcome: protocol.Nacked, Duration: time.Second}, Executions{1, 1e6}},
		"an unknown duration":  {protocol.Settlement{Outcome: protocol.Confirmed}, Executions{1, 8e6}},
		"a job that never ran": {protocol.Settlement{Outcome: protocol.HandedBack}, Executions{}},
	} {
		var got Executions
		got.record(10*time.Second, &job{sentAt: 2 * time.Second}, &tc.settlement)
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestExecutionsOfAPoolOutlastItsWorkers(t *testing.T) {
	w := newWorld(t, nil)
	worker := w.worker("a", nil).serve(confirmAll)
	w.submit(w.producer(10), "", 6)
	pool := w.ctl.Stats().Bindings[0].Worker.Pool
	worker.kill()
	w.advance(time.Minute)
	w.equal("executions", w.ctl.Stats().Executions[pool].Count, 6)
}
