package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/certs"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/disruption"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/internal/patch"
	"github.com/workpulling/workpulling/controllers/metrics"
	"github.com/workpulling/workpulling/controllers/networkpolicy"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/scaling/sizing"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// +kubebuilder:rbac:groups=workpulling.dev,resources=workerpools,verbs=get;list;watch;patch
// +kubebuilder:rbac:groups=workpulling.dev,resources=workerpools/status,verbs=patch
// +kubebuilder:rbac:groups=workpulling.dev,resources=workerpools/scale,verbs=update
// +kubebuilder:rbac:groups=workpulling.dev,resources=workerpools/finalizers,verbs=update
// +kubebuilder:rbac:groups=workpulling.dev,resources=workpullingflows,verbs=get;list;watch
// +kubebuilder:rbac:groups="",resources=pods,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups="",resources=configmaps,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups="",resources=namespaces,verbs=list;watch
// +kubebuilder:rbac:groups="",resources=secrets,verbs=create
// +kubebuilder:rbac:groups="",resources=secrets,resourceNames=workpulling-tls,verbs=get;list;watch;patch;delete
// +kubebuilder:rbac:groups=apps,resources=controllerrevisions,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups=coordination.k8s.io,resources=leases,verbs=get;list;watch;create;patch
// +kubebuilder:rbac:groups=rbac.authorization.k8s.io,resources=roles;rolebindings,verbs=get;list;watch;create;patch
// +kubebuilder:rbac:groups=networking.k8s.io,resources=networkpolicies,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups=workpulling.dev,resources=workerpools/leases,verbs=hold;hold-any;hold-own
// +kubebuilder:rbac:groups=autoscaling,resources=horizontalpodautoscalers,verbs=list;watch
// +kubebuilder:rbac:groups=keda.sh,resources=scaledobjects,verbs=list
// +kubebuilder:rbac:groups=authorization.k8s.io,resources=subjectaccessreviews,verbs=create
// +kubebuilder:rbac:groups=events.k8s.io,resources=events,verbs=create;patch

const (
	// IndexController is the cache's index of pods by the UID of their controller, IndexFlow that of pools by the name of their flow.
	IndexController = children.IndexController
	IndexFlow       = children.IndexFlow

	// pollInterval is how often draining workers are queried.
	pollInterval = 2 * time.Second
	// timerInterval is how often a pool is reconciled while time alone can end a wait.
	timerInterval = 5 * time.Second
	// quotaRetry is how often an object that a ResourceQuota refused is written again.
	quotaRetry = 15 * time.Second
	// resyncPeriod is how often an unchanged pool is reconciled.
	resyncPeriod = 2 * time.Minute
)

// Control calls the control port of workers.
type Control interface {
	Status(context.Context, workercontrol.Target) (*protocolv1.WorkerStatus, error)
	CordonIfIdle(context.Context, workercontrol.Target) (bool, error)
	StartDrain(context.Context, workercontrol.Target) error
	Uncordon(context.Context, workercontrol.Target) error
}

// Reconciler reconciles WorkerPools.
type Reconciler struct {
	// Client reads from the cache and waits there for its own writes; Live reads from the API server; Direct has no cache at all, for
	// requests that the cache will not see.
	Client   client.Client
	Live     client.Reader
	Direct   client.Client
	Recorder events.EventRecorder
	Issuer   *certs.Issuer
	Control  Control
	Stats    *flowstats.Registry
	Metrics  *metrics.Operator
	Clock    clock.PassiveClock
	// BackOff delays creations that were refused, by the UID of the pool.
	BackOff *flowcontrol.Backoff
	// Image is the image of the sidecar.
	Image string
	// Pods are the settings for every pod.
	Pods podbuilder.Options
	// Confined means that the operator has only namespaced permissions and cannot read Namespaces.
	Confined bool
	// Network says who may open connections to the workers.
	Network networkpolicy.Settings
	// MaxRollouts is how many pools may roll at a time; 0 means all.
	MaxRollouts int
	// SafeToEvict says that node autoscalers are told which workers are idle.
	SafeToEvict bool
	// Nodes describes the cluster's nodes. It may be nil.
	Nodes *disruption.Cluster
	// StatusDelay is how long a status that only shows workers on their way may wait for the next one.
	StatusDelay time.Duration
	// NewName makes the name of a new worker.
	NewName func(pool string) string

	states   *stateStore
	rollouts *rolloutQueue
	// started is when the controller was set up.
	started time.Time
	// idleMarkLimiter limits how fast the idle workers of all pools are marked; nil means no limit.
	idleMarkLimiter flowcontrol.PassiveRateLimiter
}

