package flowstate

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit/problemtest"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// The tests of all views use these reports, so a row without one would go untested.
func TestEveryRowHasATroubledReport(t *testing.T) {
	reports := problemtest.TroubledReports()
	for _, r := range table {
		finds := func(report problemtest.TroubledReport) bool {
			return slices.Contains(r.reasons, r.find(Flow{}, report.Stats).Reason)
		}
		if r.condition != "" && !slices.ContainsFunc(reports, finds) {
			t.Errorf("no report has %v", r.reasons)
		}
	}
}

func TestAFailingJobIsNamedOnce(t *testing.T) {
	s := &protocolv1.FlowStats{State: "Running", QueueAvailable: true, FailingJob: "a", TimingOutJob: "a"}
	if diff := cmp.Diff([]Problem{Flow{}.timingOut(s)}, Flow{}.Problems(s)); diff != "" {
		t.Error(diff)
	}
}
