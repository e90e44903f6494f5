package pool

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/operator/disruption"
)

// disruptionChanged ignores new nodes: at startup every pool is reconciled anyway.
var disruptionChanged = predicate.Funcs{
	CreateFunc: func(event.CreateEvent) bool { return false },
	UpdateFunc: func(e event.UpdateEvent) bool {
		return disruption.Changed(e.ObjectOld.(*corev1.Node), e.ObjectNew.(*corev1.Node))
	},
}

func (r *Reconciler) poolsOnNode(ctx context.Context, node client.Object) (requests []reconcile.Request) {
	var pods corev1.PodList
	if err := r.Client.List(ctx, &pods, client.MatchingFields{indexNode: node.GetName()}, noCacheWait, client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Cannot list the workers of a node")
	}
	for i := range pods.Items {
		requests = append(requests, poolOfWorker(ctx, &pods.Items[i])...)
	}
	return requests
}

// observeNodes marks the workers whose node is being removed.
func (r *Reconciler) observeNodes(ctx context.Context, o *observation) error {
	if !r.Nodes.Watched() {
		if r.Nodes.HasKarpenter(o.now) {
			o.nodeWarning = disruption.Unwatched
		}
		return nil
	}
	var node corev1.Node
	for i := range o.snapshot.Workers {
		w := &o.snapshot.Workers[i]
		w.drainsForNode = w.pod.Annotations[v1alpha1.AnnotationDraining] == disruption.DrainReason
		err := r.Client.Get(ctx, client.ObjectKey{Name: w.pod.Spec.NodeName}, &node, noCacheWait, client.UnsafeDisableDeepCopy)
		switch {
		case err == nil:
			w.displaced = disruption.Displaced(w.pod, &node, o.effectivePool().Spec.Template.Spec.NodeName != "")
		case client.IgnoreNotFound(err) == nil:
			w.displaced = w.drainsForNode // the pod is not scheduled yet, or its node is gone
		default:
			return fmt.Errorf("reading the node of worker %s: %w", w.Name, err)
		}
	}
	return nil
}
