package podbuilder

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/mesh"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// WorkerPod is a worker of pool, called name, with the runtime of image. The pool is its controller. A template that no pod can be made
// from is a *TemplateError.
func WorkerPod(pool *v1alpha1.WorkerPool, image, name string) (*corev1.Pod, error) {
	return Builder{Image: image}.WorkerPod(pool, name)
}

// WorkerPod is like the function WorkerPod, with the builder's settings.
func (b Builder) WorkerPod(pool *v1alpha1.WorkerPool, name string) (*corev1.Pod, error) {
	rt := b.WorkerRuntime(pool)
	revision, err := WorkerRevision(pool)
	if err != nil {
		return nil, err
	}
	runtimeRevision, err := rt.Revision()
	if err != nil {
		return nil, err
	}
	template := pool.Spec.Template.DeepCopy()
	pod := &corev1.Pod{
		Namespace:       pool.Namespace,
		Name:            name,
		Labels:          map[string]string{},
		Annotations:     mesh.DefaultAnnotations(template),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(pool, v1alpha1.GroupVersion.WithKind(v1alpha1.KindWorkerPool))},
		Spec:            template.Spec,
	}
	maps.Copy(pod.Labels, template.Labels)
	maps.Copy(pod.Labels, WorkerLabels(pool))
	maps.Copy(pod.Labels, flowLabels(pool.Spec.Flows))
	pod.Labels[v1alpha1.LabelPoolUID] = string(pool.UID)
	pod.Labels[v1alpha1.LabelRevision] = revision
	// No Service lists the control port, so strict mTLS would reject the operator. The port demands
	// the operator's own client certificate.
	pod.Annotations[mesh.IstioExcludedPorts] = strconv.Itoa(runtimeconfig.PortTransport)
	maps.Copy(pod.Annotations, template.Annotations)
	pod.Annotations[v1alpha1.AnnotationRuntimeRevision] = runtimeRevision
	pod.Annotations[v1alpha1.AnnotationFlows] = strings.Join(slices.Sorted(slices.Values(pool.Spec.Flows)), separator)

	if !b.NoWorkerSpread {
		// By the label that a draining worker loses: room that is given up soon is no room taken. Those of an older revision leave too.
		b.spread(&pod.Spec, map[string]string{v1alpha1.LabelPoolUID: string(pool.UID)}, v1alpha1.LabelRevision)
	}
	b.addPullSecrets(&pod.Spec)
	rt.omitSeccomp = forbidsSeccomp(pod.Annotations)
	rt.user = runtimeUser(&pod.Spec)
	if err := addWorkerRuntime(&pod.Spec, rt, pool); err != nil {
		return nil, err
	}
	return pod, nil
}

// WorkerLabels are the labels that a worker has for its whole life. LabelPoolUID, which a draining worker loses, is not among them. A
// label holds one name, so a worker of several flows has none of the flow.
func WorkerLabels(pool *v1alpha1.WorkerPool) map[string]string {
	labels := map[string]string{v1alpha1.LabelRole: v1alpha1.RoleWorker, v1alpha1.LabelPool: pool.Name}
	if len(pool.Spec.Flows) == 1 {
		labels[v1alpha1.LabelFlow] = pool.Spec.Flows[0]
	}
	return labels
}

// separator is what stands between the names of AnnotationFlows.
const separator = ","

// FlowLabels are the labels by which a worker is found as one of its flows. They follow the pod and not its pool: until a rollout has
// replaced it, a worker pulls from the flows that the pool had when it was made.
func FlowLabels(pod *corev1.Pod) map[string]string {
	flows := pod.Annotations[v1alpha1.AnnotationFlows]
	if flows == "" {
		return nil
	}
	return flowLabels(strings.Split(flows, separator))
}

func flowLabels(flows []string) map[string]string {
	labels := map[string]string{}
	for _, flow := range flows {
		labels[v1alpha1.LabelPullsFrom(flow)] = v1alpha1.PullsFrom
	}
	return labels
}

// ConfigOf is the name of the ConfigMap that a pod of the runtime reads.
func ConfigOf(pod *corev1.Pod) string {
	for _, v := range pod.Spec.Volumes {
		if v.Name == volumeConfig && v.ConfigMap != nil {
			return v.ConfigMap.Name
		}
	}
	return ""
}

// stateLimit is room for a thousand handlers several times over.
var stateLimit = resource.MustParse("32Mi")

func addWorkerRuntime(spec *corev1.PodSpec, rt Runtime, pool *v1alpha1.WorkerPool) error {
	spec.RestartPolicy = corev1.RestartPolicyAlways
	if spec.TerminationGracePeriodSeconds == nil {
		spec.TerminationGracePeriodSeconds = ptr.To(int64(pool.DrainTimeoutSeconds()) + v1alpha1.DrainGraceMarginSeconds)
	}
	defaultProbeGrace(spec)
	sidecar := asSidecar(rt.container(runtimeconfig.ContainerSidecar, "worker", portTransport, portHealth, portMetrics))
	// The API server's token is the sidecar's alone, whatever the template says of automounting: that never mounts where something is.
	sidecar.VolumeMounts = append(sidecar.VolumeMounts, corev1.VolumeMount{Name: volumeState, MountPath: runtimeconfig.StateDir},
		corev1.VolumeMount{Name: volumeAPI, MountPath: runtimeconfig.APIDir, ReadOnly: true})
	first := []corev1.Container{withPrestopInstall(sidecar)}
	if command := pool.Spec.Handler.Command; command != nil {
		if !rt.hookInstallsLauncher {
			// An image without the launcher fails in this container, where podhealth can name the cause.
			first = []corev1.Container{rt.installLauncher(), sidecar}
		}
		addLauncher(spec, command)
	}
	spec.InitContainers = append(first, spec.InitContainers...)
	spec.Volumes = append(spec.Volumes, volumes(ConfigName(pool), runtimeconfig.WorkerName(pool.Name))...)
	spec.Volumes = append(spec.Volumes, apiVolume(),
		corev1.Volume{Name: volumeBin, EmptyDir: &corev1.EmptyDirVolumeSource{}},
		corev1.Volume{Name: volumeState, EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: &stateLimit}})
	for i := range spec.Containers {
		if err := wrapPreStop(&spec.Containers[i], pool.DrainTimeoutSeconds()); err != nil {
			return err
		}
		addSocket(&spec.Containers[i], runtimeconfig.WorkerSocket)
	}
	if pool.JobsMaySubmit() {
		addSubmitterFiles(spec)
	}
	return addProbes(spec)
}
