package source

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// asTheyAre lists from the cache without waiting for the writes of other reconciles.
const asTheyAre = client.DisableReadYourWritesConsistency

// reconnectTime is how long a producer may take to report to an operator that has restarted.
const reconnectTime = 30 * time.Second

// observation is the cluster's state around one source. A nil member does not exist.
type observation struct {
	source     *v1alpha1.JobSource
	flow       *v1alpha1.WorkPullingFlow
	deployment *appsv1.Deployment
	// inherited is the metadata for the source's children, or nil.
	inherited *v1alpha1.ObjectMetadata
	// pods are sorted by name. Those that have ended or are terminating are left out.
	pods []corev1.Pod
	// stats is the report of the flow's producer, if it is connected and has loaded its queue.
	stats *protocolv1.FlowStats
	// reconnecting says that the producer's stream has been missing for less than reconnectTime.
	reconnecting bool
	// refusal is why the API server does not admit the Deployment's pod. refusalEnded says that it
	// would now, although the ReplicaSet still reports a failure.
	refusal      flowstate.Problem
	refusalEnded bool
	// accountPullSecrets are those of the pod's ServiceAccount, if the pod needs them.
	accountPullSecrets []corev1.LocalObjectReference
	// revoked are the pods whose ServiceAccount was recreated.
	revoked []corev1.Pod
	// unreadable is set if the spec is incomplete.
	unreadable flowstate.Problem
}

func (r *Reconciler) observe(ctx context.Context, source *v1alpha1.JobSource) (*observation, error) {
	o, cache := &observation{source: source, unreadable: children.Unreadable(source)}, r.Keeper.Client
	o.inherited = r.Keeper.For(source.Spec.InheritedMetadata).Inherited
	var err error
	if o.flow, err = children.Get(ctx, cache, client.ObjectKey{Namespace: source.Namespace, Name: source.Spec.Flow}, &v1alpha1.WorkPullingFlow{}); err != nil {
		return nil, err
	}
	name := client.ObjectKey{Namespace: source.Namespace, Name: runtimeconfig.SourceName(source.Name)}
	if o.deployment, err = children.Get(ctx, cache, name, &appsv1.Deployment{}); err != nil {
		return nil, err
	}
	var pods corev1.PodList
	if err := cache.List(ctx, &pods, client.InNamespace(source.Namespace), client.MatchingLabels(podbuilder.SourceLabels(source)), asTheyAre); err != nil {
		return nil, fmt.Errorf("listing the source's pods: %w", err)
	}
	o.pods = slices.DeleteFunc(pods.Items, func(pod corev1.Pod) bool { return pod.DeletionTimestamp != nil || podhealth.IsTerminal(&pod) })
	slices.SortFunc(o.pods, func(a, b corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	for _, pod := range o.pods {
		account, err := children.AccountOf(ctx, cache, &pod)
		if err != nil {
			return nil, err
		}
		if children.TokenRevoked(&pod, account, r.Clock.Now()) {
			o.revoked = append(o.revoked, pod)
		}
	}
	r.observeReport(o)
	r.observeRefusal(ctx, o)
	if r.Builder.NeedsAccount(source.Spec.Template) {
		o.accountPullSecrets, err = children.PullSecretsOf(ctx, r.Keeper.Live, source.Namespace, podbuilder.SourceServiceAccount(source))
	}
	return o, err
}

func (r *Reconciler) observeReport(o *observation) {
	if o.flow == nil {
		return
	}
	key := client.ObjectKeyFromObject(o.flow)
	report, _ := r.Stats.Published(key)
	if report.Connected && report.Stats.GetFlowUid() == string(o.flow.UID) && flowstats.Loaded(report.Stats) {
		o.stats = report.Stats
	}
	o.reconnecting = !report.Connected && min(r.Clock.Since(r.started), r.Clock.Since(report.At)) < reconnectTime
}

// observeRefusal repeats a ReplicaSet's failed creation as a dry run, because the answer then names
// the field of the source to correct.
func (r *Reconciler) observeRefusal(ctx context.Context, o *observation) {
	if o.deployment == nil || !slices.ContainsFunc(o.deployment.Status.Conditions, func(c appsv1.DeploymentCondition) bool {
		return c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue
	}) {
		return
	}
	template := o.deployment.Spec.Template.DeepCopy()
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Namespace, pod.GenerateName = o.deployment.Namespace, o.deployment.Name+"-"
	if err := r.Direct.Create(ctx, pod, client.DryRunAll); err != nil {
		o.refusal = podhealth.Refusal(err, pod)
	}
	o.refusalEnded = o.refusal.Reason == ""
}
