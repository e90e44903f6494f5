package podbuilder

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// Options are the operator's settings for every pod. What a flow or a pool sets takes precedence.
type Options struct {
	// PullSecrets name the Secrets, in the pod's namespace, for the runtime's image.
	PullSecrets []string
	// Resources are the runtime's default resources. Nil means DefaultResources.
	Resources *corev1.ResourceRequirements
	// Env is added to every sidecar.
	Env []corev1.EnvVar
	// NoZones says that no node is known to have a zone label.
	NoZones bool
	// EvictionHints tells node autoscalers, by annotations, whether they may evict a producer.
	EvictionHints bool
	// HookInstallsLauncher says that the image's postStart hook is known to install the launcher, so
	// that the workers of a command need no init container. The hook of an older image does not.
	HookInstallsLauncher bool
}

// Builder builds pods from the operator's options and from what is known of one flow or pool.
type Builder struct {
	Options
	// Image is the runtime's.
	Image string
	// AccountPullSecrets are those of the pod's ServiceAccount. See NeedsAccount.
	AccountPullSecrets []corev1.LocalObjectReference
	// Volume describes the volume of a Local queue.
	Volume Volume
	// NoWorkerSpread omits the workers' default spread constraints. It changes no revision.
	NoWorkerSpread bool
}

// DefaultResources returns the runtime's resources where neither the operator nor the object sets
// any. There is no CPU limit, because a throttled process looks dead to its peers.
func DefaultResources() corev1.ResourceRequirements {
	return corev1.ResourceRequirements{
		Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("50m"), corev1.ResourceMemory: resource.MustParse("64Mi")},
		Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("512Mi")},
	}
}

// WorkerRuntime returns the runtime that new workers of pool get.
func (b Builder) WorkerRuntime(pool *v1alpha1.WorkerPool) Runtime {
	return b.runtime(pool.Spec.Runtime.Resources, pool.Spec.Runtime.Env)
}

func (b Builder) runtime(resources corev1.ResourceRequirements, env []corev1.EnvVar) Runtime {
	// The CRD turns `resources: {}` into empty requests, so nil maps mean that the field is absent.
	if resources.Requests == nil && resources.Limits == nil && resources.Claims == nil {
		resources = DefaultResources()
		if b.Resources != nil {
			resources = *b.Resources
		}
	}
	return Runtime{Image: b.Image, Resources: resources, Env: mergeEnv(b.Env, env), PullSecrets: b.PullSecrets, hookInstallsLauncher: b.HookInstallsLauncher}
}

// mergeEnv returns the variables of base that overrides lacks, followed by overrides. The order
// lets an override refer to the others as $(NAME).
func mergeEnv(base, overrides []corev1.EnvVar) []corev1.EnvVar {
	var merged []corev1.EnvVar
	for _, v := range slices.Concat(base, overrides) {
		merged = slices.DeleteFunc(merged, func(earlier corev1.EnvVar) bool { return earlier.Name == v.Name })
		merged = append(merged, *v.DeepCopy())
	}
	return merged
}

// NeedsAccount reports whether a pod of template, which may be nil, needs AccountPullSecrets.
// Kubernetes gives a pod its account's pull secrets only if the pod names none, so adding the
// runtime's would otherwise take them away from the app.
func (o Options) NeedsAccount(template *corev1.PodTemplateSpec) bool {
	return len(o.PullSecrets) > 0 && template != nil && len(template.Spec.ImagePullSecrets) == 0
}

// addPullSecrets appends the runtime's pull secrets to those that the pod would have without them.
func (b Builder) addPullSecrets(spec *corev1.PodSpec) {
	if len(b.PullSecrets) > 0 && len(spec.ImagePullSecrets) == 0 {
		spec.ImagePullSecrets = slices.Clone(b.AccountPullSecrets)
	}
	for _, name := range b.PullSecrets {
		if secret := (corev1.LocalObjectReference{Name: name}); !slices.Contains(spec.ImagePullSecrets, secret) {
			spec.ImagePullSecrets = append(spec.ImagePullSecrets, secret)
		}
	}
}
