package operator

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/controllers/disruption"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// slim is the transform of cached pods: it leaves what the reconcilers read. Most of a pod is its containers, of which the operator has no need
// once it has made them, and there are more pods than of anything else.
func slim(object any) (any, error) {
	pod, ok := object.(*corev1.Pod)
	if !ok {
		return object, nil // the last state that is known of a pod that was deleted unseen; it was slimmed before
	}
	pod.ManagedFields = nil
	pod.Spec = corev1.PodSpec{
		ServiceAccountName: pod.Spec.ServiceAccountName, NodeName: pod.Spec.NodeName, Volumes: documents(pod.Spec.Volumes),
		TerminationGracePeriodSeconds: pod.Spec.TerminationGracePeriodSeconds, HostNetwork: pod.Spec.HostNetwork,
		ImagePullSecrets: pod.Spec.ImagePullSecrets, Tolerations: disruption.Tolerations(pod),
		SchedulingGates: pod.Spec.SchedulingGates, ResourceClaims: pod.Spec.ResourceClaims,
		InitContainers: slimContainers(pod.Spec.InitContainers), Containers: slimContainers(pod.Spec.Containers),
	}
	s := &pod.Status
	pod.Status = corev1.PodStatus{
		Phase: s.Phase, Reason: s.Reason, Message: s.Message, PodIP: s.PodIP, Conditions: s.Conditions,
		InitContainerStatuses: slimStatuses(s.InitContainerStatuses), ContainerStatuses: slimStatuses(s.ContainerStatuses),
		ResourceClaimStatuses: s.ResourceClaimStatuses, NominatedNodeName: s.NominatedNodeName,
	}
	return pod, nil
}

// documents are the volumes that hold a ConfigMap.
func documents(volumes []corev1.Volume) (left []corev1.Volume) {
	for _, v := range volumes {
		if v.ConfigMap != nil {
			left = append(left, v)
		}
	}
	return left
}

// slimContainers leaves the runtime's image, and of the template's containers the timing of their
// startup probes, whether they have a liveness probe, and their preStop commands, which have the drain
// timeout.
func slimContainers(containers []corev1.Container) (left []corev1.Container) {
	for _, c := range containers {
		if runtimeconfig.IsRuntimeContainer(c.Name) {
			left = append(left, corev1.Container{Name: c.Name, Image: c.Image})
		}
		if strings.HasPrefix(c.Name, runtimeconfig.ReservedPrefix) {
			continue
		}
		kept := corev1.Container{Name: c.Name}
		if c.StartupProbe != nil {
			timing := *c.StartupProbe
			timing.ProbeHandler = corev1.ProbeHandler{}
			kept.StartupProbe = &timing
		}
		if c.LivenessProbe != nil {
			kept.LivenessProbe = &corev1.Probe{}
		}
		if c.Lifecycle != nil && c.Lifecycle.PreStop != nil && c.Lifecycle.PreStop.Exec != nil {
			kept.Lifecycle = &corev1.Lifecycle{PreStop: c.Lifecycle.PreStop}
		}
		if kept.StartupProbe != nil || kept.LivenessProbe != nil || kept.Lifecycle != nil {
			left = append(left, kept)
		}
	}
	return left
}

func slimStatuses(statuses []corev1.ContainerStatus) []corev1.ContainerStatus {
	left := make([]corev1.ContainerStatus, 0, len(statuses))
	for _, c := range statuses {
		left = append(left, corev1.ContainerStatus{
			Name: c.Name, Image: c.Image, State: c.State, LastTerminationState: c.LastTerminationState, Ready: c.Ready, RestartCount: c.RestartCount, Started: c.Started,
		})
	}
	return left
}
