package producer

import (
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestASuspendedSourceIsPausedWithoutAPodOrABroker(t *testing.T) {
	r := sourceRegistry{document: func() runtimeconfig.Producer {
		return runtimeconfig.Producer{Sources: []runtimeconfig.ProducerSource{{Name: "no-pod", Suspended: true}, {Name: "no-broker", Suspended: true}}}
	}}
	report := &protocolv1.SourceStatus{Name: "no-broker", Reason: runtimeconfig.SourceBrokerUnreachable}
	r.note(&sourcePod{}, report, nil)
	got := r.statuses()
	if len(got) != 2 || got[0].GetReason() != runtimeconfig.SourcePaused || got[1].GetReason() != runtimeconfig.SourcePaused {
		t.Errorf("statuses are %v, want both paused", got)
	}
	if report.GetReason() != runtimeconfig.SourceBrokerUnreachable {
		t.Errorf("the pod's report was changed to %v", report)
	}
}

func TestSuspendDispatchStopsJobsAndSourcesWithEveryIntake(t *testing.T) {
	for _, intake := range []runtimeconfig.Intake{runtimeconfig.IntakeOpen, runtimeconfig.IntakeDraining, runtimeconfig.IntakeSuspended} {
		stats := endpoint.ProducerStats{
			Intake: intakeOf(runtimeconfig.Producer{Intake: intake, SuspendDispatch: true}),
			Phase:  delivery.PhaseRunning,
		}
		if want := (delivery.SetIntake{Open: intake == runtimeconfig.IntakeOpen}); stats.Intake != want {
			t.Errorf("%s: got %+v, want %+v", intake, stats.Intake, want)
		}
		if _, message := new(sourceRegistry).paused(stats); message != "the flow is suspended" {
			t.Errorf("%s: sources are told %q", intake, message)
		}
	}
}