var _ reconcile.Reconciler = (*Reconciler)(nil)

// Reconcile brings one pool in line with its spec.
func (r *Reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	var pool v1alpha1.WorkerPool
	if err := r.Client.Get(ctx, request.NamespacedName, &pool); err != nil {
		if client.IgnoreNotFound(err) != nil {
			return ctrl.Result{}, err
		}
		r.Metrics.ForgetPool(request.Namespace, request.Name)
		r.rollouts.leave(request.NamespacedName)
		return ctrl.Result{}, r.Issuer.Keeper.SweepAnchor(ctx, children.PoolAnchor(request.NamespacedName), &pool)
	}
	if pool.DeletionTimestamp != nil && !slices.Contains(pool.Finalizers, v1alpha1.FinalizerPool) {
		return ctrl.Result{}, nil
	}
	if pool.DeletionTimestamp == nil {
		if err := patch.Prepare(ctx, r.Client, &pool, v1alpha1.FinalizerPool); err != nil {
			return ctrl.Result{}, err
		}
	}
	if err := r.removeReplacedHandler(ctx, &pool); err != nil {
		return ctrl.Result{}, err
	}
	state := r.states.getOrCreate(pool.UID)
	if state.refusal.Reason != "" && state.refusedGeneration != pool.Generation {
		// The new spec may be the correction, so it neither waits nor inherits the refusal.
		state.refusal = flowstate.Problem{}
		r.BackOff.DeleteEntry(string(pool.UID))
	}
	o, err := r.observe(ctx, &pool, state)
	if err != nil {
		return ctrl.Result{}, err
	}
	if o.namespaceTerminating {
		return r.finalize(ctx, o)
	}
	if err := r.detachUnsortedRevisions(ctx, &pool); err != nil {
		return ctrl.Result{}, err
	}
	if o.ownership.Orphaning && slices.Contains(pool.Finalizers, metav1.FinalizerOrphanDependents) {
		return ctrl.Result{RequeueAfter: pollInterval}, nil // the garbage collector is detaching the workers
	}
	if o.unreadable() {
		o.keepWorkers()
	} else if pool.DeletionTimestamp == nil {
		o.scale = r.decideScale(ctx, o, state)
	}
	if requeue, stale := r.applyScale(ctx, o, state); stale {
		return ctrl.Result{RequeueAfter: requeue}, nil // the update triggers the next reconcile
	}
	if o.observeTrial(&state.trial) {
		r.Recorder.Eventf(&pool, nil, corev1.EventTypeNormal, "TrialWorker", "Creating", "Every job fails, so one more worker tries them for about %s", trialTime)
	}
	o.dedicated = r.accountDedicated(ctx, o)
	if err := r.admitRollout(ctx, o); err != nil {
		return ctrl.Result{}, err
	}
	certificate, err := r.ensureDependencies(ctx, o)
	switch {
	case children.NamespaceTerminating(err), errors.Is(err, children.ErrStale):
		return ctrl.Result{RequeueAfter: pollInterval}, nil
	case err != nil:
		return r.reportFailure(ctx, o, state, err)
	}
	r.checkTemplate(ctx, o, state)
	// Which workers to query depends on the rest of the snapshot, so this comes last.
	r.observeWork(ctx, o, state)
	plan := MakePlan(o.snapshot)
	if certificate.Missing != "" {
		plan.Create = 0
	}
	state.cordons.recordPlan(plan, o.now)
	r.reloadWorkers(ctx, o, state)
	out, applyErr := r.apply(ctx, o.effectivePool(), o.inheritance(), plan, state)
	o.recordReplacements(plan, state, out)
	if applyErr == nil && o.snapshot.Deleting && len(o.snapshot.Workers) == 0 {
		return r.finalize(ctx, o)
	}
	if applyErr == nil {
		applyErr = errors.Join(r.prune(ctx, o), r.syncSafeToEvict(ctx, o, state, out))
	}
	r.syncMetadata(ctx, o, out)
	if !o.snapshot.needsWorkers() {
		state.refusal = flowstate.Problem{}
	}
	// The replacement of a pod that has freed its quota need not wait out the back-off.
	freed := o.snapshot.atPodLimit && len(o.snapshot.Workers) < state.podCount
	state.podCount = len(o.snapshot.Workers)
	out.requeue = out.requeue || freed
	if o.healthy() || freed {
		r.BackOff.DeleteEntry(string(pool.UID))
	}
	refusal := cmp.Or(o.snapshot.giveWayProblem(), o.preemptionProblem(), state.refusal)
	if o.unreadable() {
		refusal = o.reconcileProblem
	}
	o.addFailureEvent(out)
	if certificate.Missing != "" {
		refusal = flowstate.Problem{Reason: v1alpha1.ReasonCertificatePending, Cause: certificate.Missing}
	}
	statusErr := r.writeStatus(ctx, o, state, out, refusal)
	if err := errors.Join(applyErr, statusErr); err != nil {
		return ctrl.Result{}, err
	}
	return ctrl.Result{RequeueAfter: r.requeueAfter(o, out, certificate.RenewIn)}, nil
}

