//go:build integration

package operator

import (
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

var _ = Describe("Growth", func() {
	It("keeps an autoscaled pool healthy, also under a new operator", func(ctx SpecContext) {
		j := newGitOpsJudge(ctx)
		namespace, n, p := sleeper(ctx, 1, func(pool *v1alpha1.WorkerPool) {
			pool.Spec.ScaleToZero = nil
			pool.Spec.Autoscaling = v1alpha1.AutoscalingSpec{MinReplicas: new(int32(1)), MaxReplicas: 4}
		})
		rolledOut := poolCondition(ctx, namespace, poolName, v1alpha1.ConditionRolledOut)
		Eventually(rolledOut).Should(Equal("True/WorkersUpdated"))
		n.slow.Store(true)
		growTo := func(size int64) {
			GinkgoHelper()
			p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = size })
			Eventually(func() *int32 {
				status := getPool(ctx, namespace, poolName).Status
				Expect(condition(status.Conditions, v1alpha1.ConditionReady)).To(Equal("True/WorkersReady"))
				Expect(condition(status.Conditions, v1alpha1.ConditionRolledOut)).To(Equal("True/WorkersUpdated"))
				Expect(condition(status.Conditions, v1alpha1.ConditionReconciling)).To(Equal("absent"))
				return status.Replicas
			}).Should(HaveValue(BeEquivalentTo(size)))
		}
		growTo(3)
		replaceOperator(func(c *rest.Config) *rest.Config { return c }, "")
		growTo(4)
		pool := untyped(v1alpha1.KindWorkerPool, namespace, poolName)
		j.expect(ctx, pool, v1alpha1.ConditionReady, v1alpha1.ReasonWorkersReady, "Current Healthy")
		Expect(getPool(ctx, namespace, poolName).Status.Ready).To(HaveValue(BeEquivalentTo(1)))

		By("waiting for every worker of a new revision")
		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { p.Spec.Template.Spec.Containers[0].Image = "app:next" })
		j.expect(ctx, pool, v1alpha1.ConditionRolledOut, v1alpha1.ReasonRollingOut, "InProgress Progressing")
	})

	It("does not cost a producer its quota", func(ctx SpecContext) {
		memory := func(amount string) corev1.ResourceRequirements {
			return corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(amount)}}
		}
		namespace, _, _ := sleeper(ctx, 3, func(pool *v1alpha1.WorkerPool) {
			pool.Spec.ScaleToZero = nil
			pool.Spec.Template.Spec.Containers[0].Resources = memory("576Mi")
		})
		createQuota(ctx, namespace, corev1.ResourceRequestsMemory, "2Gi")
		editFlow(ctx, namespace, func(f *v1alpha1.WorkPullingFlow) {
			f.Spec.Runtime.Resources, f.Spec.Runtime.UpdatePolicy = memory("1Gi"), v1alpha1.UpdateRolling
		})
		Eventually(func() string {
			return verdict(getPool(ctx, namespace, poolName).Status.Conditions, v1alpha1.ConditionReady)
		}).Should(HavePrefix("ProducerNeedsRoom: a ResourceQuota"))
		Eventually(flowCondition(ctx, namespace, flowName, v1alpha1.ConditionReady)).Should(Equal("True/Serving"))
		// One worker fits. But the quota controller can recount between the admission of the producer and its
		// creation, and so lose its charge. The API server then admits all workers.
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionReady)).Should(BeElementOf("False/QuotaExceeded", "True/WorkersReady"))
		Expect(workers(ctx, namespace, poolName)).NotTo(BeEmpty())
	})
})

var _ = Describe("An evicted worker", func() {
	It("is named if it has no job and does not exit", func(ctx SpecContext) {
		namespace, _, p := sleeper(ctx, 1, func(pool *v1alpha1.WorkerPool) {
			pool.Spec.ScaleToZero = nil
			pool.Spec.Drain.TimeoutSeconds = 600
		})
		pod := &workers(ctx, namespace, poolName)[0]
		p.set(func(s *protocolv1.FlowStats) {
			s.Workers = []*protocolv1.BoundWorker{{PodUid: string(pod.UID), PodName: pod.Name, Pool: poolName, Draining: true}}
		})
		// Only a pod with a node has a grace period, and no kubelet ends it here.
		binding := &corev1.Binding{ObjectMeta: named(namespace, pod.Name), Target: corev1.ObjectReference{Name: "absent"}}
		Expect(env.Client.SubResource("binding").Create(ctx, pod, binding)).To(Succeed())
		DeferCleanup(func(ctx SpecContext) {
			Expect(client.IgnoreNotFound(env.Client.Delete(ctx, pod, client.GracePeriodSeconds(0)))).To(Succeed())
		})
		Expect(env.Client.SubResource("eviction").Create(ctx, pod, &policyv1.Eviction{})).To(Succeed())
		disrupted := poolCondition(ctx, namespace, poolName, v1alpha1.ConditionWorkersDisrupted)
		Eventually(disrupted).Should(Equal("True/PodEvicted"))
		Eventually(disrupted).Should(Equal("True/TerminationIgnored"))
	})
})
