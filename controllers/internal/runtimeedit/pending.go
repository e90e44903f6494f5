// Package runtimeedit tells an edit of the runtime's settings from an upgrade of the operator. Both
// change the runtime's revision, but only an edit is something that a person waits for.
package runtimeedit

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// AnnotationRestartedAt is what `kubectl rollout restart` writes into a pod template.
const AnnotationRestartedAt = "kubectl.kubernetes.io/restartedAt"

// OutdatedSettings completes "… runs with" in the warning about a pending edit.
const OutdatedSettings = "older resources or env than the runtime's settings ask for"

// Restarting reports whether `kubectl rollout restart` has asked to replace one of the template's pods.
func Restarting(template metav1.Object, pods []corev1.Pod) bool {
	at := template.GetAnnotations()[AnnotationRestartedAt]
	return at != "" && slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return pod.Annotations[AnnotationRestartedAt] != at })
}

// Pending reports whether the runtime of pod would be another with these settings and the same image.
func Pending(pod *corev1.Pod, options podbuilder.Options, resources corev1.ResourceRequirements, env []corev1.EnvVar) bool {
	containers := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	i := slices.IndexFunc(containers, func(c corev1.Container) bool { return runtimeconfig.IsRuntimeContainer(c.Name) })
	if i < 0 {
		return false
	}
	// Producers, workers and sources derive their runtime in the same way.
	settings := &v1alpha1.WorkerPool{Spec: v1alpha1.WorkerPoolSpec{Runtime: v1alpha1.WorkerRuntimeSpec{Resources: resources, Env: env}}}
	revision, err := podbuilder.Builder{Options: options, Image: containers[i].Image}.WorkerRuntime(settings).Revision()
	return err == nil && revision != pod.Annotations[v1alpha1.AnnotationRuntimeRevision]
}