// prune deletes the documents and revisions that the spec no longer needs.
func (r *Reconciler) prune(ctx context.Context, o *observation) error {
	if o.unreadable() {
		return nil
	}
	return errors.Join(r.pruneConfigs(ctx, o), r.pruneRevisions(ctx, o))
}

// admitRollout sets Snapshot.Queued if the pool must wait for other pools' rollouts.
func (r *Reconciler) admitRollout(ctx context.Context, o *observation) error {
	if o.unreadable() {
		r.rollouts.leave(keyOf(o.pool))
		return nil
	}
	if r.rollouts.needsSeed() {
		var pools v1alpha1.WorkerPoolList
		if err := r.Client.List(ctx, &pools); err != nil {
			return fmt.Errorf("listing the pools that roll: %w", err)
		}
		r.rollouts.seed(pools.Items, r.Clock.Now())
	}
	o.snapshot.Queued = r.rollouts.admit(keyOf(o.pool), o.snapshot, r.Clock.Now())
	return nil
}

// ensureDependencies creates the objects that must exist before a worker does: the certificate, RBAC,
// ConfigMaps, NetworkPolicy and ControllerRevision.
func (r *Reconciler) ensureDependencies(ctx context.Context, o *observation) (certs.Issued, error) {
	pool := o.pool
	if pool.DeletionTimestamp != nil && len(o.deletionWait.flows) == 0 {
		// No worker will be made, and a failure to adopt one must not block the deletion.
		if len(o.snapshot.Workers) > 0 {
			if err := r.adoptChildren(ctx, o); err != nil && !errors.Is(err, children.ErrStale) {
				ctrl.LoggerFrom(ctx).Error(err, "Cannot adopt the workers of a deleted pool")
			}
		}
		return certs.Issued{}, nil
	}
	if err := r.adoptChildren(ctx, o); err != nil {
		return certs.Issued{}, err
	}
	issued, err := r.ensureCertificate(ctx, pool)
	if err != nil {
		return certs.Issued{}, err
	}
	o.certificateWarning = issued.Trouble
	if o.unreadable() {
		return issued, nil
	}
	for _, object := range Rights(pool, o.accounts()...) {
		if _, err := o.ownership.Ensure(ctx, object); err != nil {
			return certs.Issued{}, err
		}
	}
	if err := r.ensureConfigs(ctx, o); err != nil {
		return certs.Issued{}, err
	}
	if err := r.ensureNetworkPolicy(ctx, o); err != nil {
		return certs.Issued{}, err
	}
	if err := r.ensureRevision(ctx, o); err != nil {
		return issued, err
	}
	return issued, r.recordTriedRevisions(ctx, o)
}

