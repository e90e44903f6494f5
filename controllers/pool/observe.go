package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/operator/children"
	"github.com/workpulling/workpulling/internal/operator/conditions"
	"github.com/workpulling/workpulling/internal/operator/panics"
	"github.com/workpulling/workpulling/internal/operator/workercontrol"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// asking is how many workers are asked at a time.
const asking = 16

// observation is the world around one pool.
type observation struct {
	now         time.Time
	pool        *v1alpha1.WorkerPool
	sources     []pullSource // by name
	peers       []v1alpha1.WorkerPool
	namespaceOf *metav1.PartialObjectMetadata
	// namespaceGoes says that the pool is deleted, and its namespace too.
	namespaceGoes bool
	autoscalers   []autoscalingv2.HorizontalPodAutoscaler
	snapshot      Snapshot
	ownership     *children.Ownership
	hold          deletionHold
	// pausedAt is the pool with the template of snapshot.PausedAt; nil without one.
	pausedAt *v1alpha1.WorkerPool
	// startTime is how long recent workers took to become ready, or 0.
	startTime time.Duration
	// fallback is set while snapshot.fallingBack is.
	fallback v1alpha1.RevisionFallback
	// configHashes identify the documents in use, by the name of their ConfigMap.
	configHashes map[string]string
	// reloading means that a running worker may lack an edit. configPending names a ready one.
	reloading     bool
	configPending string
	// scale is what was decided about replicas, by spec.autoscaling or spec.scaleToZero.
	scale scalePlan
	// unable is why nothing can be done for the pool now, its running workers aside.
	unable flowstate.Problem
	// certificateTrouble is what a person has to look at before the certificate ends.
	certificateTrouble string
	// nodeTrouble is set if Karpenter removes nodes that the operator cannot watch.
	nodeTrouble string
	// dedicated is the condition ServiceAccountDedicated; it has no type if it is not known.
	dedicated conditions.Condition
	// accountMissing is set if the ServiceAccount of a live worker does not exist.
	accountMissing flowstate.Problem
	// failures are the recent ones of the workers.
	failures workerFailures
	// reachable is the condition WorkersReachable; it has no type if it stays as it is.
	reachable conditions.Condition
	// probeAgain is when to look at the results of probes; 0 if there are none.
	probeAgain time.Duration
}

