package podbuilder

import (
	"maps"
	"path"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/mesh"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// AnnotationTemplateHash, on the StatefulSet, is the hash of the pod template as it was built and applied. It tells drift, which is
// repaired, from a new way to build, which is not a reason to restart a producer.
const AnnotationTemplateHash = "workpulling.dev/template-hash"

// producerGraceSeconds is the grace period of a producer without a template: the queue is closed well within it.
const producerGraceSeconds = 30

// ProducerLabels select the producer of a flow.
func ProducerLabels(flow *v1alpha1.WorkPullingFlow) map[string]string {
	return map[string]string{v1alpha1.LabelRole: v1alpha1.RoleProducer, v1alpha1.LabelFlow: flow.Name}
}

// ProducerServiceAccount is the account the producer runs as: the template's, or the flow's own.
func ProducerServiceAccount(flow *v1alpha1.WorkPullingFlow) string {
	if t := flow.Spec.Producer.Template; t != nil && t.Spec.ServiceAccountName != "" {
		return t.Spec.ServiceAccountName
	}
	return runtimeconfig.ProducerName(flow.Name)
}

// ProducerStatefulSet runs the producer of flow with the runtime of image. accessMode is that of a Local queue's volume.
func ProducerStatefulSet(flow *v1alpha1.WorkPullingFlow, image string, accessMode corev1.PersistentVolumeAccessMode) (*appsv1.StatefulSet, error) {
	return Builder{Image: image, Volume: Volume{AccessMode: accessMode}}.ProducerStatefulSet(flow)
}

// ProducerStatefulSet is like the function ProducerStatefulSet, with the builder's settings.
func (b Builder) ProducerStatefulSet(flow *v1alpha1.WorkPullingFlow) (*appsv1.StatefulSet, error) {
	rt := b.runtime(flow.Spec.Runtime.Resources, flow.Spec.Runtime.Env)
	template := b.producerTemplate(flow, rt)
	revision, err := ProducerRevision(flow)
	if err != nil {
		return nil, err
	}
	runtimeRevision, err := rt.Revision()
	if err != nil {
		return nil, err
	}
	template.Labels[v1alpha1.LabelRevision] = revision
	template.Annotations[v1alpha1.AnnotationRuntimeRevision] = runtimeRevision
	templateHash, err := TemplateHash(&template)
	if err != nil {
		return nil, err
	}
	set := &appsv1.StatefulSet{
		Namespace: flow.Namespace,
		Name:      runtimeconfig.ProducerName(flow.Name),
		Labels:    ProducerLabels(flow),
		Annotations: map[string]string{
			v1alpha1.LabelRevision:             revision,
			v1alpha1.AnnotationRuntimeRevision: runtimeRevision,
			AnnotationTemplateHash:             templateHash,
		},
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(flow, v1alpha1.GroupVersion.WithKind(v1alpha1.KindWorkPullingFlow))},
		Spec: appsv1.StatefulSetSpec{
			Replicas:    ptr.To(flow.ProducerReplicas()),
			ServiceName: runtimeconfig.ProducerName(flow.Name),
			Selector:    &metav1.LabelSelector{MatchLabels: ProducerLabels(flow)},
			Template:    template,
			// Parallel lets an update replace a pod that never became ready, and lets no standby wait for another. An update
			// still takes one pod at a time and waits until it is ready.
			PodManagementPolicy: appsv1.ParallelPodManagement,
			UpdateStrategy:      appsv1.StatefulSetUpdateStrategy{Type: appsv1.RollingUpdateStatefulSetStrategyType},
			// The volume outlives the StatefulSet, so that deleting that by mistake loses no job.
			PersistentVolumeClaimRetentionPolicy: &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{
				WhenDeleted: appsv1.RetainPersistentVolumeClaimRetentionPolicyType,
				WhenScaled:  appsv1.RetainPersistentVolumeClaimRetentionPolicyType,
			},
		},
	}
	if flow.Spec.Queue.HasVolume() {
		set.Spec.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{b.Volume.claimTemplate(flow, &template.Spec)}
	}
	return set, nil
}

func (v Volume) claimTemplate(flow *v1alpha1.WorkPullingFlow, pod *corev1.PodSpec) corev1.PersistentVolumeClaim {
	claim := corev1.PersistentVolumeClaim{
		Name: runtimeconfig.VolumeData, Labels: ProducerLabels(flow),
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{v.AccessMode},
			Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: flow.Spec.Queue.VolumeSize()}},
			VolumeMode:  ptr.To(corev1.PersistentVolumeFilesystem),
		},
	}
	if local := flow.Spec.Queue.Local; local != nil {
		claim.Spec.StorageClassName = local.StorageClassName
		usermetadata.Set(&claim, local.ClaimMetadata)
	}
	if owner := v.owner(pod); owner != imageUser {
		metav1.SetMetaDataAnnotation(&claim.ObjectMeta, AnnotationVolumeUser, strconv.FormatInt(owner, 10))
	}
	return claim
}

