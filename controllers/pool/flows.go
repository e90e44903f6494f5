package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// observedFlow is a flow of spec.flows, with its producer's last report.
type observedFlow struct {
	name string
	// flow is nil if it does not exist.
	flow  *v1alpha1.WorkPullingFlow
	stats flowstats.Snapshot
	// reconnecting means that the producer has been disconnected for less than reconnectGrace, as after
	// a restart of the operator.
	reconnecting bool
	// quiet means that a rollout need not wait for one of its jobs.
	quiet bool
	// producers are its pods. They belong to the cache.
	producers []corev1.Pod
}

// reconnectGrace is how long the status keeps the counts of a disconnected producer.
const reconnectGrace = 30 * time.Second

func (r *Reconciler) observeFlows(ctx context.Context, pool *v1alpha1.WorkerPool) ([]observedFlow, error) {
	flows := make([]observedFlow, 0, len(pool.Spec.Flows))
	for _, name := range slices.Sorted(slices.Values(pool.Spec.Flows)) {
		s := observedFlow{name: name}
		key := s.key(pool.Namespace)
		var flow v1alpha1.WorkPullingFlow
		switch err := r.Client.Get(ctx, key, &flow); {
		case err == nil:
			s.flow = &flow
		case !apierrors.IsNotFound(err):
			return nil, fmt.Errorf("reading the flow %s: %w", name, err)
		}
		s.stats, _ = r.Stats.Published(key)
		s.reconnecting = s.flow != nil && !s.stats.Connected && r.Clock.Now().Sub(later(r.started, s.stats.At)) < reconnectGrace
		live, _ := r.Stats.Live(key) // a short job between two reports publishes nothing
		s.quiet = isQuiet(live, r.Clock.Now())
		var pods corev1.PodList
		err := r.Client.List(ctx, &pods, client.InNamespace(pool.Namespace), client.MatchingFields{indexProducer: name}, noCacheWait, client.UnsafeDisableDeepCopy)
		if err != nil {
			return nil, fmt.Errorf("listing the producers of flow %s: %w", name, err)
		}
		s.producers = pods.Items
		flows = append(flows, s)
	}
	return flows, nil
}

