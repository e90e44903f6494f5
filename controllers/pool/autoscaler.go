package pool

import (
	"context"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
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
			v.inactive, v.reason, v.message = c.Status != corev1.ConditionTrue, c.Reason, c.Message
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
	return []reconcile.Request{{NamespacedName: client.ObjectKey{Namespace: o.GetNamespace(), Name: target.Name}}}
}

// scaledObjectOf returns the name of the ScaledObject from which KEDA has made the autoscaler, or "".
func scaledObjectOf(autoscaler *autoscalingv2.HorizontalPodAutoscaler) string {
	if owner := metav1.GetControllerOf(autoscaler); owner != nil && owner.Kind == "ScaledObject" {
		return owner.Name
	}
	return ""
}
