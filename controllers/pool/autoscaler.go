package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// scalingDisabled is the reason that an HPA reports while its target has no replicas.
const scalingDisabled = "ScalingDisabled"

// hpaSummary holds the fields of a HorizontalPodAutoscaler that a pool depends on. It omits the
// metrics, which change at every sync.
type hpaSummary struct {
	target                   autoscalingv2.CrossVersionObjectReference
	minReplicas, maxReplicas int32
	inactive                 bool
	reason, message          string
}

func summarizeHPA(o client.Object) (v hpaSummary) {
	autoscaler, ok := o.(*autoscalingv2.HorizontalPodAutoscaler)
	if !ok {
		return v
	}
	v.target = autoscaler.Spec.ScaleTargetRef
	v.minReplicas, v.maxReplicas = ptr.Deref(autoscaler.Spec.MinReplicas, 1), autoscaler.Spec.MaxReplicas
	for _, c := range autoscaler.Status.Conditions {
		if c.Type == autoscalingv2.ScalingActive {
			v.inactive = c.Status != corev1.ConditionTrue
			v.reason = c.Reason
			v.message = c.Message
		}
	}
	return v
}

// hpaChanged keeps ScalingActive current. A stale status would be updated when the first job arrives,
// just as KEDA writes the scale subresource, and KEDA does not retry after a conflict.
var hpaChanged = predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool { return summarizeHPA(e.ObjectOld) != summarizeHPA(e.ObjectNew) }}

func poolOfAutoscaler(_ context.Context, o client.Object) []reconcile.Request {
	target := summarizeHPA(o).target
	if target.Kind != v1alpha1.KindWorkerPool {
		return nil
	}
	return []reconcile.Request{{Namespace: o.GetNamespace(), Name: target.Name}}
}

// scaledObjectOf returns the name of the ScaledObject from which KEDA has made the autoscaler, or "".
func scaledObjectOf(autoscaler *autoscalingv2.HorizontalPodAutoscaler) string {
	if owner := metav1.GetControllerOf(autoscaler); owner != nil && owner.Kind == "ScaledObject" {
		return owner.Name
	}
	return ""
}

// autoscalerName names the object that a user must remove. KEDA would recreate a removed HPA.
func autoscalerName(autoscaler *autoscalingv2.HorizontalPodAutoscaler) string {
	if name := scaledObjectOf(autoscaler); name != "" {
		return "ScaledObject " + name
	}
	return "HorizontalPodAutoscaler " + autoscaler.Name
}

// scalingActive mirrors the HorizontalPodAutoscaler that targets the pool. If there is none, or it is
// inactive at zero replicas, the condition comes from the operator's own plan.
func (o *observation) scalingActive() conditions.Condition {
	const kind = v1alpha1.ConditionScalingActive
	own := o.scale.Condition
	switch len(o.autoscalers) {
	case 0:
		if own.Type != "" {
			return own
		}
		return conditions.False(kind, v1alpha1.ReasonNoAutoscaler, "no HorizontalPodAutoscaler targets the pool")
	case 1:
		// The only autoscaler is judged below.
	default:
		names := make([]string, 0, len(o.autoscalers))
		for _, h := range o.autoscalers {
			names = append(names, autoscalerName(&h))
		}
		slices.Sort(names)
		return conditions.FalseBecause(kind, flowstate.Warning(v1alpha1.ReasonAutoscalerAmbiguous,
			"several autoscalers target the pool: "+strings.Join(names, ", "), "remove all but one"))
	}
	autoscaler := o.autoscalers[0]
	// The HPA has not synced since the pool woke, or KEDA scales it from zero.
	mayBeDisabled := o.snapshot.desired() > 0 || scaledObjectOf(&autoscaler) != ""
	switch hpa := summarizeHPA(&autoscaler); {
	case o.pool.HasAutoscaling():
		return otherAutoscaler(autoscalerName(&autoscaler)).Condition
	case !hpa.inactive:
		// It works.
	case own.Type != "":
		own.Message += "; HorizontalPodAutoscaler " + autoscaler.Name + " goes on from one worker"
		return own
	case hpa.reason == scalingDisabled && mayBeDisabled:
		// It is inactive for a harmless reason.
	default:
		return conditions.FalseBecause(kind, flowstate.Warning(v1alpha1.ReasonAutoscalerFailing,
			fmt.Sprintf("HorizontalPodAutoscaler %s: %s: %s", autoscaler.Name, hpa.reason, hpa.message),
			fmt.Sprintf("see `kubectl describe hpa %s -n %s`", autoscaler.Name, o.pool.Namespace)))
	}
	if own.Reason == v1alpha1.ReasonCannotWake {
		return own // an autoscaler that took the pool to zero sees nothing either
	}
	if own.Reason == v1alpha1.ReasonMetricsUnknown {
		return conditions.True(kind, v1alpha1.ReasonAutoscalerActive, "HorizontalPodAutoscaler "+autoscaler.Name+"; "+own.Message)
	}
	return conditions.True(kind, v1alpha1.ReasonAutoscalerActive, "HorizontalPodAutoscaler "+autoscaler.Name)
}