// producerTemplate is the pod of the producer: the runtime alone, or the runtime as a sidecar of the user's app.
func (b Builder) producerTemplate(flow *v1alpha1.WorkPullingFlow, rt Runtime) corev1.PodTemplateSpec {
	annotations := mesh.DefaultAnnotations(flow.Spec.Producer.Template)
	if b.EvictionHints {
		maps.Copy(annotations, evictionHints(&flow.Spec.Queue))
	}
	template := templateFrom(flow.Spec.Producer.Template, annotations, ProducerLabels(flow))
	rt.omitSeccomp = forbidsSeccomp(template.Annotations)

	spec := &template.Spec
	if spec.ServiceAccountName == "" {
		spec.ServiceAccountName = ProducerServiceAccount(flow)
		// The flow's own account can read pods. Only the runtime gets its token, through a volume of its own.
		spec.AutomountServiceAccountToken = ptr.To(false)
	}
	if spec.TerminationGracePeriodSeconds == nil {
		spec.TerminationGracePeriodSeconds = ptr.To[int64](producerGraceSeconds)
	}
	spec.RestartPolicy = corev1.RestartPolicyAlways
	b.addPullSecrets(spec)
	spec.Volumes = append(spec.Volumes, volumes(runtimeconfig.ProducerName(flow.Name), runtimeconfig.ProducerName(flow.Name))...)
	spec.Volumes = append(spec.Volumes, apiVolume())

	mounts := []corev1.VolumeMount{{Name: volumeAPI, MountPath: runtimeconfig.APIDir, ReadOnly: true}}
	if flow.Spec.Queue.HasVolume() {
		mounts = append(mounts, corev1.VolumeMount{Name: runtimeconfig.VolumeData, MountPath: runtimeconfig.DataDir})
		rt.user = b.Volume.grantAccess(&template)
	} else {
		rt.user = runtimeUser(spec)
		// What the runtime keeps for a restart of its container, out of the app's reach.
		mounts = append(mounts, corev1.VolumeMount{Name: volumeState, MountPath: runtimeconfig.DataDir})
		spec.Volumes = append(spec.Volumes, corev1.Volume{Name: volumeState, EmptyDir: &corev1.EmptyDirVolumeSource{}})
	}
	if flow.Spec.Queue.IsShared() {
		mounts = append(mounts, corev1.VolumeMount{Name: volumeQueue, MountPath: runtimeconfig.QueueDir, ReadOnly: true})
		spec.Volumes = append(spec.Volumes, queueVolume(flow.Spec.Queue.PostgreSQL))
		rt.Env = mergeEnv(verifyServer(flow.Spec.Queue.PostgreSQL), rt.Env)
		// It does not depend on their number: a change of that replaces no pod.
		b.spread(spec, ProducerLabels(flow))
	}
	if ref := flow.Spec.Callback.SigningSecretRef; ref.Name != "" {
		const file = runtimeconfig.SigningSecretFile
		mounts = append(mounts, corev1.VolumeMount{Name: volumeSign, MountPath: path.Dir(file), ReadOnly: true})
		spec.Volumes = append(spec.Volumes, secretsVolume(volumeSign, secretFiles(ref.Name, corev1.KeyToPath{Key: ref.Key, Path: path.Base(file)})))
	}
	ports := []port{portTransport, portIntake, portHealth, portMetrics}
	if !flow.HasProducerApp() {
		gateway := rt.container(runtimeconfig.ContainerGateway, "producer", ports...)
		gateway.VolumeMounts = append(gateway.VolumeMounts, mounts...)
		spec.Containers = []corev1.Container{gateway}
		return template
	}
	sidecar := asSidecar(rt.container(runtimeconfig.ContainerSidecar, "producer", ports...))
	sidecar.VolumeMounts = append(sidecar.VolumeMounts, mounts...)
	spec.InitContainers = append([]corev1.Container{sidecar}, spec.InitContainers...)
	for i := range spec.Containers {
		spec.Containers[i].VolumeMounts = append(spec.Containers[i].VolumeMounts, corev1.VolumeMount{Name: volumeRun, MountPath: runtimeconfig.RunDir})
		addSocket(&spec.Containers[i], runtimeconfig.ProducerSocket)
	}
	return template
}
