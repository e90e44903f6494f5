package pool

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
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
	return []reconcile.Request{{Namespace: pod.GetNamespace(), Name: name}}
}

// isWorker reports whether pod belongs to the pool, or will once it is adopted.
func (o *observation) isWorker(pod *corev1.Pod) bool {
	if o.ownership.Orphaning {
		return metav1.IsControlledBy(pod, o.pool)
	}
	return o.ownership.Includes(pod)
}

// inheritance is what a new worker gets from its pool besides the template.
type inheritance struct {
	owners   []metav1.OwnerReference
	metadata *v1alpha1.ObjectMetadata
}

func (o *observation) inheritance() inheritance {
	return inheritance{owners: o.ownership.References(), metadata: o.ownership.Inherited()}
}

// listChildren returns the workers, their configurations and the revision history.
func (r *Reconciler) listChildren(ctx context.Context, o *observation) ([]client.Object, error) {
	all := make([]client.Object, 0, len(o.snapshot.Workers))
	for _, w := range o.snapshot.Workers {
		all = append(all, w.pod)
	}
	for _, list := range []client.ObjectList{&corev1.ConfigMapList{}, &appsv1.ControllerRevisionList{}} {
		err := r.Client.List(ctx, list, client.InNamespace(o.pool.Namespace), client.MatchingFields{indexPool: o.pool.Name}, noCacheWait)
		if err != nil {
			return nil, fmt.Errorf("listing the children: %w", err)
		}
		err = meta.EachListItem(list, func(child runtime.Object) error {
			all = append(all, child.(client.Object))
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// adoptChildren completes the owner references of the children.
func (r *Reconciler) adoptChildren(ctx context.Context, o *observation) error {
	if err := o.ownership.EnsureAnchor(ctx); err != nil {
		return err
	}
	all, err := r.listChildren(ctx, o)
	if err != nil {
		return err
	}
	for _, child := range all {
		if err := o.ownership.Adopt(ctx, child); err != nil {
			return err
		}
	}
	return nil
}

// syncMetadata updates the inherited metadata of the children. A failure goes into the status and
// is not returned, because the back-off of errors would delay drains.
func (r *Reconciler) syncMetadata(ctx context.Context, o *observation, out *applyResult) {
	all, err := r.listChildren(ctx, o)
	more := false
	if err == nil {
		more, err = o.ownership.SyncMetadata(ctx, slices.DeleteFunc(all, func(child client.Object) bool { return !o.ownership.Includes(child) })...)
	}
	if err != nil {
		o.metadataProblem = children.Obstacle(v1alpha1.ReasonReconcileFailed, err).AsWarning()
	}
	out.requeue = out.requeue || more
}
