//go:build integration

package api

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
)

// fillSpec uses one field of every sort: scalars, lists of each list type, maps,
// quantities, numbers or strings, unions, and nested selectors.
func fillSpec(spec *corev1.PodSpec) {
	spec.ServiceAccountName = "packers"
	spec.AutomountServiceAccountToken = ptr.To(false)
	spec.TerminationGracePeriodSeconds = ptr.To[int64](600)
	spec.PriorityClassName = "batch"
	spec.NodeSelector = map[string]string{"kubernetes.io/arch": "amd64"}
	spec.ImagePullSecrets = []corev1.LocalObjectReference{{Name: "pull"}}
	spec.Tolerations = []corev1.Toleration{{Key: "spot", Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}}
	spec.SecurityContext = &corev1.PodSecurityContext{
		RunAsNonRoot:   ptr.To(true),
		FSGroup:        ptr.To[int64](2000),
		SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
	spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{
		PreferredDuringSchedulingIgnoredDuringExecution: []corev1.WeightedPodAffinityTerm{{
			Weight: 10,
			PodAffinityTerm: corev1.PodAffinityTerm{
				TopologyKey:   "kubernetes.io/hostname",
				LabelSelector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "packer"}},
			},
		}},
	}}
	spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{
		MaxSkew: 1, TopologyKey: "topology.kubernetes.io/zone", WhenUnsatisfiable: corev1.ScheduleAnyway,
		LabelSelector: &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{
			{Key: "app", Operator: metav1.LabelSelectorOpIn, Values: []string{"packer"}},
		}},
	}}
	spec.Volumes = []corev1.Volume{
		{Name: "scratch", EmptyDir: &corev1.EmptyDirVolumeSource{
			Medium: corev1.StorageMediumMemory, SizeLimit: ptr.To(resource.MustParse("64Mi")),
		}},
		{Name: "all", Projected: &corev1.ProjectedVolumeSource{
			Sources: []corev1.VolumeProjection{
				{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Audience: "example", ExpirationSeconds: ptr.To[int64](600), Path: "token"}},
				{DownwardAPI: &corev1.DownwardAPIProjection{Items: []corev1.DownwardAPIVolumeFile{
					{Path: "labels", FieldRef: &corev1.ObjectFieldSelector{APIVersion: "v1", FieldPath: "metadata.labels"}},
				}}},
			},
		}},
	}
	spec.InitContainers = []corev1.Container{{
		Name: "proxy", Image: "example.test/proxy", RestartPolicy: ptr.To(corev1.ContainerRestartPolicyAlways),
	}}
	fillContainer(&spec.Containers[0])
}

func fillContainer(container *corev1.Container) {
	container.Command = []string{"/app"}
	container.Args = []string{"--verbose"}
	container.Ports = []corev1.ContainerPort{
		{Name: "http", ContainerPort: 8080, Protocol: corev1.ProtocolTCP},
		{Name: "dns", ContainerPort: 8080, Protocol: corev1.ProtocolUDP},
	}
	container.Env = []corev1.EnvVar{
		{Name: "MODE", Value: "fast"},
		{Name: "KEY", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{
			Name: "keys", Key: "key", Optional: ptr.To(true),
		}}},
	}
	container.Resources = corev1.ResourceRequirements{
		Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("100m")},
		Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("128Mi"), "example.test/gpu": resource.MustParse("1")},
	}
	container.VolumeMounts = []corev1.VolumeMount{{Name: "scratch", MountPath: "/scratch"}}
	container.LivenessProbe = &corev1.Probe{
		HTTPGet:       &corev1.HTTPGetAction{Path: "/healthz", Port: intstr.FromString("http")},
		PeriodSeconds: 5,
	}
	container.ReadinessProbe = &corev1.Probe{
		TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(8080)},
	}
	container.Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 3}}}
	container.SecurityContext = &corev1.SecurityContext{
		ReadOnlyRootFilesystem: ptr.To(true),
		Capabilities:           &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
	}
}
