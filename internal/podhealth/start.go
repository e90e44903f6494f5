package podhealth

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/internal/flowstate"
)

// StartFailure returns why a pod on a node fails to start. A slow start is no failure, and neither
// is a single crash, after which the kubelet restarts the container at once.
func StartFailure(pod *corev1.Pod) flowstate.Problem {
	if IsReady(pod) {
		return flowstate.Problem{}
	}
	problem := cmp.Or(Diagnose(pod), LastFailure(pod).Problem)
	for _, status := range statuses(pod) {
		exits := status.RestartCount
		if status.State.Running == nil {
			exits++
		}
		completed := status.Ready && status.State.Terminated != nil // an init container
		if exits >= 2 && !completed || status.State.Waiting != nil && diagnoseContainer(pod, status).Found() {
			return problem
		}
	}
	return flowstate.Problem{}
}
