package client

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestStatusShowsHowAPoolScales(t *testing.T) {
	autoscaling := v1alpha1.AutoscalingSpec{MinReplicas: ptr.To[int32](1), MaxReplicas: 6}
	for name, tc := range map[string]struct {
		namespace, reason string
		spec              v1alpha1.AutoscalingSpec
		want              Pool
	}{
		"fixed size":       {namespace: "shop", reason: v1alpha1.ReasonNoAutoscaler},
		"an HPA":           {namespace: "shop", reason: v1alpha1.ReasonAutoscalerActive, want: Pool{Scaling: "why"}},
		"spec.autoscaling": {"shop", v1alpha1.ReasonMetricsUnknown, autoscaling, Pool{Autoscaling: ReplicaRange{1, 6}, Scaling: "why"}},
		"standalone":       {spec: autoscaling},
	} {
		t.Run(name, func(t *testing.T) {
			o := healthy()
			o.namespace, o.pools[0].Spec.Autoscaling = tc.namespace, tc.spec
			if tc.reason != "" {
				o.pools[0].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionScalingActive, Reason: tc.reason, Message: "why"}}
			}
			tc.want.Name, tc.want.Desired, tc.want.Ready = "p", 1, 1
			if diff := cmp.Diff([]Pool{tc.want}, o.status().Pools); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
