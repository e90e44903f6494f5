package flow

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/mesh"
)

// Istio sends mTLS to exactly the ports that the headless Service lists. A strict proxy accepts
// nothing else, and a port that bypasses the proxy cannot accept it.
func TestTheHeadlessServiceListsTheRelayPortIfItIsInTheMesh(t *testing.T) {
	for excluded, want := range map[string][]int32{"": {9443, 9444}, "19444": {9443, 9444}, "9444": {9443}, "8080, 9444": {9443}} {
		flow := &v1alpha1.WorkPullingFlow{}
		flow.Spec.Queue.Type = v1alpha1.QueuePostgreSQL
		if excluded != "" {
			flow.Spec.Producer.Template = &corev1.PodTemplateSpec{}
			flow.Spec.Producer.Template.Annotations = map[string]string{mesh.IstioExcludedPorts: excluded}
		}
		var got []int32
		for _, port := range producerService(flow).Spec.Ports {
			got = append(got, port.Port)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("with %q excluded (-want +got):\n%s", excluded, diff)
		}
	}
}
