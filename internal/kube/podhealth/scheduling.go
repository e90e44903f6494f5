package podhealth

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// unschedulable describes a pod for which there is no room. That includes one behind a scheduling
// gate, which is how Kueue holds a pod without quota.
func unschedulable(pod *corev1.Pod) flowstate.Problem {
	// The condition SchedulingGated names no gate, and stays for a while after the last one is gone.
	var gates []string
	for _, gate := range pod.Spec.SchedulingGates {
		gates = append(gates, gate.Name)
	}
	if len(gates) > 0 {
		return flowstate.New(v1alpha1.ReasonUnschedulable,
			fmt.Sprintf("pod %s is held by scheduling gate %s", pod.Name, strings.Join(gates, " and ")),
			"check the controller that removes the gate, such as Kueue and its quota")
	}
	if c := condition(pod, corev1.PodScheduled); c.Status == corev1.ConditionFalse && c.Reason == corev1.PodReasonUnschedulable {
		return flowstate.New(v1alpha1.ReasonUnschedulable, fmt.Sprintf("pod %s fits on no node: %s", pod.Name, strings.TrimSuffix(c.Message, ".")),
			"add a node, or lower the pod's requests and constraints")
	}
	return flowstate.Problem{}
}

// LacksRoom reports whether the scheduler has found a node too full for pod. Only its message says so.
func LacksRoom(pod *corev1.Pod) bool {
	c := condition(pod, corev1.PodScheduled)
	return c.Reason == corev1.PodReasonUnschedulable && (strings.Contains(c.Message, "Insufficient") || strings.Contains(c.Message, "Too many pods"))
}

// Preempted reports whether the scheduler is removing pod for one of a higher priority.
func Preempted(pod *corev1.Pod) bool {
	c := condition(pod, corev1.DisruptionTarget)
	return c.Status == corev1.ConditionTrue && c.Reason == corev1.PodReasonPreemptionByScheduler
}

// MissingClaims describes a pod that the scheduler has not tried, and whose resource claims are not
// known to exist. The scheduler does not queue a pod before they do, and so writes no condition.
// Every new pod with claims is in this state for a moment.
func MissingClaims(pod *corev1.Pod) flowstate.Problem {
	if pod.Spec.NodeName != "" || unschedulable(pod).Found() {
		return flowstate.Problem{}
	}
	var sources []string
	for _, claim := range pod.Spec.ResourceClaims {
		generated := slices.ContainsFunc(pod.Status.ResourceClaimStatuses, func(s corev1.PodResourceClaimStatus) bool { return s.Name == claim.Name })
		switch {
		case claim.ResourceClaimName != nil:
			sources = append(sources, "ResourceClaim "+*claim.ResourceClaimName)
		case claim.ResourceClaimTemplateName != nil && !generated:
			sources = append(sources, "a claim from ResourceClaimTemplate "+*claim.ResourceClaimTemplateName)
		}
	}
	if len(sources) == 0 {
		return flowstate.Problem{}
	}
	return flowstate.New(v1alpha1.ReasonPodConfigInvalid,
		fmt.Sprintf("pod %s is not scheduled, because it lacks %s", pod.Name, strings.Join(sources, " or ")),
		fmt.Sprintf("create that object in namespace %s or correct %s.spec.resourceClaims; if it exists, see %s",
			pod.Namespace, templateField(pod), eventsCommand(pod)))
}

func eventsCommand(pod *corev1.Pod) string {
	return fmt.Sprintf("`kubectl events -n %s --for pod/%s`", pod.Namespace, pod.Name)
}