func (s observedFlow) key(namespace string) types.NamespacedName {
	return types.NamespacedName{Namespace: namespace, Name: s.name}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// mayCreate says whether a new worker could bind to any flow: one that is missing does not stop the others.
func (o *observation) mayCreate() bool {
	if o.snapshot.givesWayTo != "" {
		return false
	}
	account := o.effectivePool().ServiceAccount()
	return slices.ContainsFunc(o.flows, func(s observedFlow) bool { return s.flow != nil && s.flow.AllowsWorkersOf(account) })
}

// reasonsBySeverity lists the reasons of FlowAccepted, the most severe first.
var reasonsBySeverity = []string{
	v1alpha1.ReasonFlowNotFound, v1alpha1.ReasonServiceAccountNotAllowed, v1alpha1.ReasonFlowDeleting,
	v1alpha1.ReasonFlowSuspended, v1alpha1.ReasonWindowCapped, v1alpha1.ReasonFlowFound,
}

// flowAccepted combines the conditions of all flows: the most severe reason, and every message.
func (o *observation) flowAccepted() conditions.Condition {
	var worst conditions.Condition
	var messages, serving []string
	for i, s := range o.flows {
		verdict := o.flowCondition(s)
		if i == 0 || slices.Index(reasonsBySeverity, verdict.Reason) < slices.Index(reasonsBySeverity, worst.Reason) {
			worst = verdict
		}
		if verdict.Message != "" {
			messages = append(messages, verdict.Message)
		}
		if verdict.Status == metav1.ConditionTrue {
			serving = append(serving, s.name)
		}
	}
	worst.Message = strings.Join(messages, "; ")
	if worst.Status == metav1.ConditionFalse && len(serving) > 0 {
		worst.Message += "; the workers pull from " + strings.Join(serving, ", ")
	}
	return worst
}

// flowCondition returns the condition FlowAccepted for one flow.
func (o *observation) flowCondition(s observedFlow) conditions.Condition {
	const kind = v1alpha1.ConditionFlowAccepted
	account := o.effectivePool().ServiceAccount()
	switch {
	case s.flow == nil:
		return conditions.FalseBecause(kind, flowstate.New(v1alpha1.ReasonFlowNotFound,
			fmt.Sprintf("there is no WorkPullingFlow %q in the namespace", s.name), "create it or correct spec.flows"))
	case !s.flow.AllowsWorkersOf(account):
		return conditions.FalseBecause(kind, flowstate.New(v1alpha1.ReasonServiceAccountNotAllowed,
			fmt.Sprintf("flow %q does not allow workers of ServiceAccount %q", s.name, account),
			"add it to the flow's spec.allowedServiceAccounts or change spec.template.spec.serviceAccountName"))
	case s.flow.DeletionTimestamp != nil:
		return conditions.False(kind, v1alpha1.ReasonFlowDeleting, fmt.Sprintf("flow %q is being deleted; the workers finish its jobs", s.name))
	case s.flow.IsSuspended():
		return conditions.True(kind, v1alpha1.ReasonFlowSuspended, fmt.Sprintf(
			"spec.suspend of flow %q is Enabled; the workers get no jobs once its producer has taken that", s.name))
	case s.flow.Spec.SuspendDispatch == v1alpha1.SwitchEnabled:
		return conditions.True(kind, v1alpha1.ReasonFlowSuspended, fmt.Sprintf(
			"spec.suspendDispatch of flow %q is Enabled; the workers get no jobs once its producer has taken that", s.name))
	case s.flow.Spec.MaxFlowControlWindow > 0 && o.pool.Window() > s.flow.Spec.MaxFlowControlWindow:
		return conditions.True(kind, v1alpha1.ReasonWindowCapped, fmt.Sprintf(
			"flow %q caps the window of %d at %d", s.name, o.pool.Window(), s.flow.Spec.MaxFlowControlWindow))
	}
	return conditions.True(kind, v1alpha1.ReasonFlowFound, "")
}

func (o *observation) acceptedByAnyFlow() bool {
	return slices.ContainsFunc(o.flows, func(s observedFlow) bool { return o.flowCondition(s).Status == metav1.ConditionTrue })
}

func (o *observation) noFlowExists() bool {
	return !slices.ContainsFunc(o.flows, func(s observedFlow) bool { return s.flow != nil })
}

func (o *observation) producerReconnecting() bool {
	return slices.ContainsFunc(o.flows, func(s observedFlow) bool { return s.reconnecting })
}

// countRegistered returns status.registered and status.busy. It keeps the previous counts while a
// producer reconnects, and returns nil if none reports.
func (o *observation) countRegistered() (registered, busy *int32) {
	if o.producerReconnecting() {
		return o.pool.Status.Registered, o.pool.Status.Busy
	}
	live := map[string]bool{}
	for _, w := range o.snapshot.Workers {
		live[w.UID] = !w.Terminal
	}
	reported := false
	inFlight := map[string]int32{}
	for _, s := range o.flows {
		if !s.stats.Connected {
			continue
		}
		reported = true
		for _, worker := range s.stats.Stats.GetWorkers() {
			if live[worker.PodUid] {
				inFlight[worker.PodUid] += worker.InFlight
			}
		}
	}
	if !reported {
		return nil, nil
	}
	registered, busy = new(int32), new(int32)
	for _, n := range inFlight {
		*registered++
		if n > 0 {
			*busy++
		}
	}
	return registered, busy
}

// asWarning returns FlowAccepted for status.problems, where Ready comes first if no flow is left.
func asWarning(accepted conditions.Condition) conditions.Condition {
	if accepted.Problem.Found() {
		accepted.Problem = accepted.Problem.AsWarning()
	}
	return accepted
}
