package pool

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func controllerRef(pool *v1alpha1.WorkerPool) metav1.OwnerReference {
	return *metav1.NewControllerRef(pool, v1alpha1.GroupVersion.WithKind(v1alpha1.KindWorkerPool))
}

// uncontrolledKey is the IndexController value of a pool's pods that have no controller.
func uncontrolledKey(pool string) string { return "uncontrolled/" + pool }

func poolOfUncontrolled(_ context.Context, pod client.Object) []reconcile.Request {
	name := pod.GetLabels()[v1alpha1.LabelPool]
	if name == "" || metav1.GetControllerOfNoCopy(pod) != nil {
		return nil
	}
	return []reconcile.Request{{NamespacedName: client.ObjectKey{Namespace: pod.GetNamespace(), Name: name}}}
}

// isWorker reports whether pod belongs to the pool, or will once it is adopted.
func (o *observation) isWorker(pod *corev1.Pod) bool {
	if o.ownership.Orphaning {
		return metav1.IsControlledBy(pod, o.pool)
	}
	return o.ownership.Includes(pod)
}

// adoptChildren completes the owner references of the workers, their configurations and the
// revision history.
func (r *Reconciler) adoptChildren(ctx context.Context, o *observation) error {
	if err := o.ownership.EnsureAnchor(ctx); err != nil {
		return err
	}
	for _, w := range o.snapshot.Workers {
		if err := o.ownership.Adopt(ctx, w.pod); err != nil {
			return err
		}
	}
	for _, list := range []client.ObjectList{&corev1.ConfigMapList{}, &appsv1.ControllerRevisionList{}} {
		err := r.Client.List(ctx, list, client.InNamespace(o.pool.Namespace), client.MatchingFields{indexPool: o.pool.Name}, noCacheWait)
		if err != nil {
			return fmt.Errorf("listing the children: %w", err)
		}
		err = meta.EachListItem(list, func(child runtime.Object) error { return o.ownership.Adopt(ctx, child.(client.Object)) })
		if err != nil {
			return err
		}
	}
	return nil
}
