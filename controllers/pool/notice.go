package pool

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

const (
	// maxNotices bounds the concurrent calls. It is high because the pods of lost nodes are deleted
	// together, and each call to one lasts until its timeout.
	maxNotices = 512
	// A failed notice is repeated after as long as the pod has been terminating, within these bounds.
	minNoticeRetry, maxNoticeRetry = 500 * time.Millisecond, time.Minute
)

// deadlineChanged passes the pods that are being deleted, and again if their grace is shortened.
var deadlineChanged = predicate.Funcs{
	CreateFunc: func(e event.CreateEvent) bool { return e.Object.GetDeletionTimestamp() != nil },
	UpdateFunc: func(e event.UpdateEvent) bool {
		return !e.ObjectNew.GetDeletionTimestamp().Equal(e.ObjectOld.GetDeletionTimestamp())
	},
	DeleteFunc: func(event.DeleteEvent) bool { return false },
}

// setupNotices registers a controller of its own, so that no notice waits for a pool's reconcile.
func (r *Reconciler) setupNotices(mgr ctrl.Manager, options controller.Options) error {
	options.MaxConcurrentReconciles = maxNotices
	err := ctrl.NewControllerManagedBy(mgr).Named("deletionnotice").WithOptions(options).
		For(&corev1.Pod{}, builder.WithPredicates(deadlineChanged)).
		Complete(reconcile.Func(r.announceDeletion))
	if err != nil {
		return fmt.Errorf("setting up the controller of deletion notices: %w", err)
	}
	return nil
}

// announceDeletion tells a deleted worker when the kubelet will kill it. The eviction API and
// preemption delete the pod. The kubelet's own evictions do not, so they still cost an attempt.
func (r *Reconciler) announceDeletion(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	pod := &corev1.Pod{}
	if err := r.Client.Get(ctx, request.NamespacedName, pod, noCacheWait); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if pod.DeletionTimestamp == nil || pod.Labels[v1alpha1.LabelRole] != v1alpha1.RoleWorker || podhealth.IsTerminal(pod) {
		return ctrl.Result{}, nil
	}
	// The timestamp is the end of the grace period, on the API server's clock.
	grace := time.Duration(ptr.Deref(pod.DeletionGracePeriodSeconds, 0)) * time.Second
	left := max(min(pod.DeletionTimestamp.Sub(r.Clock.Now()), grace), 0)
	var retry ctrl.Result
	if left > 0 {
		retry.RequeueAfter = min(max(grace-left, minNoticeRetry), maxNoticeRetry)
	}
	if pod.Status.PodIP == "" {
		return retry, nil
	}
	target := podTarget(pod.Labels[v1alpha1.LabelPool], pod)
	target.Notice = workercontrol.Notice{Deadline: &left, Terminating: true}
	if err := r.Control.StartDrain(ctx, target); err != nil {
		// This is usual for an idle worker, which exits at once.
		ctrl.LoggerFrom(ctx).V(1).Info("Cannot tell a deleted worker its deadline", "error", err.Error())
		return retry, nil
	}
	return ctrl.Result{}, nil
}
