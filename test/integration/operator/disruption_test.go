//go:build integration

package operator

import (
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

var _ = Describe("A disrupted worker", func() {
	var (
		pod     corev1.Pod
		host    *corev1.Node
		sidecar *worker
	)
	BeforeEach(func(ctx SpecContext) {
		namespace, n := readyPool(ctx, 1)
		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { p.Spec.Drain.TimeoutSeconds = 600 })
		pod = workers(ctx, namespace, poolName)[0]
		sidecar = n.worker(pod)
		sidecar.run(1)
		host = &corev1.Node{Name: namespace, Finalizers: []string{"karpenter.sh/termination"}}
		Expect(env.Client.Create(ctx, host)).To(Succeed())
		binding := &corev1.Binding{Name: pod.Name, Target: corev1.ObjectReference{Name: host.Name}}
		Expect(env.Client.SubResource("binding").Create(ctx, &pod, binding)).To(Succeed())
		// A deletion starts from the API server's cached pod, and an unbound one gets no grace period.
		Eventually(func() (string, error) {
			err := env.Client.Get(ctx, client.ObjectKeyFromObject(&pod), &pod, &client.GetOptions{Raw: &metav1.GetOptions{ResourceVersion: "0"}})
			return pod.Spec.NodeName, err
		}).Should(Equal(host.Name))
		DeferCleanup(func(ctx SpecContext) {
			Expect(client.IgnoreNotFound(env.Client.Delete(ctx, &pod, client.GracePeriodSeconds(0)))).To(Succeed())
			Expect(env.Client.Delete(ctx, host)).To(Succeed())
			Expect(env.Client.Patch(ctx, host, client.RawPatch(client.Merge.Type(), []byte(`{"metadata":{"finalizers":null}}`)))).To(Succeed())
		})
	})

	It("learns the deadline of its deletion, and a shorter one", func(ctx SpecContext) {
		for _, grace := range []int64{3600, 300} {
			Expect(env.Client.Delete(ctx, &pod, client.GracePeriodSeconds(grace))).To(Succeed())
			Eventually(func() int64 { return sidecar.lastNotice().GetDeadlineMilliseconds() / 1000 }).Should(BeNumerically("~", grace, 100))
			Expect(sidecar.lastNotice().GetTerminating()).To(BeTrue())
		}
	})

	It("drains and is replaced when Karpenter taints its node", func(ctx SpecContext) {
		taint := `{"spec":{"taints":[{"key":"karpenter.sh/disrupted","effect":"NoSchedule"}]}}`
		Expect(env.Client.Patch(ctx, host, client.RawPatch(client.Merge.Type(), []byte(taint)))).To(Succeed())
		Eventually(sidecar.lastNotice).Should(And(HaveField("Terminating", true), HaveField("DeadlineMilliseconds", BeNil())))
		Eventually(func() []corev1.Pod { return workers(ctx, pod.Namespace, poolName) }).Should(HaveLen(2))
	})
})
