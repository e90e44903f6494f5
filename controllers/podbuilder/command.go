package podbuilder

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// addLauncher makes the launcher the entrypoint of the container named app, or else of the first.
// The arguments stay plain, so that the kubelet expands the container's variables in them.
func addLauncher(spec *corev1.PodSpec, command *v1alpha1.CommandHandlerSpec) {
	at := slices.IndexFunc(spec.Containers, func(c corev1.Container) bool { return c.Name == "app" })
	app := &spec.Containers[max(at, 0)]
	app.Command, app.Args = []string{runtimeconfig.LauncherBin}, slices.Clone(command.Argv)
}

// ConfigName is the name of the ConfigMap that new workers of pool read.
func ConfigName(pool *v1alpha1.WorkerPool) string {
	name := runtimeconfig.WorkerConfigName(pool.Name, pool.Spec.Flows...)
	if pool.Spec.Handler.Command != nil {
		name += runtimeconfig.CommandConfigSuffix
	}
	return name
}
