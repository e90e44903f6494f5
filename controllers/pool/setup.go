package pool

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/flowcontrol"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/certs"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/panics"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// SetupWithManager registers the reconciler. reports carries the flows whose published statistics changed, demand those whose need for
// workers changed.
func (r *Reconciler) SetupWithManager(ctx context.Context, mgr ctrl.Manager, options controller.Options, reports, demand <-chan event.GenericEvent) error {
	r.states = newStateStore()
	r.started = r.Clock.Now()
	r.idleMarkLimiter = flowcontrol.NewTokenBucketPassiveRateLimiterWithClock(idleMarkRate, idleMarkBurst, r.Clock)
	admitted := make(chan event.GenericEvent, admittedBuffer)
	r.rollouts = newRolloutQueue(r.MaxRollouts, func(key types.NamespacedName) { enqueuePool(admitted, key) })
	if err := addIndexes(ctx, mgr.GetFieldIndexer()); err != nil {
		return err
	}
	bundle := builder.WithPredicates(predicate.NewPredicateFuncs(func(o client.Object) bool { return o.GetName() == runtimeconfig.CAConfigMapName }))
	pools := ctrl.NewControllerManagedBy(mgr)
	if r.Nodes.Watched() {
		pools = pools.Watches(&corev1.Node{}, handler.EnqueueRequestsFromMapFunc(r.poolsOnNode), builder.WithPredicates(disruptionChanged))
	}
	err := pools.
		Named("workerpool").
		For(&v1alpha1.WorkerPool{}, builder.WithPredicates(predicate.Or(predicate.GenerationChangedPredicate{}, predicate.AnnotationChangedPredicate{}))).
		Owns(&corev1.Pod{}).
		Owns(&appsv1.ControllerRevision{}).Owns(&corev1.ConfigMap{}).Owns(&rbacv1.Role{}).Owns(&rbacv1.RoleBinding{}).
		Owns(&networkingv1.NetworkPolicy{}, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		Watches(&v1alpha1.WorkPullingFlow{}, handler.EnqueueRequestsFromMapFunc(r.poolsOfFlow), builder.WithPredicates(predicate.Or(predicate.GenerationChangedPredicate{}, producerRefused))).
		Watches(&v1alpha1.WorkerPool{}, panics.Enqueue(r.peerRequests), builder.WithPredicates(capacityChanged)).
		Watches(&corev1.Secret{}, certs.Watch(runtimeconfig.WorkerName(""), r.poolsOfNamespace)).
		Watches(&corev1.ConfigMap{}, handler.EnqueueRequestsFromMapFunc(r.poolsOfNamespace), bundle).
		Watches(&autoscalingv2.HorizontalPodAutoscaler{}, handler.EnqueueRequestsFromMapFunc(poolOfAutoscaler), builder.WithPredicates(hpaChanged)).
		Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(poolOfUncontrolled)).
		Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(r.poolsOfProducer)).
		Watches(&corev1.ServiceAccount{}, children.WatchAccounts(r.Client, poolOfWorker)).
		Watches(&corev1.ConfigMap{}, children.WatchAnchors(v1alpha1.RoleWorker)).
		WatchesRawSource(source.Channel(reports, panics.Enqueue(r.poolsOfFlow))).
		WatchesRawSource(source.Channel(demand, panics.Enqueue(r.poolsScaledByFlow))).
		WatchesRawSource(source.Channel(admitted, &handler.EnqueueRequestForObject{})).
		WatchesRawSource(source.Func(r.planEachSecond)).
		WithOptions(options).
		Complete(panics.Reconciler(r, r.Client, func(p *v1alpha1.WorkerPool) *[]metav1.Condition { return &p.Status.Conditions }))
	if err != nil {
		return fmt.Errorf("setting up the controller of pools: %w", err)
	}
	return r.setupNotices(mgr, options)
}

// admittedBuffer bounds the admitted pools that wait to be enqueued. Others wait for their resync.
const admittedBuffer = 1024

func enqueuePool(admitted chan<- event.GenericEvent, key types.NamespacedName) {
	pool := &v1alpha1.WorkerPool{}
	pool.Namespace, pool.Name = key.Namespace, key.Name
	select {
	case admitted <- event.GenericEvent{Object: pool}:
	default:
		// The buffer is full, so the pool waits for its resync.
	}
}

