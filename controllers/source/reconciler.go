package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	crsource "sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/internal/patch"
	"github.com/workpulling/workpulling/controllers/metrics"
	"github.com/workpulling/workpulling/controllers/networkpolicy"
	"github.com/workpulling/workpulling/controllers/panics"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// +kubebuilder:rbac:groups=workpulling.dev,resources=jobsources,verbs=get;list;watch;patch
// +kubebuilder:rbac:groups=workpulling.dev,resources=jobsources/status,verbs=patch
// +kubebuilder:rbac:groups=workpulling.dev,resources=jobsources/finalizers,verbs=update
// +kubebuilder:rbac:groups=apps,resources=deployments,verbs=get;list;watch;create;patch;delete

// How often a source is checked without an event: while something is wrong, and otherwise.
const retryEvery, restEvery = 15 * time.Second, 10 * time.Minute

// Reconciler reconciles JobSources.
type Reconciler struct {
	// Keeper writes children. Direct has no cache, for dry runs.
	Keeper   children.Keeper
	Direct   client.Client
	Recorder events.EventRecorder
	Stats    *flowstats.Registry
	Metrics  *metrics.Operator
	Clock    clock.PassiveClock
	// Builder holds the operator's image and pod options.
	Builder podbuilder.Builder
	Network networkpolicy.Settings

	started time.Time
}

// SetupWithManager registers the reconciler. reports carries the flows whose published statistics
// changed.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager, options controller.Options, reports <-chan event.GenericEvent) error {
	r.started = r.Clock.Now()
	ofFlow := panics.Enqueue(r.sourcesOfFlow)
	err := ctrl.NewControllerManagedBy(mgr).
		Named("jobsource").
		For(&v1alpha1.JobSource{}, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		Owns(&appsv1.Deployment{}).Owns(&corev1.ConfigMap{}).Owns(&corev1.ServiceAccount{}).Owns(&networkingv1.NetworkPolicy{}).
		Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(sourceOfPod)).
		Watches(&corev1.ServiceAccount{}, children.WatchAccounts(r.Keeper.Client, sourceOfPod)).
		Watches(&v1alpha1.WorkPullingFlow{}, ofFlow).
		WatchesRawSource(crsource.Channel(reports, ofFlow)).
		WithOptions(options).
		Complete(panics.Reconciler(r, r.Keeper.Client, func(s *v1alpha1.JobSource) *[]metav1.Condition { return &s.Status.Conditions }))
	if err != nil {
		return fmt.Errorf("setting up the controller of sources: %w", err)
	}
	return nil
}

func sourceOfPod(_ context.Context, pod client.Object) []ctrl.Request {
	name := pod.GetLabels()[v1alpha1.LabelSource]
	if name == "" {
		return nil
	}
	return []ctrl.Request{{Namespace: pod.GetNamespace(), Name: name}}
}

func (r *Reconciler) sourcesOfFlow(ctx context.Context, flow client.Object) (requests []ctrl.Request) {
	var sources v1alpha1.JobSourceList
	err := r.Keeper.Client.List(ctx, &sources, client.InNamespace(flow.GetNamespace()), asTheyAre, client.UnsafeDisableDeepCopy)
	if err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Cannot list the sources of a flow")
	}
	for i := range sources.Items {
		if source := &sources.Items[i]; source.Spec.Flow == flow.GetName() {
			requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKeyFromObject(source)})
		}
	}
	return requests
}

// Reconcile brings one source in line with its spec.
func (r *Reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	source := &v1alpha1.JobSource{}
	err := r.Keeper.Client.Get(ctx, request.NamespacedName, source)
	if apierrors.IsNotFound(err) || source.DeletionTimestamp != nil {
		r.Metrics.ForgetSource(request.Namespace, request.Name)
		return ctrl.Result{}, nil
	}
	if err != nil {
		return ctrl.Result{}, fmt.Errorf("reading the source: %w", err)
	}
	// Roles that were written by hand may lack this right, which only server-side apply needs.
	if err := patch.Prepare(ctx, r.Keeper.Client, source); err != nil && !apierrors.IsForbidden(err) {
		return ctrl.Result{}, err
	}
	o, err := r.observe(ctx, source)
	if err != nil {
		return ctrl.Result{}, err
	}
	p, err := makePlan(o, r.Builder, r.Network)
	if err != nil {
		return ctrl.Result{}, err
	}
	obstacle, applyErr := r.apply(ctx, o, p)
	switch {
	case children.NamespaceTerminating(applyErr):
		return ctrl.Result{}, nil
	case errors.Is(applyErr, children.ErrStale):
		return ctrl.Result{RequeueAfter: time.Second}, nil
	case obstacle.Reason != v1alpha1.ReasonReconcileFailed:
		applyErr = nil // the back-off of errors would notice the remedy minutes late
	}
	ready, statusErr := r.writeStatus(ctx, o, p, obstacle)
	if err := errors.Join(applyErr, statusErr); err != nil {
		return ctrl.Result{}, err
	}
	if ready && !o.reconnecting && o.refusal.Reason == "" {
		return ctrl.Result{RequeueAfter: restEvery}, nil
	}
	return ctrl.Result{RequeueAfter: retryEvery}, nil
}

func (r *Reconciler) writeStatus(ctx context.Context, o *observation, p plan, obstacle flowstate.Problem) (ready bool, err error) {
	after := o.source.DeepCopy()
	var changed []conditions.Transition
	after.Status, changed = makeStatus(o, p, obstacle)
	ready = meta.IsStatusConditionTrue(after.Status.Conditions, v1alpha1.ConditionReady)
	if o.source.Status.ObservedGeneration != after.Generation {
		r.Metrics.ForgetSource(after.Namespace, after.Name) // its flow may have changed
	}
	r.Metrics.Source(after.Namespace, after.Name, after.Spec.Flow, ready)
	newConsumer := after.Status.Consumer != o.source.Status.Consumer
	wrote, err := patch.Status(ctx, r.Keeper.Client, o.source, after)
	if wrote {
		r.Metrics.StatusWrite(v1alpha1.KindJobSource)
		troubles := []string{v1alpha1.ConditionHasSetAsideMessages, v1alpha1.ConditionReadAheadBlocked}
		conditions.Announce(r.Recorder, o.source, changed, append(troubles, v1alpha1.ConditionReady, v1alpha1.ConditionSettingsApplied), troubles)
		if c := flowstats.Source(o.stats, after.Name).GetConsumer(); newConsumer && c.InitialMessages != nil {
			r.Recorder.Eventf(o.source, nil, corev1.EventTypeNormal, v1alpha1.ReasonConsumerCreated, "CreateConsumer",
				"%s", conditions.Truncate(flowstate.ConsumerCreated(c.GetName(), c.GetInitialMessages())))
		}
	}
	return ready, client.IgnoreNotFound(err)
}
