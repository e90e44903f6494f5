package standalone

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
)

func TestQuietScreenShowsFailuresAndStalls(t *testing.T) {
	var out strings.Builder
	screen := &Screen{Out: &out, Quiet: true}
	screen.jobFailed("orders", delivery.Failure{Ref: queue.JobRef{MessageID: "s|1"}, Attempt: 2, Worker: "w-0", Reason: "no\x1baddress", DeadLettered: true}, 7)
	var stats endpoint.ProducerStats
	stats.Phase, stats.Intake.Dispatch = delivery.PhaseRunning, true
	for _, stall := range []string{"", "every job fails", "every job fails", ""} {
		stats.Stall = stall
		screen.show([]Status{openFlow(stats)})
	}
	want := "orders: job s|1 failed on w-0, attempt 2: no address; it is now a dead letter (7 earlier failures not shown)\n" +
		"orders: stalled, 0 waiting, 0 running, 0 succeeded, 0 dead letters, 0 jobs/s, 0 of 0 workers ready: every job fails\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestOnlyATerminalShowsTheException(t *testing.T) {
	for live, want := range map[bool]string{true: "1: KeyError\n", false: "1: the handler answered 500\n"} {
		var out strings.Builder
		screen := &Screen{Out: &out, Live: live}
		screen.jobFailed("f", delivery.Failure{Attempt: 1, Reason: "the handler answered 500", FullReason: "the handler answered 500; response: KeyError"}, 0)
		if !strings.HasSuffix(out.String(), want) {
			t.Errorf("got %q, want %q", &out, want)
		}
	}
}