// ensureNetworkPolicy makes the policy before there is a worker, or removes it where policies are off.
func (r *Reconciler) ensureNetworkPolicy(ctx context.Context, o *observation) error {
	policy := networkpolicy.Workers(o.pool, r.Network)
	if !r.Network.Enabled {
		return o.ownership.Remove(ctx, policy)
	}
	if _, err := o.ownership.Ensure(ctx, policy); err != nil {
		return &dependencyError{reason: networkpolicy.RefusalReason(policy, err), cause: err}
	}
	return nil
}

// dependencyError is a failure of ensureDependencies with its own condition reason.
type dependencyError struct {
	reason string
	cause  error
}

func (e *dependencyError) Error() string { return e.cause.Error() }
func (e *dependencyError) Unwrap() error { return e.cause }

// reportFailure writes a reconcile error to the status and requests a retry.
func (r *Reconciler) reportFailure(ctx context.Context, o *observation, state *poolState, err error) (ctrl.Result, error) {
	reason := v1alpha1.ReasonReconcileFailed
	if named := (*dependencyError)(nil); errors.As(err, &named) {
		reason = named.reason
	}
	o.reconcileProblem = children.Obstacle(reason, err)
	var result ctrl.Result
	if o.reconcileProblem.Reason == v1alpha1.ReasonQuotaExceeded {
		// The back-off of errors would notice a raised quota minutes late.
		result.RequeueAfter = quotaRetry
		err = nil
	}
	out := &applyResult{}
	o.addFailureEvent(out)
	if err := errors.Join(err, r.writeStatus(ctx, o, state, out, o.reconcileProblem)); err != nil {
		return ctrl.Result{}, err
	}
	return result, nil
}

// addFailureEvent adds an Event for reconcileProblem, unless the status already shows it.
func (o *observation) addFailureEvent(out *applyResult) {
	if o.reconcileProblem.Reason != "" && progressingReason(o.pool) != o.reconcileProblem.Reason {
		out.addEvent(corev1.EventTypeWarning, o.reconcileProblem.Reason, "Reconciling", "%s", o.reconcileProblem.Message())
	}
}

func (r *Reconciler) writeStatus(ctx context.Context, o *observation, state *poolState, out *applyResult, refusal flowstate.Problem) error {
	after := o.pool.DeepCopy()
	var changed []conditions.Transition
	after.Status, changed = makeStatus(o, refusal)
	out.statusDue = state.statusDue(r.Clock.Now(), r.StatusDelay, interim(&o.pool.Status, &after.Status, changed))
	if out.statusDue > 0 {
		after = o.pool
		changed = nil
	}
	wrote, err := patch.Status(ctx, r.Client, o.pool, after)
	if client.IgnoreNotFound(err) != nil {
		return err
	}
	if wrote {
		r.Metrics.StatusWrite(v1alpha1.KindWorkerPool)
	}
	t := o.snapshot.countWorkers()
	r.Metrics.Pool(o.pool.Namespace, o.pool.Name, metrics.PoolWorkers{
		Desired: o.snapshot.desired(), Live: t.live, Ready: t.ready, Updated: t.updated, Draining: t.leaving,
	})
	for _, e := range out.events {
		r.Recorder.Eventf(o.pool, nil, e.kind, e.reason, e.action, "%s", e.note)
	}
	conditions.Announce(r.Recorder, o.pool, changed, []string{
		v1alpha1.ConditionReady, v1alpha1.ConditionFlowAccepted, v1alpha1.ConditionDrainCoversJobs, v1alpha1.ConditionWorkersReachable,
	}, nil)
	return nil
}

