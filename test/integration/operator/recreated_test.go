//go:build integration

package operator

import (
	"context"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// deleteAccount deletes the ServiceAccount of one pod. The result reports whether another pod has
// taken that pod's place.
func deleteAccount(ctx context.Context, namespace, name string) (replaced func() bool) {
	GinkgoHelper()
	pods := func() []corev1.Pod {
		var list corev1.PodList
		Expect(env.Client.List(ctx, &list, client.InNamespace(namespace), client.MatchingFields{"spec.serviceAccountName": name})).To(Succeed())
		return list.Items
	}
	Eventually(pods).Should(HaveLen(1))
	old := pods()[0]
	Eventually(time.Now).Should(BeTemporally(">", old.CreationTimestamp.Add(second)), "creation times are whole seconds")
	Expect(env.Client.Delete(ctx, &corev1.ServiceAccount{ObjectMeta: named(namespace, name)})).To(Succeed())
	return func() bool {
		now := pods()
		return len(now) == 1 && now[0].UID != old.UID
	}
}

var _ = Describe("A recreated ServiceAccount", func() {
	It("gets a new producer under every update policy, and a new source", func(ctx SpecContext) {
		namespace, _ := servingFlow(ctx, durable)
		Expect(env.Client.Create(ctx, builders.Source("inbox", namespace, flowName))).To(Succeed())
		for _, policy := range []v1alpha1.UpdatePolicy{v1alpha1.UpdateOnNextRollout, v1alpha1.UpdateManual, v1alpha1.UpdateRolling} {
			editFlow(ctx, namespace, func(f *v1alpha1.WorkPullingFlow) { f.Spec.Runtime.UpdatePolicy = policy })
			Eventually(deleteAccount(ctx, namespace, "orders-producer")).Should(BeTrue(), "policy %s", policy)
			Eventually(flowCondition(ctx, namespace, flowName, v1alpha1.ConditionReady)).Should(Equal("True/Serving"))
		}
		Eventually(deleteAccount(ctx, namespace, "inbox-source")).Should(BeTrue())
	})

	It("costs a Memory queue no job", func(ctx SpecContext) {
		account := func(namespace string) {
			Expect(env.Client.Create(ctx, &corev1.ServiceAccount{ObjectMeta: named(namespace, "own")})).To(Succeed())
		}
		namespace, p := servingFlow(ctx, func(f *v1alpha1.WorkPullingFlow) {
			account(f.Namespace)
			f.Spec.Producer.Template = &corev1.PodTemplateSpec{Spec: corev1.PodSpec{ServiceAccountName: "own", Containers: []corev1.Container{}}}
		})
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 3 })
		ready := flowCondition(ctx, namespace, flowName, v1alpha1.ConditionReady)
		replaced := deleteAccount(ctx, namespace, "own")
		Eventually(ready).Should(Equal("False/ServiceAccountNotFound"))
		account(namespace)
		Eventually(ready).Should(Equal("False/ServiceAccountRecreated"))

		By("waiting until the queue is empty and its intake is closed")
		p.takes(false)
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 0 })
		config := func() string { return configText(ctx, namespace, "orders-producer") }
		Eventually(config).Should(ContainSubstring(`"intake": "Draining"`))
		Consistently(replaced).WithTimeout(second).Should(BeFalse())
		p.takes(true)
		Eventually(replaced).Should(BeTrue())
		Eventually(ready).Should(Equal("True/Serving"))
		Expect(config()).To(ContainSubstring(`"intake": "Open"`))
	})

	It("gets new workers, and the old ones finish their jobs", func(ctx SpecContext) {
		namespace, n := readyPool(ctx, 1)
		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { p.Spec.Drain.TimeoutSeconds = 600 })
		old := n.worker(workers(ctx, namespace, poolName)[0])
		old.run(1)
		replaced := deleteAccount(ctx, namespace, "default") // Kubernetes creates it again
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionDrained)).Should(Equal("False/WorkersDraining"))
		Expect(workers(ctx, namespace, poolName)).To(HaveLen(2))
		old.run(0)
		Eventually(replaced).Should(BeTrue())
	})
})
