package producer

import (
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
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