func addIndexes(ctx context.Context, indexer client.FieldIndexer) error {
	if err := indexer.IndexField(ctx, &corev1.Pod{}, IndexController, func(o client.Object) []string {
		if owner := metav1.GetControllerOf(o); owner != nil {
			return []string{string(owner.UID)}
		}
		return []string{uncontrolledKey(o.GetLabels()[v1alpha1.LabelPool])}
	}); err != nil {
		return fmt.Errorf("indexing pods by their controller: %w", err)
	}
	if err := indexer.IndexField(ctx, &corev1.Pod{}, children.IndexAccount, func(o client.Object) []string {
		return []string{o.(*corev1.Pod).Spec.ServiceAccountName}
	}); err != nil {
		return fmt.Errorf("indexing pods by their ServiceAccount: %w", err)
	}
	if err := indexer.IndexField(ctx, &corev1.Pod{}, indexNode, func(o client.Object) []string {
		return []string{o.(*corev1.Pod).Spec.NodeName}
	}); err != nil {
		return fmt.Errorf("indexing pods by their node: %w", err)
	}
	if err := indexer.IndexField(ctx, &corev1.Pod{}, indexProducer, flowOfProducer); err != nil {
		return fmt.Errorf("indexing producers by their flow: %w", err)
	}
	if err := indexer.IndexField(ctx, &v1alpha1.WorkerPool{}, IndexFlow, func(o client.Object) []string {
		return o.(*v1alpha1.WorkerPool).Spec.Flows
	}); err != nil {
		return fmt.Errorf("indexing pools by their flow: %w", err)
	}
	if err := indexer.IndexField(ctx, &v1alpha1.WorkerPool{}, indexPlannedEachSecond, plannedEachSecondKeys); err != nil {
		return fmt.Errorf("indexing pools by how often they are planned: %w", err)
	}
	for _, kind := range []client.Object{&corev1.ConfigMap{}, &appsv1.ControllerRevision{}} {
		if err := indexer.IndexField(ctx, kind, indexPool, poolLabel); err != nil {
			return fmt.Errorf("indexing %T by its pool: %w", kind, err)
		}
	}
	return nil
}

// indexNode indexes pods by their node.
const indexNode = "spec.nodeName"

// indexProducer indexes the pods of producers by their flow.
const indexProducer = "metadata.labels.producerOf"

func flowOfProducer(pod client.Object) []string {
	if labels := pod.GetLabels(); labels[v1alpha1.LabelRole] == v1alpha1.RoleProducer {
		return []string{labels[v1alpha1.LabelFlow]}
	}
	return nil
}

// indexPool indexes ConfigMaps and ControllerRevisions by their pool's label. The cache would
// answer a label selector by scanning the namespace.
const indexPool = "metadata.labels.pool"

func poolLabel(o client.Object) []string {
	if name, found := o.GetLabels()[v1alpha1.LabelPool]; found {
		return []string{name}
	}
	return nil
}

func poolOfWorker(_ context.Context, pod client.Object) (requests []reconcile.Request) {
	for _, name := range poolLabel(pod) {
		requests = append(requests, reconcile.Request{Namespace: pod.GetNamespace(), Name: name})
	}
	return requests
}

func (r *Reconciler) poolsOfFlow(ctx context.Context, flow client.Object) []reconcile.Request {
	return r.requests(ctx, client.InNamespace(flow.GetNamespace()), client.MatchingFields{IndexFlow: flow.GetName()})
}

// poolsScaledByFlow are the pools that the operator may scale when the flow's demand changes.
func (r *Reconciler) poolsScaledByFlow(ctx context.Context, flow client.Object) []reconcile.Request {
	scaled := func(p *v1alpha1.WorkerPool) bool {
		if p.HasAutoscaling() {
			return r.demandNeedsReconcile(ctx, p)
		}
		return p.Spec.ScaleToZero != nil && p.DesiredReplicas() == 0
	}
	return r.requestsFor(ctx, scaled, client.InNamespace(flow.GetNamespace()), client.MatchingFields{IndexFlow: flow.GetName()})
}

func (r *Reconciler) poolsOfNamespace(ctx context.Context, obj client.Object) []reconcile.Request {
	return r.requests(ctx, client.InNamespace(obj.GetNamespace()))
}

func (r *Reconciler) requests(ctx context.Context, options ...client.ListOption) []reconcile.Request {
	return r.requestsFor(ctx, func(*v1alpha1.WorkerPool) bool { return true }, options...)
}

func (r *Reconciler) requestsFor(ctx context.Context, concerns func(*v1alpha1.WorkerPool) bool, options ...client.ListOption) []reconcile.Request {
	var pools v1alpha1.WorkerPoolList
	if err := r.Client.List(ctx, &pools, append(options, noCacheWait, client.UnsafeDisableDeepCopy)...); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Cannot list the pools that an object concerns")
		return nil
	}
	requests := make([]reconcile.Request, 0, len(pools.Items))
	for i := range pools.Items {
		if pool := &pools.Items[i]; concerns(pool) {
			requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(pool)})
		}
	}
	return requests
}
