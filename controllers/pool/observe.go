package pool

import (
	"context"
	"fmt"
	"slices"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/scaling/replacement"
)

// maxConcurrentCalls bounds the concurrent calls of one reconcile to workers or the API server.
const maxConcurrentCalls = 16

// observation is everything that one reconcile has read about a pool.
type observation struct {
	now       time.Time
	pool      *v1alpha1.WorkerPool
	flows     []observedFlow // by name
	peers     []v1alpha1.WorkerPool
	namespace *metav1.PartialObjectMetadata
	// namespaceTerminating is set only for a deleted pool.
	namespaceTerminating bool
	autoscalers          []autoscalingv2.HorizontalPodAutoscaler
	snapshot             Snapshot
	ownership            *children.Ownership
	deletionWait         deletionWait
	// pinnedPool is the pool with the template of snapshot.PausedAt; nil without one.
	pinnedPool *v1alpha1.WorkerPool
	// startTime is how long recent workers took to become ready, or 0.
	startTime time.Duration
	// fallback is set while snapshot.fallingBack is.
	fallback v1alpha1.RevisionFallback
	// untried means that the pool is at zero, and no worker of the newest revision was ever ready.
	untried bool
	// configHashes identify the documents in use, by the name of their ConfigMap.
	configHashes map[string]string
	// reloading means that a running worker may lack an edit. configPending names a ready one.
	reloading     bool
	configPending string
	// scale is what was decided about replicas, by spec.autoscaling or spec.scaleToZero.
	scale scalePlan
	// reconcileProblem is why the pool cannot be reconciled. Its running workers are unaffected.
	reconcileProblem flowstate.Problem
	// metadataProblem is why a child lacks the inherited metadata.
	metadataProblem flowstate.Problem
	// podOptions are the operator's settings for every pod.
	podOptions podbuilder.Options
	// certificateWarning describes a problem to fix before the certificate expires.
	certificateWarning string
	// nodeWarning is set if Karpenter removes nodes that the operator cannot watch.
	nodeWarning string
	// dedicated is the condition ServiceAccountDedicated; it has no type if it is not known.
	dedicated conditions.Condition
	// accountMissing is set if the ServiceAccount of a live worker does not exist.
	accountMissing flowstate.Problem
	// exitingSince is since when each deleted worker has had no job, by UID.
	exitingSince map[string]time.Time
	// failures are the recent ones of the workers.
	failures workerFailures
	// reachable is the condition WorkersReachable; it has no type if it stays as it is.
	reachable conditions.Condition
	// probeRequeue is when to check the results of probes; 0 if there are none.
	probeRequeue time.Duration
	// backoff paces the replacement of broken workers.
	backoff replacement.Backoff
	// preemption is status.preemption.
	preemption v1alpha1.ProducerPreemption
}

func (r *Reconciler) observe(ctx context.Context, pool *v1alpha1.WorkerPool, state *poolState) (*observation, error) {
	o := &observation{now: r.Clock.Now(), pool: pool, podOptions: r.Pods}
	var err error
	if o.flows, err = r.observeFlows(ctx, pool); err != nil {
		return nil, err
	}
	autoscalers, err := r.autoscalersOf(ctx, pool)
	if err != nil {
		return nil, err
	}
	o.autoscalers = autoscalers
	if o.peers, err = r.peersOf(ctx, pool); err != nil {
		return nil, err
	}
	if o.ownership, err = r.Issuer.Keeper.Ownership(ctx, pool, children.PoolAnchor(keyOf(pool))); err != nil {
		return nil, err
	}
	if pool.DeletionTimestamp != nil {
		if err := r.observeNamespace(ctx, o); err != nil {
			return nil, err
		}
		o.deletionWait = planDeletion(o.flows, pool.ServiceAccount(), state.deletedFor(o.now))
		if len(o.deletionWait.flows) > 0 {
			o.ownership.Orphaning = false // a producer admits only pods that a pool controls
		}
	}
	pods, err := r.podsOf(ctx, pool, o.isWorker, state)
	if err != nil {
		return nil, err
	}
	if o.snapshot, err = r.snapshot(pool, pods, state); err != nil {
		return nil, err
	}
	o.deletionWait.applyTo(&o.snapshot)
	o.snapshot.Flowless = o.noFlowExists()
	if err := r.observeLeases(ctx, o, state); err != nil {
		return nil, err
	}
	if err := r.observeTokens(ctx, o); err != nil {
		return nil, err
	}
	if err := r.observePause(ctx, o); err != nil {
		return nil, err
	}
	if err := r.observeNodes(ctx, o); err != nil {
		return nil, err
	}
	state.missingSince = o.observeLostWorkers(state.missingSince)
	o.observeRoom(state)
	o.observeProducers(&state.giveWay)
	if err := o.observePreemption(&state.preemption); err != nil {
		return nil, err
	}
	_, o.snapshot.maxReplicas = o.autoscalingRange()
	o.observeReportedWork()
	state.exitingSince = o.observeExits(state.exitingSince)
	o.observeReplacements(&state.replacements)
	if err := r.observeFallback(ctx, o, state); err != nil {
		return nil, err
	}
	o.observeStarts(&state.starts)
	o.observeHung()
	r.observeFailures(o, state)
	state.reach.observe(o)
	o.snapshot.Failing = o.failingRevisionMessage()
	o.snapshot.MayCreate = o.mayCreate() && !r.BackOff.IsInBackOffSinceUpdate(string(pool.UID), r.Clock.Now())
	return o, nil
}

