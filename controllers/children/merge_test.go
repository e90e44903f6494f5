package children

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func TestAnExposedServiceDoesNotGetTheWorkersPort(t *testing.T) {
	ports := []corev1.ServicePort{{Port: 443}, {Port: runtimeconfig.PortTransport}}
	for name, tc := range map[string]struct {
		observed corev1.ServiceSpec
		want     []corev1.ServicePort
	}{
		"cluster IP":    {corev1.ServiceSpec{Type: corev1.ServiceTypeClusterIP}, ports},
		"load balancer": {corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer}, ports[:1]},
		"node port":     {corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort}, ports[:1]},
		"external IP":   {corev1.ServiceSpec{ExternalIPs: []string{"192.0.2.1"}}, ports[:1]},
	} {
		observed := &corev1.Service{Spec: tc.observed}
		Merge(observed, &corev1.Service{Spec: corev1.ServiceSpec{Ports: ports}})
		if diff := cmp.Diff(tc.want, observed.Spec.Ports); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
