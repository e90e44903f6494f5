package podbuilder

import (
	"testing"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestRabbitMQRunsRepeatedIDsUnlessToldToSkip(t *testing.T) {
	for policy, want := range map[v1alpha1.RepeatedIDPolicy]bool{"": true, v1alpha1.RepeatedIDsRun: true, v1alpha1.RepeatedIDsSkip: false} {
		source := &v1alpha1.JobSource{Spec: v1alpha1.JobSourceSpec{RabbitMQ: v1alpha1.RabbitMQSourceSpec{Queue: "orders", RepeatedIDs: policy}}}
		if got := SourceDocument(source).RabbitMQ.RunRepeatedIDs; got != want {
			t.Errorf("with repeatedIDs %q, RunRepeatedIDs is %v, want %v", policy, got, want)
		}
	}
}
