package flowstate

import (
	"fmt"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Flow holds the settings that remedies depend on.
type Flow struct {
	// Namespace is empty in a standalone run.
	Namespace, Name string
	Queue           v1alpha1.QueueType
	// Secret and SecretKey name the connection string of a PostgreSQL queue.
	Secret, SecretKey string
}

// FlowOf returns the settings of an object. namespace is empty in a standalone run.
func FlowOf(namespace string, flow *v1alpha1.WorkPullingFlow) Flow {
	f := Flow{Namespace: namespace, Name: flow.Name, Queue: flow.Spec.Queue.Type}
	if flow.Spec.Queue.IsShared() && namespace != "" {
		ref := flow.Spec.Queue.PostgreSQL.ConnectionSecretRef
		f.Secret, f.SecretKey = ref.Name, ref.Key
	}
	return f
}

// FlowOfDocument returns the settings in a producer's configuration.
func FlowOfDocument(d runtimeconfig.Producer) Flow {
	f := Flow{Name: d.Flow, Queue: v1alpha1.QueueType(d.QueueType), Secret: d.QueueSecret, SecretKey: d.QueueKey}
	if d.OperatorAddress != "" {
		f.Namespace = d.Namespace
	}
	return f
}

// Command returns a command line for the flow's namespace, in backquotes.
func (f Flow) Command(line string) string {
	return "`" + line + f.Either(" -n "+f.Namespace, "") + "`"
}

// Either returns the text for a cluster or that for a standalone run.
func (f Flow) Either(cluster, standalone string) string {
	if f.Namespace == "" {
		return standalone
	}
	return cluster
}

// PatchCommand returns the command that sets a field of the flow's spec to a JSON value.
func (f Flow) PatchCommand(field, value string) string {
	return fmt.Sprintf("`kubectl patch wpf -n %s %s --type merge -p '{\"spec\": {%q: %s}}'`", f.Namespace, f.Name, field, value)
}

func operatorUnreachable(s *protocolv1.FlowStats) Problem {
	if !s.GetOperatorUnreachable() {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonOperatorUnreachable, "the operator does not answer, so pools are not scaled or repaired, and their status may be out of date",
		"check its pods with `kubectl get pods -A -l app.kubernetes.io/name=workpulling`, and the producer's network path to its port 9443")
}

func loadingOrStandby(s *protocolv1.FlowStats) bool {
	return s.GetState() == runtimeconfig.StateLoading || s.GetState() == runtimeconfig.StateStandby
}

// Blocking chooses between the problem of a queue and a failure, to say why a flow takes no jobs.
func Blocking(queue, failure Problem) Problem {
	switch {
	case !failure.Found(), failure.Reason == v1alpha1.ReasonConfirmFailed:
		return queue
	// These say more than the failed load that they lead to.
	case queue.Reason == v1alpha1.ReasonQueueLocked, queue.Reason == v1alpha1.ReasonQueueForeign,
		queue.Reason == v1alpha1.ReasonInsufficientMemory && failure.Reason == v1alpha1.ReasonLoadFailed:
		return queue
	}
	return failure
}
