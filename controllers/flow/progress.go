package flow

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

// progress returns Reconciling or Stalled, or the zero Condition for a flow that matches its spec.
func (o *observation) progress(p plan, ready, failed conditions.Condition) conditions.Condition {
	halted := ready.Reason == v1alpha1.ReasonQueueForeign ||
		ready.Reason == v1alpha1.ReasonProducerOutdated && o.flow.Spec.Runtime.UpdatePolicy != v1alpha1.UpdateRolling ||
		ready.Reason == failed.Reason && failed.Status == metav1.ConditionTrue && failed.Reason != v1alpha1.ReasonLoadFailed
	readyPods := len(slices.DeleteFunc(slices.Clone(o.pods), func(pod corev1.Pod) bool { return !podhealth.IsReady(&pod) }))
	replicas := int(o.flow.ProducerReplicas())
	switch {
	case halted && o.taken(p) && !o.rollingOut(p.set): // otherwise the remedy may be on its way
		return conditions.True(v1alpha1.ConditionStalled, ready.Reason, ready.Message)
	case ready.Status != metav1.ConditionTrue:
		return conditions.Unfinished(ready.AsProblem())
	case o.refusal.Reason != "":
		return conditions.Unfinished(o.refusal)
	case o.rollingOut(p.set):
		return conditions.Reconciling(v1alpha1.ReasonRollingOut, "producer pods of an old revision are being replaced")
	case readyPods < replicas:
		return conditions.Reconciling(v1alpha1.ReasonPodStarting, fmt.Sprintf("%d of %d producer pods are ready", readyPods, replicas))
	case !o.taken(p) || o.suspended() != (o.suspendedBy() != ""):
		return conditions.Reconciling(v1alpha1.ReasonConfigurationPending, notTaken)
	}
	return conditions.Condition{}
}
