package client

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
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

func TestStatusHasNoCountsBeforeTheQueueIsLoaded(t *testing.T) {
	for name, tc := range map[string]struct {
		report *report
		want   *Counts
	}{
		"the operator's report": {},
		"the first load":        {report: &report{State: runtimeconfig.StateLoading}},
		"a reload":              {&report{State: runtimeconfig.StateLoading, Counts: &Counts{Runnable: 7}}, &Counts{Runnable: 7}},
	} {
		t.Run(name, func(t *testing.T) {
			o := healthy()
			o.report, o.flow.Status = tc.report, v1alpha1.WorkPullingFlowStatus{Conditions: []metav1.Condition{
				{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonInsufficientMemory},
				{Type: v1alpha1.ConditionProducerAvailable, Status: metav1.ConditionTrue},
			}}
			got := o.status()
			if diff := cmp.Diff(tc.want, got.Counts); diff != "" || got.State != runtimeconfig.StateLoading {
				t.Errorf("state %s, counts (-want +got):\n%s", got.State, diff)
			}
		})
	}
}
