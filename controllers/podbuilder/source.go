package podbuilder

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/mesh"
	"github.com/workpulling/workpulling/controllers/internal/spechash"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/settings"
)

const (
	binSource = "/workpulling/source"

	volumeCredentials = runtimeconfig.ReservedPrefix + "credentials"
	volumeBrokerTLS   = runtimeconfig.ReservedPrefix + "broker-tls"
)

// SourceLabels select the pods of a source.
func SourceLabels(source *v1alpha1.JobSource) map[string]string {
	return map[string]string{v1alpha1.LabelRole: v1alpha1.RoleSource, v1alpha1.LabelSource: source.Name}
}

// SourceDeployment runs the pod of source. A rolling update is safe, because the producer lets
// only one pod of a source read.
func (b Builder) SourceDeployment(source *v1alpha1.JobSource) (*appsv1.Deployment, error) {
	rt := b.runtime(source.Spec.Runtime.Resources, source.Spec.Runtime.Env)
	template := b.sourceTemplate(source, rt)
	var err error
	if template.Labels[v1alpha1.LabelRevision], err = sourceRevision(&source.Spec); err != nil {
		return nil, err
	}
	if template.Annotations[v1alpha1.AnnotationRuntimeRevision], err = rt.Revision(); err != nil {
		return nil, err
	}
	if template.Annotations[AnnotationTemplateHash], err = TemplateHash(&template); err != nil {
		return nil, err
	}
	return &appsv1.Deployment{
		Namespace: source.Namespace, Name: runtimeconfig.SourceName(source.Name), Labels: SourceLabels(source),
		Spec: appsv1.DeploymentSpec{
			Replicas: ptr.To[int32](1), RevisionHistoryLimit: ptr.To[int32](1),
			Selector: &metav1.LabelSelector{MatchLabels: SourceLabels(source)},
			Template: template,
		},
	}, nil
}

// sourceRevision identifies the settings that only a new pod can take. The account's metadata is
// among them, because workload identity is injected when a pod is created.
func sourceRevision(spec *v1alpha1.JobSourceSpec) (string, error) {
	return spechash.Of(v1alpha1.JobSourceSpec{
		Flow: spec.Flow, Template: spec.Template, ServiceAccountMetadata: spec.ServiceAccountMetadata,
		CredentialsSecretRef: spec.CredentialsSecretRef, CASecretRef: spec.CASecretRef,
		ClientCertificateSecretRef: spec.ClientCertificateSecretRef,
	})
}

func (b Builder) sourceTemplate(source *v1alpha1.JobSource, rt Runtime) corev1.PodTemplateSpec {
	template := templateFrom(source.Spec.Template, mesh.DefaultAnnotations(source.Spec.Template), SourceLabels(source))
	template.Labels[v1alpha1.LabelFlow] = source.Spec.Flow
	template.Annotations[runtimeconfig.AnnotationSourceVersion] = strconv.Itoa(runtimeconfig.SourceVersion)

	spec := &template.Spec
	spec.ServiceAccountName = SourceServiceAccount(source)
	if spec.AutomountServiceAccountToken == nil {
		spec.AutomountServiceAccountToken = ptr.To(false) // a source never calls the API server
	}
	spec.RestartPolicy = corev1.RestartPolicyAlways
	b.addPullSecrets(spec)
	rt.omitSeccomp = forbidsSeccomp(template.Annotations)
	rt.user = runtimeUser(spec)

	c := rt.container(runtimeconfig.ContainerSource, "", portHealth, portMetrics)
	c.Command, c.Args = []string{binSource}, nil
	// A source serves no TLS and shares no socket.
	unused := []string{volumeTLS, volumeRun}
	c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return slices.Contains(unused, m.Name) })
	spec.Volumes = append(spec.Volumes, slices.DeleteFunc(volumes(runtimeconfig.SourceName(source.Name), ""),
		func(v corev1.Volume) bool { return slices.Contains(unused, v.Name) })...)

	mount := func(name, path string, secrets []corev1.VolumeProjection) {
		if len(secrets) > 0 {
			spec.Volumes = append(spec.Volumes, secretsVolume(name, secrets...))
			c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: path, ReadOnly: true})
		}
	}
	mount(volumeCredentials, runtimeconfig.SourceSecretDir, credentialFiles(source.Spec.CredentialsSecretRef))
	mount(volumeBrokerTLS, runtimeconfig.SourceTLSDir, brokerTLSFiles(&source.Spec))
	spec.Containers = append([]corev1.Container{c}, spec.Containers...)
	return template
}

// templateFrom copies the user's template, which may be nil. Its annotations override the given
// ones, and the given labels override its labels.
func templateFrom(user *corev1.PodTemplateSpec, annotations, labels map[string]string) corev1.PodTemplateSpec {
	template := corev1.PodTemplateSpec{Labels: map[string]string{}, Annotations: annotations}
	if user != nil {
		maps.Copy(template.Labels, user.Labels)
		maps.Copy(template.Annotations, user.Annotations)
		user.Spec.DeepCopyInto(&template.Spec)
	}
	maps.Copy(template.Labels, labels)
	return template
}

func credentialFiles(ref v1alpha1.CredentialsSecretRef) []corev1.VolumeProjection {
	switch {
	case ref.Name == "":
		return nil
	case ref.URLKey == "":
		return []corev1.VolumeProjection{secretFiles(ref.Name)}
	}
	// The later projection wins if the Secret also has a key url.
	return []corev1.VolumeProjection{secretFiles(ref.Name), secretFiles(ref.Name, corev1.KeyToPath{Key: ref.URLKey, Path: "url"})}
}

// brokerTLSFiles picks single keys, because the broker's private key may be in the CA's Secret.
func brokerTLSFiles(spec *v1alpha1.JobSourceSpec) (files []corev1.VolumeProjection) {
	if ca := spec.CASecretRef; ca.Name != "" {
		files = append(files, secretFiles(ca.Name, corev1.KeyToPath{Key: cmp.Or(ca.Key, settings.DefaultCAKey), Path: "ca.crt"}))
	}
	if name := spec.ClientCertificateSecretRef.Name; name != "" {
		files = append(files, secretFiles(name,
			corev1.KeyToPath{Key: corev1.TLSCertKey, Path: corev1.TLSCertKey},
			corev1.KeyToPath{Key: corev1.TLSPrivateKeyKey, Path: corev1.TLSPrivateKeyKey}))
	}
	return files
}
