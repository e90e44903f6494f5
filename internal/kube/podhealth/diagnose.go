package podhealth

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Diagnose returns the first problem of a pod that is not ready. A pod that merely starts has none.
func Diagnose(pod *corev1.Pod) flowstate.Problem {
	if IsReady(pod) || pod.DeletionTimestamp != nil {
		return flowstate.Problem{}
	}
	if problem := unschedulable(pod); problem.Found() {
		return problem
	}
	for _, status := range statuses(pod) {
		if problem := diagnoseContainer(pod, status); problem.Found() {
			return problem
		}
	}
	return flowstate.Problem{}
}

func diagnoseContainer(pod *corev1.Pod, status corev1.ContainerStatus) flowstate.Problem {
	waiting := status.State.Waiting
	if waiting == nil {
		return flowstate.Problem{}
	}
	switch waiting.Reason {
	case "ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "ImageInspectError":
		return pullFailure(pod, status)
	case "CreateContainerConfigError", "CreateContainerError", "RunContainerError":
		return flowstate.New(v1alpha1.ReasonPodConfigInvalid, fmt.Sprintf(
			"pod %s: container %s cannot be started: %s", pod.Name, status.Name, said(waiting)),
			"create what the pod template refers to, or correct it")
	case "CrashLoopBackOff":
		exit, last := "it ends again and again", status.LastTerminationState.Terminated
		if last != nil {
			exit = "it " + describeExit(pod, status.Name, last)
		}
		remedy := exitRemedy(pod, status, last)
		return flowstate.New(v1alpha1.ReasonPodsFailing, fmt.Sprintf("pod %s: container %s keeps failing: %s", pod.Name, status.Name, exit), remedy)
	}
	return flowstate.Problem{}
}

// NotListening describes an app that runs, but takes no jobs.
func NotListening(cause string) flowstate.Problem {
	return flowstate.New(v1alpha1.ReasonHandlerNotListening, cause,
		"wait if it is still loading, for example a model; otherwise make the app serve the handler and pass its probes, or correct spec.handler")
}

// runsCommand looks at the volumes, because the operator caches pods without their containers.
func runsCommand(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		return strings.HasPrefix(v.Name, runtimeconfig.ReservedPrefix) && v.ConfigMap != nil &&
			strings.HasSuffix(v.ConfigMap.Name, runtimeconfig.CommandConfigSuffix)
	})
}

var (
	// pullWrapper matches what the kubelet and containerd put before the cause of a failed pull.
	pullWrapper = regexp.MustCompile(`(Back-off pulling image|failed to pull and unpack image|failed to resolve \w+) "[^"]*": |ErrImagePull: |rpc error: code = \w+ desc = `)
	longDigest  = regexp.MustCompile(`(sha256:[0-9a-f]{12})[0-9a-f]{52}\b`)
)

// pullFailure describes a failed pull, with digests cut to 12 digits.
func pullFailure(pod *corev1.Pod, status corev1.ContainerStatus) flowstate.Problem {
	remedy := "check the name and the tag, and whether the registry needs a pull secret"
	var secrets []string
	for _, secret := range pod.Spec.ImagePullSecrets {
		secrets = append(secrets, secret.Name)
	}
	if len(secrets) > 0 {
		remedy = fmt.Sprintf("check the image name, and that each pull secret (%s) exists in namespace %s and is valid",
			strings.Join(secrets, ", "), pod.Namespace)
	}
	if status.Name == runtimeconfig.ContainerSidecar || status.Name == runtimeconfig.ContainerGateway {
		remedy += "; if only the operator's image was copied, set the chart's runtimeImage to that"
	}
	cause := fmt.Sprintf("pod %s: image %q of container %s cannot be pulled: %s",
		pod.Name, status.Image, status.Name, pullWrapper.ReplaceAllString(said(status.State.Waiting), ""))
	return flowstate.New(v1alpha1.ReasonImagePullFailed, longDigest.ReplaceAllString(cause, "$1..."), remedy)
}

func said(waiting *corev1.ContainerStateWaiting) string {
	if waiting.Message != "" {
		return waiting.Message
	}
	return waiting.Reason
}

// IsReady says whether the pod has the Ready condition.
func IsReady(pod *corev1.Pod) bool {
	return condition(pod, corev1.PodReady).Status == corev1.ConditionTrue
}