// finalize removes the finalizer once the workers are gone, or the namespace is terminating and
// deletes them itself. A terminating namespace accepts no Events, so that Event is recorded on the
// Namespace, unless the operator is Confined.
func (r *Reconciler) finalize(ctx context.Context, o *observation) (ctrl.Result, error) {
	pool := o.pool
	if !o.namespaceTerminating {
		if err := o.ownership.Release(ctx); err != nil {
			return ctrl.Result{}, err
		}
		if err := r.Issuer.Forget(ctx, pool.Namespace, runtimeconfig.WorkerName(pool.Name)); err != nil {
			return ctrl.Result{}, err
		}
	}
	released, err := patch.RemoveFinalizer(ctx, r.Client, pool, v1alpha1.FinalizerPool)
	if err != nil {
		return ctrl.Result{}, err
	}
	if released && o.namespaceTerminating && o.namespace != nil {
		// Without the pool as related object, the recorder would merge the Events of all pools.
		r.Recorder.Eventf(o.namespace, pool, corev1.EventTypeNormal, "Released", "Deleting", "Released WorkerPool %s without waiting for its workers", pool.Name)
	}
	r.states.forget(pool.UID)
	r.rollouts.leave(keyOf(pool))
	r.BackOff.DeleteEntry(string(pool.UID))
	r.Metrics.ForgetPool(pool.Namespace, pool.Name)
	return ctrl.Result{}, nil
}

// healthy reports whether all desired workers are ready and none needs replacing. The creation
// back-off is then reset.
func (o *observation) healthy() bool {
	t := o.snapshot.countWorkers()
	return t.terminal == 0 && t.ready >= o.snapshot.desired() && !o.snapshot.needsWorkers()
}

// requeueAfter returns when to reconcile again if no watch event arrives.
func (r *Reconciler) requeueAfter(o *observation, out *applyResult, renewIn time.Duration) time.Duration {
	next := o.nextHandOver(resyncPeriod)
	if renewIn > 0 {
		next = min(next, renewIn)
	}
	for _, w := range o.snapshot.Workers {
		if wait, silent := o.appStartWait(w); silent && wait > 0 {
			next = min(next, wait)
		}
		if since := w.unreadySince(); !since.IsZero() && !w.start.stuck {
			next = min(next, since.Add(sizing.StuckAfter(o.startTime)).Sub(o.now))
		}
		if wait, missing := w.claimWait(); missing.Found() && wait > 0 {
			next = min(next, wait)
		}
		if wait, exiting := o.timeToExit(w); exiting && wait > 0 {
			next = min(next, wait)
		}
	}
	if o.scale.RequeueAfter > 0 {
		next = min(next, o.scale.RequeueAfter)
	}
	if wait := o.backoff.Next().Sub(o.now); wait > 0 {
		next = min(next, wait)
	}
	if o.probeRequeue > 0 {
		next = min(next, o.probeRequeue)
	}
	if o.producerReconnecting() {
		next = min(next, reconnectGrace)
	}
	mayBeLost := slices.ContainsFunc(o.snapshot.Workers, func(w Worker) bool { return w.node.down && w.live() })
	if mayBeLost || o.snapshot.givesWayTo != "" || o.snapshot.canary.waiting != "" {
		next = min(next, timerInterval)
	}
	if out.requeue || o.reloading || o.deletionWait.active() || count(o.snapshot.Workers, Worker.leaving) > 0 {
		next = min(next, pollInterval)
	}
	if out.statusDue > 0 {
		next = min(next, out.statusDue)
	}
	if out.markBudgetSpent {
		next = min(next, evictableBurst*time.Second)
	}
	if wait := r.BackOff.Get(string(o.pool.UID)); wait > 0 && o.snapshot.needsWorkers() {
		next = min(next, wait)
	}
	return next
}
