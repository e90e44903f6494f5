package flow

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/test/builders"
)

func TestReconcilingAndStalled(t *testing.T) {
	halt := func(o *observation) {
		o.stats.Stats.State, o.stats.Stats.FailureStage, o.stats.Stats.FailureReason = "Failed", "Protocol", "corrupt row"
	}
	refuse := func(reason string) func(*observation) {
		return func(o *observation) {
			o.pod, o.pods, o.stats.Connected, o.refusal = nil, nil, false, flowstate.Problem{Reason: reason}
		}
	}
	oldRuntime := func(o *observation) {
		o.pods[0].Annotations = map[string]string{v1alpha1.AnnotationRuntimeRevision: "old"}
	}
	for name, tc := range map[string]struct {
		change func(*observation)
		want   string
	}{
		"serving": {func(*observation) {}, ""},
		"suspended": {func(o *observation) {
			o.flow.Spec.Suspend, o.stats.Stats.State = v1alpha1.SwitchEnabled, runtimeconfig.StateSuspended
		}, ""},
		"suspending":            {func(o *observation) { o.flow.Spec.Suspend = v1alpha1.SwitchEnabled }, "Reconciling/ConfigurationPending"},
		"resuming":              {func(o *observation) { o.stats.Stats.State = runtimeconfig.StateSuspended }, "Reconciling/Suspended"},
		"edited":                {func(o *observation) { o.stats.Stats.ConfigHash = "old" }, "Reconciling/ConfigurationPending"},
		"old template":          {func(o *observation) { o.pods[0].Labels = map[string]string{v1alpha1.LabelRevision: "old"} }, "Reconciling/RollingOut"},
		"old runtime, held":     {oldRuntime, ""},
		"old runtime, rolling":  {func(o *observation) { oldRuntime(o); o.flow.Spec.Runtime.UpdatePolicy = v1alpha1.UpdateRolling }, "Reconciling/RollingOut"},
		"standby missing":       {func(o *observation) { o.flow = builders.MakeFlow("orders", "shop").PostgreSQL("db", 2).Obj() }, "Reconciling/PodStarting"},
		"quota":                 {refuse(v1alpha1.ReasonQuotaExceeded), "Reconciling/QuotaExceeded"},
		"invalid template":      {refuse(v1alpha1.ReasonTemplateInvalid), "Stalled/TemplateInvalid"},
		"halted":                {halt, "Stalled/ProtocolViolation"},
		"halted, remedy on way": {func(o *observation) { halt(o); o.stats.Stats.ConfigHash = "old" }, "Reconciling/ProtocolViolation"},
	} {
		t.Run(name, func(t *testing.T) {
			o := serving()
			o.pods = []corev1.Pod{*o.pod}
			tc.change(o)
			kinds := []string{v1alpha1.ConditionReconciling, v1alpha1.ConditionStalled}
			for _, kind := range kinds {
				conditions.Set(&o.flow.Status.Conditions, 1, conditions.True(kind, "Earlier", ""))
			}
			status, _ := makeStatus(o, plan{set: statefulSet(nil)}, applied{})
			var got []string
			for _, kind := range kinds {
				if c := meta.FindStatusCondition(status.Conditions, kind); c != nil {
					got = append(got, kind+"/"+c.Reason)
				}
			}
			if strings.Join(got, " ") != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}
