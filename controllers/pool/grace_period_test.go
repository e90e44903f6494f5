package pool

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

func TestContradictionsOfTheDrainAreNamed(t *testing.T) {
	grace := func(seconds int64) func(*observation) {
		return func(o *observation) { o.snapshot.Workers[0].pod.Spec.TerminationGracePeriodSeconds = ptr.To(seconds) }
	}
	sleep := func(seconds int64, grace *int64) func(*observation) {
		return func(o *observation) {
			spec := &o.pool.Spec.Template.Spec
			spec.TerminationGracePeriodSeconds = grace
			spec.Containers[0].Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: seconds}}}
		}
	}
	for name, tc := range map[string]struct {
		change func(*observation)
		want   string
	}{
		"none":                          {func(*observation) {}, ""},
		"long enough":                   {grace(150), ""},
		"from before":                   {grace(90), "1 worker has a grace period of 90 s"},
		"a hook that sleeps a little":   {sleep(10, nil), ""},
		"a hook that sleeps for long":   {sleep(60, nil), "container app sleeps for 60 s after the drain of up to 120 s, and the pod is killed after 150 s"},
		"a hook that has time to sleep": {sleep(60, ptr.To[int64](300)), ""},
	} {
		t.Run(name, func(t *testing.T) {
			o := observed(snapshotOf(1, make1("a")))
			tc.change(o)
			status, _ := makeStatus(o, flowstate.Problem{})
			c := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionProgressing)
			if c.Reason != v1alpha1.ReasonStable || !strings.Contains(c.Message, tc.want) || (c.Message == "") != (tc.want == "") {
				t.Errorf("Progressing is %s: %q, want a text with %q", c.Reason, c.Message, tc.want)
			}
		})
	}
}
