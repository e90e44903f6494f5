package flow

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/internal/runtimeedit"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

func (o *observation) producerAvailable(a applied) conditions.Condition {
	const kind = v1alpha1.ConditionProducerAvailable
	if a.obstacle.Reason != "" {
		return conditions.FalseBecause(kind, a.obstacle)
	}
	if o.pod == nil {
		if o.refusal.Reason != "" {
			return conditions.FalseBecause(kind, o.refusal)
		}
		return conditions.False(kind, v1alpha1.ReasonPodStarting, "the producer's pod is being made")
	}
	if problem := podhealth.Diagnose(o.pod); problem.Reason != "" {
		return conditions.FalseBecause(kind, problem)
	}
	switch {
	case o.pod.DeletionTimestamp != nil:
		return conditions.False(kind, v1alpha1.ReasonPodStarting, "the producer's pod is stopping and will be replaced")
	case o.nodeLost != "":
		return conditions.False(kind, v1alpha1.ReasonPodStarting, fmt.Sprintf("node %s of the producer's pod is gone or not ready", o.nodeLost))
	case o.stats.Connected:
		return conditions.True(kind, v1alpha1.ReasonProducerReady, "")
	case o.orphaned():
		lonely, _ := o.leaderless()
		return lonely
	case !podhealth.IsReady(o.pod):
		return conditions.False(kind, v1alpha1.ReasonPodStarting, "the producer's pod is not ready yet")
	case o.silent:
		return conditions.Unknown(kind, v1alpha1.ReasonProducerSilent, "").Showing(flowstate.New(v1alpha1.ReasonProducerSilent,
			"the producer's pod is ready and does not report to the operator, so delivery may go on, but no pool is scaled or woken",
			"see its log, and whether a NetworkPolicy keeps it from port 9443 of the operator"))
	}
	// What was known stays true for a moment; a silence does not end by the start of another operator.
	if before, found := o.lastTold(kind); found && (before.Status == metav1.ConditionTrue || before.Reason == v1alpha1.ReasonProducerSilent) {
		return before
	}
	return conditions.False(kind, v1alpha1.ReasonPodStarting, "the producer's pod is ready; waiting for its first report")
}

// orphaned says that members report and none has the queue, for longer than a takeover takes.
func (o *observation) orphaned() bool {
	_, lonely := o.leaderless()
	before, found := o.lastTold(v1alpha1.ConditionProducerAvailable)
	return lonely && (o.silent || found && before.Reason == v1alpha1.ReasonNoActiveProducer)
}

// restartPending reports whether a pod lacks an edit of the runtime's settings.
func (o *observation) restartPending(options podbuilder.Options) bool {
	runtime := &o.flow.Spec.Runtime
	return slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool { return runtimeedit.Pending(&pod, options, runtime.Resources, runtime.Env) })
}

// runtimeLag says that a producer runs with another runtime than a new pod would have, and how that
// ends. It is a Warning only if an edit waits for a person, because every upgrade of the operator
// leaves producers on their version.
func (o *observation) runtimeLag(p plan) flowstate.Problem {
	const key = v1alpha1.AnnotationRuntimeRevision
	if p.set == nil || !slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool { return pod.Annotations[key] != p.set.Annotations[key] }) {
		return flowstate.Problem{}
	}
	lag := flowstate.Problem{
		Reason: v1alpha1.ReasonRestartPending, Severity: v1alpha1.SeverityTransient,
		Cause: "the producer runs with an older version or older resources of the runtime", Remedy: "its pod is being replaced",
	}
	if o.rollingOut(p.set) {
		return lag
	}
	lag.Remedy = "to restart it"
	if o.flow.Spec.Queue.Type == v1alpha1.QueueMemory {
		lag.Remedy += ", which loses the jobs in its Memory queue"
	}
	lag.Remedy += ", run " + o.state().Command("kubectl rollout restart statefulset/"+p.set.Name)
	if p.restartPending {
		lag.Severity, lag.Cause = v1alpha1.SeverityWarning, "the producer runs with "+runtimeedit.OutdatedSettings
	}
	return lag
}
