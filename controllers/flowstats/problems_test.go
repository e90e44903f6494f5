package flowstats

import (
	"testing"

	"github.com/workpulling/workpulling/internal/testkit/problemtest"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestEveryProblemIsPublished(t *testing.T) {
	var alone Snapshot
	for _, report := range problemtest.TroubledReports() {
		next := Snapshot{Stats: report.Stats}
		if !statusDiffers(alone, next) {
			t.Errorf("%v is not published", report.Want)
		}
		if len(report.Want) == 1 {
			alone = next
		}
	}
}

func TestDetailsOfProblemsAreNotPublished(t *testing.T) {
	snapshot := func(text string, flag bool) Snapshot {
		return Snapshot{Stats: &protocolv1.FlowStats{
			State: "Running", QueueAvailable: true, FailingJob: text, WaitingSuspect: "held " + text, TimingOutJob: "a", DelayReason: text,
			FailingJobReason: text, OperatorUnreachable: flag, Jobs: &protocolv1.JobCounts{Outage: flag},
		}}
	}
	if statusDiffers(snapshot("a", false), snapshot("b", true)) {
		t.Error("the status differs")
	}
}