func (r *Reconciler) observe(ctx context.Context, pool *v1alpha1.WorkerPool, known *remembered) (*observation, error) {
	o := &observation{now: r.Clock.Now(), pool: pool}
	var err error
	if o.sources, err = r.sourcesOf(ctx, pool); err != nil {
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
		o.hold = planDeletion(o.sources, pool.ServiceAccount(), known.deletedFor(o.now))
		if len(o.hold.flows) > 0 {
			o.ownership.Orphaning = false // a producer admits only pods that a pool controls
		}
	}
	pods, err := r.podsOf(ctx, pool, o.isWorker, known)
	if err != nil {
		return nil, err
	}
	if o.snapshot, err = r.snapshot(pool, pods, known); err != nil {
		return nil, err
	}
	o.hold.applyTo(&o.snapshot)
	o.snapshot.Flowless = o.flowless()
	if err := r.observeLeases(ctx, o, known); err != nil {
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
	o.observeRoom(known)
	o.observeReportedWork()
	if err := r.observeFallback(ctx, o, known); err != nil {
		return nil, err
	}
	o.observeStarts(&known.starts)
	o.observeHung()
	r.observeFailures(o, known)
	known.reach.observe(o)
	o.snapshot.Failing = o.failing()
	o.snapshot.MayCreate = o.mayCreate() && !r.BackOff.IsInBackOffSinceUpdate(string(pool.UID), r.Clock.Now())
	return o, nil
}

// observeNamespace finds out whether the namespace of a deleted pool is being deleted too.
func (r *Reconciler) observeNamespace(ctx context.Context, o *observation) (err error) {
	if r.Confined {
		o.namespaceGoes, err = children.Terminating(ctx, r.Direct, o.pool.Namespace)
		return err
	}
	o.namespaceOf = &metav1.PartialObjectMetadata{}
	o.namespaceOf.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Namespace"))
	if err := r.Client.Get(ctx, types.NamespacedName{Name: o.pool.Namespace}, o.namespaceOf); err != nil {
		return fmt.Errorf("reading the namespace: %w", err)
	}
	o.namespaceGoes = o.namespaceOf.DeletionTimestamp != nil
	return nil
}

// podsOf lists the pods that isWorker accepts, whatever their labels say now.
func (r *Reconciler) podsOf(ctx context.Context, pool *v1alpha1.WorkerPool, isWorker func(*corev1.Pod) bool, known *remembered) ([]corev1.Pod, error) {
	var list corev1.PodList
	if err := r.listWorkers(ctx, pool, known, &list); err != nil {
		return nil, fmt.Errorf("listing the workers: %w", err)
	}
	pods := slices.DeleteFunc(list.Items, func(p corev1.Pod) bool { return !isWorker(&p) })
	seen := map[types.UID]string{}
	for i := range pods {
		if pods[i].DeletionTimestamp == nil {
			seen[pods[i].UID] = pods[i].Name
		}
	}
	for uid, name := range known.known {
		if _, found := seen[uid]; found || slices.ContainsFunc(pods, func(p corev1.Pod) bool { return p.UID == uid }) {
			continue
		}
		// It is gone, or it has lost the label that the cache selects by.
		var pod corev1.Pod
		err := r.Live.Get(ctx, types.NamespacedName{Namespace: pool.Namespace, Name: name}, &pod)
		if client.IgnoreNotFound(err) != nil {
			return nil, fmt.Errorf("looking for worker %s: %w", name, err)
		}
		if err == nil && pod.UID == uid && isWorker(&pod) && pod.DeletionTimestamp == nil && !podhealth.IsTerminal(&pod) {
			pods = append(pods, pod)
			seen[uid] = name
		}
	}
	known.keep(seen)
	slices.SortFunc(pods, func(a, b corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	return pods, nil
}

// asTheyAre lists what the cache holds. A list would otherwise wait until the cache has seen every write of the kind that this process has made
// or begun, those for all other pools included.
const asTheyAre = client.DisableReadYourWritesConsistency

// listWorkers lists the pods of a pool as the cache holds them, with all that was written for this pool before; or, where the cache is not to be
// trusted, as the API server does, by their labels. Those of the cache that are not among the latter are known besides: each may have lost its
// labels, and is looked for.
func (r *Reconciler) listWorkers(ctx context.Context, pool *v1alpha1.WorkerPool, known *remembered, list *corev1.PodList) error {
	if known.trusted {
		if err := r.awaitWrites(ctx, pool.Namespace, known); err != nil {
			return err
		}
	}
	if known.trusted {
		return r.listCached(ctx, pool, list)
	}
	var seen corev1.PodList
	if err := r.listCached(ctx, pool, &seen); err != nil {
		return err
	}
	for i := range seen.Items {
		known.known[seen.Items[i].UID] = seen.Items[i].Name
	}
	known.written.clear()
	return r.Live.List(ctx, list, client.InNamespace(pool.Namespace),
		client.MatchingLabels{v1alpha1.LabelRole: v1alpha1.RoleWorker, v1alpha1.LabelPool: pool.Name})
}

// listCached lists the pods that the pool controls, and those of its name without a controller.
func (r *Reconciler) listCached(ctx context.Context, pool *v1alpha1.WorkerPool, list *corev1.PodList) error {
	var uncontrolled corev1.PodList
	in := client.InNamespace(pool.Namespace)
	if err := r.Client.List(ctx, &uncontrolled, in, client.MatchingFields{IndexController: uncontrolledKey(pool.Name)}, asTheyAre); err != nil {
		return err
	}
	if err := r.Client.List(ctx, list, in, client.MatchingFields{IndexController: string(pool.UID)}, asTheyAre); err != nil {
		return err
	}
	for _, pod := range uncontrolled.Items {
		if !slices.ContainsFunc(list.Items, func(p corev1.Pod) bool { return p.UID == pod.UID }) {
			list.Items = append(list.Items, pod)
		}
	}
	return nil
}

// awaitWrites waits until the cache has seen what was written last for the pool. A read of a single pod waits for the writes of that pod alone.
// It does not wait long enough where several namespaces are watched: a write counts as seen there as soon as a later one of any of them is. So
// what it shows is compared, and a cache that is behind is not trusted; what it does not show at all is known, and looked for.
func (r *Reconciler) awaitWrites(ctx context.Context, namespace string, known *remembered) error {
	for name, wrote := range known.written.pods {
		var pod corev1.Pod
		switch err := r.Client.Get(ctx, types.NamespacedName{Namespace: namespace, Name: name}, &pod, client.UnsafeDisableDeepCopy); {
		case apierrors.IsNotFound(err):
			if wrote.deleted {
				delete(known.known, wrote.uid)
			} else if wrote.uid != "" {
				known.known[wrote.uid] = name
			}
		case err != nil:
			return fmt.Errorf("waiting for the cache to see worker %s: %w", name, err)
		case wrote.uid == pod.UID && (older(pod.ResourceVersion, wrote.version) || wrote.deleted && pod.DeletionTimestamp == nil):
			known.trusted = false
		}
	}
	known.written.clear()
	return nil
}

// older says whether one version of a pod is known to come before another.
func older(version, than string) bool {
	order, err := resourceversion.CompareResourceVersion(version, than)
	return err == nil && order < 0
}

func (r *Reconciler) snapshot(pool *v1alpha1.WorkerPool, pods []corev1.Pod, known *remembered) (Snapshot, error) {
	revision, err := podbuilder.WorkerRevision(pool)
	if err != nil {
		return Snapshot{}, err
	}
	runtimeRevision, err := r.builder().WorkerRuntime(pool).Revision()
	if err != nil {
		return Snapshot{}, err
	}
	desired := int(pool.DesiredReplicas())
	surge, unavailable, err := pace(pool.Spec.Update, desired)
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
		s.Workers = append(s.Workers, r.worker(pool, &pods[i], known, now))
	}
	return s, nil
}

func (r *Reconciler) worker(pool *v1alpha1.WorkerPool, pod *corev1.Pod, known *remembered, now time.Time) Worker {
	_, draining := pod.Annotations[v1alpha1.AnnotationDraining]
	_, askedFor := pod.Annotations[v1alpha1.AnnotationVictim]
	w := Worker{
		Name: pod.Name, UID: string(pod.UID), Age: now.Sub(pod.CreationTimestamp.Time),
		Revision: pod.Labels[v1alpha1.LabelRevision], RuntimeRevision: pod.Annotations[v1alpha1.AnnotationRuntimeRevision],
		Terminating: pod.DeletionTimestamp != nil, Terminal: podhealth.IsTerminal(pod),
		Started: podhealth.MayHoldJobs(pod), Ready: podhealth.IsReady(pod), blocked: podhealth.RuntimeBlocked(pod),
		Counted:  pod.Labels[v1alpha1.LabelPoolUID] == string(pool.UID),
		Draining: draining, AskedFor: askedFor, Evictable: evictableOf(pod), pod: pod,
	}
	w.Mislabelled = !w.Counted || !labels.SelectorFromSet(lifelong(pool, pod)).Matches(labels.Set(pod.Labels))
	if w.leaving() {
		w.DrainingFor = known.drainingFor(pod.UID, now)
		w.drain = ptr.Deref(known.drains[w.UID], drainState{})
	} else {
		delete(known.drainingSince, pod.UID) // one that was taken back has all the time again
	}
	for i := range pod.Status.ContainerStatuses {
		w.restarts += pod.Status.ContainerStatuses[i].RestartCount
	}
	return w
}

// lifelong are the labels that a worker keeps as long as it is there. One of an earlier version may lack some.
func lifelong(pool *v1alpha1.WorkerPool, pod *corev1.Pod) labels.Set {
	want := labels.Set{v1alpha1.LabelPool: pool.Name, v1alpha1.LabelRole: v1alpha1.RoleWorker}
	return labels.Merge(want, podbuilder.FlowLabels(pod))
}

// pace resolves surge and unavailable as a Deployment does: never both 0.
func pace(update v1alpha1.UpdateSpec, desired int) (surge, unavailable int, err error) {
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

// observeWork asks the workers that the plan depends on and those that may be cordoned; all where nothing is trusted.
func (r *Reconciler) observeWork(ctx context.Context, o *observation, known *remembered) {
	whom := o.snapshot.Workers
	if known.trusted {
		busy, _ := o.busyWorkers()
		whom = append(askAbout(o.snapshot, busy), known.cordons.due(whom, o.now)...)
	}
	r.ask(ctx, o, known, whom)
	if plan := MakePlan(o.snapshot); plan.startsDrain() {
		// Another worker may be idle, and would then leave instead.
		r.ask(ctx, o, known, filter(o.snapshot.Workers, func(w Worker) bool { return !w.asked }))
	}
	known.drains = o.observeDrains()
	o.probeAgain = known.reach.probe(ctx, o, r.Control)
	known.trusted, known.cordons = true, known.cordons.heard(o.snapshot.Workers, o.now)
	for i, w := range o.snapshot.Workers {
		o.snapshot.Workers[i].Restarting = known.cordons.restarting(w, o.now)
	}
}

// ask fills in the answers of some workers. It leaves the suspected ones to the probes.
func (r *Reconciler) ask(ctx context.Context, o *observation, known *remembered, whom []Worker) {
	wanted := map[string]bool{}
	for _, w := range whom {
		wanted[w.UID] = true
	}
	var timedOut atomic.Bool // a large pool must not cost one timeout after another
	var group panics.Group
	group.SetLimit(asking)
	for i := range o.snapshot.Workers {
		w := &o.snapshot.Workers[i]
		if !w.askable() || !wanted[w.UID] {
			continue
		}
		w.asked = true
		if known.reach.suspected(w.UID) {
			continue
		}
		group.Go(func() error {
			if timedOut.Load() {
				known.reach.suspect(w.UID)
				return nil
			}
			status, err := r.Control.Status(ctx, controlTarget(o.pool, w))
			known.reach.record(w.UID, o.now, err)
			if err == nil {
				w.Work, w.configHash = workOf(status), status.GetConfigHash()
			} else if grpcstatus.Code(err) == codes.DeadlineExceeded {
				timedOut.Store(true)
			}
			return nil
		})
	}
	// The functions return no error: a worker that does not answer is busy.
	_ = group.Wait()
}

func controlTarget(pool *v1alpha1.WorkerPool, w *Worker) workercontrol.Target {
	return podTarget(pool.Name, w.pod)
}

func podTarget(pool string, pod *corev1.Pod) workercontrol.Target {
	return workercontrol.Target{Namespace: pod.Namespace, PodUID: string(pod.UID), PodIP: pod.Status.PodIP, Host: runtimeconfig.WorkerHost(pool, pod.Namespace)}
}

func workOf(status *protocolv1.WorkerStatus) *Work {
	return &Work{
		// unsettled covers the running and the buffered ones; the larger is taken, so that a sidecar that counts otherwise is not called idle.
		InFlight: int(max(status.Unsettled, status.Running+status.Buffered)),
		Running:  int(status.Running),
		Idle:     time.Duration(status.IdleSeconds) * time.Second,
		Cordoned: status.Cordoned, Draining: status.Draining, Drained: status.Drained,
		extended: status.ExtendedJob,
	}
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
