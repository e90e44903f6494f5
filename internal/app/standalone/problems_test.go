package standalone

import (
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/testkit/problemtest"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

func TestScreenShowsEveryProblemOnce(t *testing.T) {
	inOtherWords := map[string]string{
		v1alpha1.ReasonJobsStalled: "no credit", v1alpha1.ReasonCallbackFailed: "status 502", v1alpha1.ReasonJobsDeadLettered: "1 dead letters",
	}
	for _, report := range problemtest.TroubledReports() {
		var stats endpoint.ProducerStats
		stats.Epoch = 1
		stats.DeadLetters = report.Stats.DeadLetters
		status := statusOf(flowstate.Flow{Name: "f"}, time.Unix(1, 0), stats, report.Stats)
		if len(status.Problems) != len(report.Want) {
			t.Errorf("got %v, want %v", status.Problems, report.Want)
		}
		var out strings.Builder
		screen := &Screen{Out: &out}
		screen.show([]Status{status})
		screen.show([]Status{status})
		for _, p := range status.Problems {
			want, found := inOtherWords[p.Reason]
			if !found {
				want = p.Message()
			}
			if strings.Count(out.String(), want) != 1 {
				t.Errorf("%v: want %q once in:\n%s", report.Want, want, &out)
			}
		}
	}
}