// ReadinessUnchangedSince reports whether the pod has been ready, or unready, since t.
func ReadinessUnchangedSince(pod *corev1.Pod, t time.Time) bool {
	c := condition(pod, corev1.PodReady)
	return c.Type != "" && !c.LastTransitionTime.After(t)
}

// UnreadyWithNode reports whether a ready pod was marked unready because its node is. Unlike a kubelet,
// the node controller gives no reason, and leaves the containers ready.
func UnreadyWithNode(pod *corev1.Pod) bool {
	c := condition(pod, corev1.PodReady)
	return c.Status == corev1.ConditionFalse && c.Reason == "" && condition(pod, corev1.ContainersReady).Status == corev1.ConditionTrue
}

// condition returns a condition of pod, or the zero value.
func condition(pod *corev1.Pod, kind corev1.PodConditionType) corev1.PodCondition {
	for _, c := range pod.Status.Conditions {
		if c.Type == kind {
			return c
		}
	}
	return corev1.PodCondition{}
}

// IsTerminal says whether no container of the pod will run again.
func IsTerminal(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded
}

// TerminalCause is why a terminal pod ended, for an Event.
func TerminalCause(pod *corev1.Pod) string {
	cause := string(pod.Status.Phase)
	if pod.Status.Reason != "" {
		cause = pod.Status.Reason
	}
	if pod.Status.Message != "" {
		cause += ": " + pod.Status.Message
	}
	return cause
}

// RuntimeStarted says whether the runtime's container has ever run in this pod. Where it has not, no job has been there.
func RuntimeStarted(pod *corev1.Pod) bool {
	status, found := runtimeStatus(pod)
	return found && hasRun(status)
}

func hasRun(status corev1.ContainerStatus) bool {
	return status.State.Running != nil || status.State.Terminated != nil || status.LastTerminationState.Terminated != nil || status.RestartCount > 0
}

// MayHoldJobs is RuntimeStarted, but false for a runtime that keeps crashing before the app has
// ever run. Such a worker cannot answer a drain, and has nothing to finish.
func MayHoldJobs(pod *corev1.Pod) bool {
	return RuntimeStarted(pod) && (!RuntimeBlocked(pod) || slices.ContainsFunc(pod.Status.ContainerStatuses, hasRun))
}

// RuntimeBlocked reports whether the runtime of a pod cannot start or keeps crashing. Such a pod
// does no work, so replacing it interrupts nothing. A failing app alone does not count.
func RuntimeBlocked(pod *corev1.Pod) bool {
	if !Diagnose(pod).Found() {
		return false
	}
	status, _ := runtimeStatus(pod)
	return !RuntimeStarted(pod) || diagnoseContainer(pod, status).Found()
}

// AppSilent reports whether a worker only waits for its app's answer or for a container's probe, and
// since when.
func AppSilent(pod *corev1.Pod) (since time.Time, silent bool) {
	status, found := runtimeStatus(pod)
	if !found || status.State.Running == nil || status.Started == nil || !*status.Started {
		return time.Time{}, false
	}
	if (status.Ready || !appRuns(pod)) && !FailingProbes(pod).Found() {
		return time.Time{}, false
	}
	for _, c := range statuses(pod) {
		if c.State.Running != nil && c.State.Running.StartedAt.After(since) {
			since = c.State.Running.StartedAt.Time
		}
	}
	return since, true
}

// appRuns reports whether all containers other than the init containers run.
func appRuns(pod *corev1.Pod) bool {
	all := pod.Status.ContainerStatuses
	return len(all) > 0 && !slices.ContainsFunc(all, func(c corev1.ContainerStatus) bool { return c.State.Running == nil })
}

func runtimeStatus(pod *corev1.Pod) (corev1.ContainerStatus, bool) {
	for _, status := range statuses(pod) {
		if slices.Contains([]string{runtimeconfig.ContainerSidecar, runtimeconfig.ContainerGateway, runtimeconfig.ContainerSource}, status.Name) {
			return status, true
		}
	}
	return corev1.ContainerStatus{}, false
}

func statuses(pod *corev1.Pod) []corev1.ContainerStatus {
	return append(slices.Clone(pod.Status.InitContainerStatuses), pod.Status.ContainerStatuses...)
}
