//go:build integration

package operator

import (
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/builders"
)

var _ = Describe("The size of a volume", func() {
	It("can be set back after a refusal, and below the volume's without harm", func(ctx SpecContext) {
		namespace, _ := servingFlow(ctx, func(f *v1alpha1.WorkPullingFlow) {
			f.Spec.Queue = builders.MakeFlow(flowName, "").Volume("1Gi", f.Namespace).Obj().Spec.Queue
			volume := &corev1.PersistentVolume{ObjectMeta: named("", f.Namespace)}
			volume.Spec.StorageClassName, volume.Spec.HostPath = f.Namespace, &corev1.HostPathVolumeSource{Path: "/nowhere"}
			volume.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
			volume.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
			create(ctx, volume)
		})
		pod := &corev1.Pod{ObjectMeta: named(namespace, "orders-producer-0")}
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: named(namespace, "workpulling-data-"+pod.Name)}
		state := func() []string {
			Expect(exists(ctx, pod)() && exists(ctx, claim)()).To(BeTrue())
			return []string{string(pod.UID), string(claim.UID), claim.Spec.Resources.Requests.Storage().String()}
		}
		before := state()
		for _, step := range []struct{ size, reason string }{{"2Gi", "VolumeResizeRefused"}, {"1Gi", "QueueReady"}, {"64Mi", "VolumeLargerThanSpec"}} {
			editFlow(ctx, namespace, func(f *v1alpha1.WorkPullingFlow) { f.Spec.Queue.Local.Size = resource.MustParse(step.size) })
			Eventually(flowCondition(ctx, namespace, flowName, v1alpha1.ConditionQueueAvailable)).Should(Equal("True/" + step.reason))
			Expect(state()).To(Equal(before))
		}
	})
})
