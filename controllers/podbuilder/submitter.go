package podbuilder

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// SubmitterTokenSeconds lets a job submit late in a node drain. The kubelet renews a token at 80% of its
// life, but not for a terminating pod. EKS allows no more than a day.
const SubmitterTokenSeconds = 24 * 3600

const volumeSubmitterToken = runtimeconfig.ReservedPrefix + "submitter-token"

// addSubmitterFiles mounts a token and the CA where the SDKs look for them.
func addSubmitterFiles(spec *corev1.PodSpec) {
	spec.Volumes = append(spec.Volumes, tokenVolume(volumeSubmitterToken, SubmitterTokenSeconds))
	for i := range spec.Containers {
		mountUnlessTaken(&spec.Containers[i], volumeSubmitterToken, runtimeconfig.TokenDir)
		mountUnlessTaken(&spec.Containers[i], volumeCA, runtimeconfig.CADir)
	}
}

// mountUnlessTaken leaves dir to the template if that mounts something at or below it.
func mountUnlessTaken(c *corev1.Container, volume, dir string) {
	taken := slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool {
		return strings.HasPrefix(path.Clean(m.MountPath)+"/", dir+"/")
	})
	if !taken {
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: volume, MountPath: dir, ReadOnly: true})
	}
}
