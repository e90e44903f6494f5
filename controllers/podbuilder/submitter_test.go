package podbuilder

import (
	"testing"

	"github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func TestJobsThatMaySubmitGetATokenAndTheCA(t *testing.T) {
	g, pool := gomega.NewWithT(t), makePool()
	own := []corev1.VolumeMount{
		{Name: "mine", MountPath: runtimeconfig.TokenDir + "/"},
		{Name: "mine", MountPath: runtimeconfig.CADir + "/ca.crt", SubPath: "ca.crt"},
	}
	pool.Spec.JobsMaySubmit = v1alpha1.SwitchEnabled
	pool.Spec.Template.Spec.Containers = []corev1.Container{{Name: "app"}, {Name: "connected", VolumeMounts: own}}
	pod, err := WorkerPod(pool, "runtime.invalid/image", "worker")
	g.Expect(err).NotTo(gomega.HaveOccurred())

	token := corev1.VolumeMount{Name: volumeSubmitterToken, MountPath: runtimeconfig.TokenDir, ReadOnly: true}
	ca := corev1.VolumeMount{Name: volumeCA, MountPath: runtimeconfig.CADir, ReadOnly: true}
	g.Expect(pod.Spec.Containers[0].VolumeMounts).To(gomega.ContainElements(token, ca))
	g.Expect(pod.Spec.Containers[1].VolumeMounts).To(gomega.ContainElements(own))
	g.Expect(pod.Spec.Containers[1].VolumeMounts).NotTo(gomega.ContainElement(gomega.BeElementOf(token, ca)))
	g.Expect(pod.Spec.Volumes).To(gomega.ContainElement(tokenVolume(volumeSubmitterToken, 86400)))
}
