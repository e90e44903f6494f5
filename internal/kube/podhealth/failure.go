package podhealth

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	oomKilled = "OOMKilled"
	// StatusLag is how long the kubelet may take to report that a container has ended.
	StatusLag = time.Minute
)

// The exit codes of a process that SIGKILL or SIGTERM has ended.
const exitKilled, exitTerminated = 137, 143

// stoppedCodes are the usual exit codes of a container that the kubelet has stopped.
var stoppedCodes = []int32{0, exitKilled, exitTerminated}

// Failure is the unplanned end of a pod or of one of its containers.
type Failure struct {
	flowstate.Problem
	// ExitedAt is when the container ended, by its node's clock. It is zero for a whole pod.
	ExitedAt time.Time
	// RemedyWithoutPod, if set, replaces the remedy once the pod and its log are gone.
	RemedyWithoutPod string
}

// LastFailure returns the latest failure that a pod's status shows, even if the pod has recovered.
func LastFailure(pod *corev1.Pod) (last Failure) {
	if problem := disruption(pod); problem.Found() {
		return Failure{Problem: problem}
	}
	for i, status := range statuses(pod) {
		exit := status.State.Terminated
		if exit == nil || pod.DeletionTimestamp != nil && exit.Reason != oomKilled { // a deletion ends every container
			exit = status.LastTerminationState.Terminated
		}
		if exit == nil || exit.FinishedAt.Time.Before(last.ExitedAt) {
			continue
		}
		if exit.ExitCode == 0 && i < len(pod.Status.InitContainerStatuses) && !failedStartupProbe(pod, status.Name, exit) {
			continue
		}
		cause := fmt.Sprintf("pod %s: container %s %s", pod.Name, status.Name, describeExit(pod, status.Name, exit))
		last = Failure{
			Problem: flowstate.New(v1alpha1.ReasonPodsFailing, cause, exitRemedy(pod, status, exit)), ExitedAt: exit.FinishedAt.Time,
			RemedyWithoutPod: exitAdvice(pod, status, exit, "watch the log of the next pod (this one is gone)"),
		}
	}
	return last
}

// Unrecovered returns the failure since which a pod has not been ready. Unlike Diagnose, it also
// finds that of a container that has just ended, or that runs again and is still loading.
func Unrecovered(pod *corev1.Pod) flowstate.Problem {
	last := LastFailure(pod)
	readySince := !last.ExitedAt.IsZero() && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.LastTransitionTime.Sub(last.ExitedAt) > StatusLag
	})
	if IsReady(pod) || readySince {
		return flowstate.Problem{}
	}
	return last.Problem
}

func describeExit(pod *corev1.Pod, name string, exit *corev1.ContainerStateTerminated) string {
	text := fmt.Sprintf("ended with exit code %d (%s)", exit.ExitCode, exit.Reason)
	switch {
	case exit.Reason == oomKilled:
		return "ran out of memory and " + text
	case failedStartupProbe(pod, name, exit):
		return fmt.Sprintf("was stopped because it did not pass its startup probe within %s", startupLimit(templateContainer(pod, name).StartupProbe))
	case templateContainer(pod, name).LivenessProbe != nil && slices.Contains(stoppedCodes, exit.ExitCode):
		return text + ", probably because its liveness probe failed"
	}
	return text
}

// exitRemedy says what to do about a container that has ended. exit may be nil.
func exitRemedy(pod *corev1.Pod, status corev1.ContainerStatus, exit *corev1.ContainerStateTerminated) string {
	previous := " --previous"
	if status.State.Terminated != nil {
		previous = "" // the kubelet has removed the run before this one
	}
	return exitAdvice(pod, status, exit, fmt.Sprintf("see `kubectl logs -n %s %s -c %s%s`", pod.Namespace, pod.Name, status.Name, previous))
}

// exitAdvice is exitRemedy with the words that say where the container's log is.
func exitAdvice(pod *corev1.Pod, status corev1.ContainerStatus, exit *corev1.ContainerStateTerminated, logs string) string {
	oom := exit != nil && exit.Reason == oomKilled
	switch {
	case oom && (status.Name == runtimeconfig.ContainerSidecar || status.Name == runtimeconfig.ContainerGateway):
		return runtimeconfig.MemoryRemedy
	case status.Name == runtimeconfig.ContainerInstall && runsCommand(pod):
		return fmt.Sprintf("if the runtime image %q predates spec.handler.command, upgrade it to the operator's version; %s", status.Image, logs)
	case oom:
		return "raise the container's resources.limits.memory, or " + logs
	case exit != nil && failedStartupProbe(pod, status.Name, exit):
		return "raise the container's startupProbe.failureThreshold to cover its load time, or correct the probe; " + logs
	case templateContainer(pod, status.Name).LivenessProbe != nil: // an app can answer SIGTERM with any code
		return logs + ", and " + livenessAdvice(pod) + " (a slow load needs a startupProbe)"
	case exit != nil && slices.Contains(stoppedCodes, exit.ExitCode):
		return logs + ", and the pod's events for an eviction"
	}
	return logs
}

// disruption says why Kubernetes ends a whole pod. A plain deletion is no disruption.
func disruption(pod *corev1.Pod) flowstate.Problem {
	problem := func(reason, what, why, remedy string) flowstate.Problem {
		return flowstate.New(reason, fmt.Sprintf("pod %s was %s: %s", pod.Name, what, strings.TrimRight(why, ".: ")), remedy)
	}
	kubelet := "the kubelet of node " + pod.Spec.NodeName
	switch status := pod.Status; {
	// Each admission check has a reason of its own, and Evicted is one. They share only this prefix.
	case strings.HasPrefix(status.Message, "Pod was rejected"), strings.HasPrefix(status.Reason, "OutOf"), status.Reason == "UnexpectedAdmissionError":
		return problem(v1alpha1.ReasonPodRejected, "rejected by "+kubelet, TerminalCause(pod),
			"repair or cordon the node, check its device plugins, or correct the template's nodeName, constraints and requests")
	case status.Reason == "Evicted" && strings.Contains(status.Message, "EmptyDir volume"):
		return problem(v1alpha1.ReasonPodEvicted, "evicted by "+kubelet, status.Message, "raise the volume's sizeLimit, or write less to it")
	case status.Reason == "Evicted":
		return problem(v1alpha1.ReasonPodEvicted, "evicted by "+kubelet, status.Message,
			"raise the template's requests and limits to what a job uses, or free that resource on the node")
	}
	// The condition is set before the deletion, which may never follow.
	ending := pod.DeletionTimestamp != nil || IsTerminal(pod)
	if c := condition(pod, corev1.DisruptionTarget); ending && c.Status == corev1.ConditionTrue {
		if c.Reason == corev1.PodReasonPreemptionByScheduler {
			return problem(v1alpha1.ReasonPodEvicted, "preempted", c.Message, "give the template a higher priorityClassName, or add nodes")
		}
		return problem(v1alpha1.ReasonPodEvicted, "evicted from node "+pod.Spec.NodeName, c.Reason+": "+c.Message,
			"a planned drain needs no action, because it waits for running jobs; otherwise check the node, and let long jobs save checkpoints")
	}
	// Containers always restart, so only the kubelet ends a pod that was not deleted.
	if IsTerminal(pod) && (pod.Status.Reason != "" || pod.DeletionTimestamp == nil) {
		return problem(v1alpha1.ReasonPodEvicted, "ended by "+kubelet, TerminalCause(pod),
			"look for an eviction, such as for a full emptyDir, in "+eventsCommand(pod))
	}
	return flowstate.Problem{}
}