// observeNamespace finds out whether the namespace of a deleted pool is being deleted too.
func (r *Reconciler) observeNamespace(ctx context.Context, o *observation) (err error) {
	if r.Confined {
		o.namespaceTerminating, err = children.Terminating(ctx, r.Direct, o.pool.Namespace)
		return err
	}
	o.namespace = &metav1.PartialObjectMetadata{}
	o.namespace.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Namespace"))
	if err := r.Client.Get(ctx, types.NamespacedName{Name: o.pool.Namespace}, o.namespace); err != nil {
		return fmt.Errorf("reading the namespace: %w", err)
	}
	o.namespaceTerminating = o.namespace.DeletionTimestamp != nil
	return nil
}

func (r *Reconciler) snapshot(pool *v1alpha1.WorkerPool, pods []corev1.Pod, state *poolState) (Snapshot, error) {
	revision, err := podbuilder.WorkerRevision(pool)
	if err != nil {
		return Snapshot{}, err
	}
	runtimeRevision, err := r.builder().WorkerRuntime(pool).Revision()
	if err != nil {
		return Snapshot{}, err
	}
	desired := int(pool.DesiredReplicas())
	surge, unavailable, err := resolveRolloutLimits(pool.Spec.Update, desired)
	if err != nil {
		return Snapshot{}, err
	}
	s := Snapshot{
		Desired: desired, MaxSurge: surge, MaxUnavailable: unavailable,
		Revision: revision, RuntimeRevision: runtimeRevision,
		RollRuntime:  pool.Spec.Runtime.UpdatePolicy == v1alpha1.UpdateRolling,
		Paused:       pool.IsPaused(),
		Deleting:     pool.DeletionTimestamp != nil,
		DrainTimeout: time.Duration(pool.DrainTimeoutSeconds()) * time.Second,
		drainLimit:   drainLimit(pool),
	}
	now := r.Clock.Now()
	for i := range pods {
		s.Workers = append(s.Workers, r.worker(pool, &pods[i], state, now))
	}
	return s, nil
}

func (r *Reconciler) worker(pool *v1alpha1.WorkerPool, pod *corev1.Pod, state *poolState, now time.Time) Worker {
	_, draining := pod.Annotations[v1alpha1.AnnotationDraining]
	_, askedFor := pod.Annotations[v1alpha1.AnnotationVictim]
	w := Worker{
		Name: pod.Name, UID: string(pod.UID), Age: now.Sub(pod.CreationTimestamp.Time),
		Revision: pod.Labels[v1alpha1.LabelRevision], RuntimeRevision: pod.Annotations[v1alpha1.AnnotationRuntimeRevision],
		Terminating: pod.DeletionTimestamp != nil, Terminal: podhealth.IsTerminal(pod),
		Started: podhealth.MayHoldJobs(pod), Ready: podhealth.IsReady(pod),
		defects:  workerDefects{runtimeBlocked: podhealth.RuntimeBlocked(pod)},
		Counted:  pod.Labels[v1alpha1.LabelPoolUID] == string(pool.UID),
		Draining: draining, AskedFor: askedFor, Evictable: evictableOf(pod), pod: pod, node: workerNode{name: pod.Spec.NodeName},
	}
	w.markedFor.rollout = isRolloutCause(pod.Annotations[v1alpha1.AnnotationDraining])
	w.Mislabelled = !w.Counted || !labels.SelectorFromSet(permanentLabels(pool, pod)).Matches(labels.Set(pod.Labels))
	if w.leaving() {
		w.DrainingFor = state.drainingFor(pod.UID, now)
		w.drain = ptr.Deref(state.drains[w.UID], drainState{})
	} else {
		delete(state.drainingSince, pod.UID) // an undrained worker gets a full timeout next time
	}
	for i := range pod.Status.ContainerStatuses {
		w.restarts += pod.Status.ContainerStatuses[i].RestartCount
	}
	return w
}

// permanentLabels returns the labels that a worker keeps even while it drains. Pods created by earlier
// releases may lack some.
func permanentLabels(pool *v1alpha1.WorkerPool, pod *corev1.Pod) labels.Set {
	want := labels.Set{v1alpha1.LabelPool: pool.Name, v1alpha1.LabelRole: v1alpha1.RoleWorker}
	return labels.Merge(want, podbuilder.FlowLabels(pod))
}

// resolveRolloutLimits resolves surge and unavailable as a Deployment does: never both 0.
func resolveRolloutLimits(update v1alpha1.UpdateSpec, desired int) (surge, unavailable int, err error) {
	quarter := intstr.FromString("25%")
	surge, err = intstr.GetScaledValueFromIntOrPercent(ptr.To(ptr.Deref(update.MaxSurge, quarter)), desired, true)
	if err != nil {
		return 0, 0, fmt.Errorf("reading update.maxSurge: %w", err)
	}
	unavailable, err = intstr.GetScaledValueFromIntOrPercent(ptr.To(ptr.Deref(update.MaxUnavailable, quarter)), desired, false)
	if err != nil {
		return 0, 0, fmt.Errorf("reading update.maxUnavailable: %w", err)
	}
	if surge == 0 && unavailable == 0 {
		unavailable = 1
	}
	return surge, unavailable, nil
}

func (r *Reconciler) autoscalersOf(ctx context.Context, pool *v1alpha1.WorkerPool) ([]autoscalingv2.HorizontalPodAutoscaler, error) {
	var list autoscalingv2.HorizontalPodAutoscalerList
	if err := r.Client.List(ctx, &list, client.InNamespace(pool.Namespace)); err != nil {
		return nil, fmt.Errorf("listing the autoscalers: %w", err)
	}
	return slices.DeleteFunc(list.Items, func(h autoscalingv2.HorizontalPodAutoscaler) bool {
		target := h.Spec.ScaleTargetRef
		return !targets(target.APIVersion, target.Kind, target.Name, pool)
	}), nil
}
