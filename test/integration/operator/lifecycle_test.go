//go:build integration

package operator

import (
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// installation is a Local flow with three jobs and a pool of one worker.
type installation struct {
	namespace string
	producer  *producer
	flow      *v1alpha1.WorkPullingFlow
	pool      *v1alpha1.WorkerPool
	claim     *corev1.PersistentVolumeClaim
	// children have the flow or the pool as their controller.
	children []client.Object
}

func newInstallation(ctx SpecContext, policy v1alpha1.DeletionPolicy) *installation {
	GinkgoHelper()
	namespace := newNamespace(ctx)
	newNode(namespace)
	i := &installation{namespace: namespace, claim: &corev1.PersistentVolumeClaim{ObjectMeta: named(namespace, "workpulling-data-orders-producer-0")}}
	i.apply(ctx, policy)
	i.producer = newMember(ctx, namespace, flowName, 0, &protocolv1.FlowStats{QueueAvailable: true, Epoch: 2, BacklogJobs: 3, QueueId: string(i.flow.UID)})
	Eventually(func() map[string]string { exists(ctx, i.claim)(); return i.claim.Annotations }).
		Should(HaveKeyWithValue(v1alpha1.AnnotationQueueID, string(i.flow.UID)))
	worker := workers(ctx, namespace, poolName)[0]
	i.children = []client.Object{
		&appsv1.StatefulSet{ObjectMeta: named(namespace, "orders-producer")},
		&corev1.Service{ObjectMeta: named(namespace, "orders-producer")},
		&corev1.ConfigMap{ObjectMeta: named(namespace, "orders-producer")},
		&corev1.ServiceAccount{ObjectMeta: named(namespace, "orders-producer")},
		&rbacv1.RoleBinding{ObjectMeta: named(namespace, "orders-producer")},
		&rbacv1.Role{ObjectMeta: named(namespace, "packers-worker")},
		&appsv1.ControllerRevision{ObjectMeta: named(namespace, "packers-"+worker.Labels[v1alpha1.LabelRevision])},
		&worker,
	}
	for _, child := range i.children {
		Expect(exists(ctx, child)()).To(BeTrue(), "%T", child)
	}
	return i
}

func (i *installation) apply(ctx SpecContext, policy v1alpha1.DeletionPolicy) {
	GinkgoHelper()
	i.flow, i.pool = builders.MakeFlow(flowName, i.namespace).DeletionPolicy(policy).Obj(), builders.MakePool(poolName, i.namespace, flowName).Obj()
	Expect(env.Client.Create(ctx, i.flow)).To(Succeed())
	Expect(env.Client.Create(ctx, i.pool)).To(Succeed())
	Eventually(poolCondition(ctx, i.namespace, poolName, v1alpha1.ConditionReady)).Should(Equal("True/WorkersReady"))
}

// expectIntact checks that no child was deleted or replaced.
func (i *installation) expectIntact(ctx SpecContext) {
	GinkgoHelper()
	for _, child := range append([]client.Object{i.claim}, i.children...) {
		uid := child.GetUID()
		Expect(exists(ctx, child)()).To(BeTrue(), "%T", child)
		Expect(child.GetUID()).To(Equal(uid), "%T", child)
		Expect(child.GetDeletionTimestamp()).To(BeNil(), "%T", child)
	}
}

func (i *installation) awaitOwners(ctx SpecContext, count int) {
	GinkgoHelper()
	for _, child := range i.children {
		Eventually(func() []metav1.OwnerReference { exists(ctx, child)(); return child.GetOwnerReferences() }).Should(HaveLen(count), "%T", child)
	}
}

// deleteBoth returns when the garbage collector is done with flow and pool. Both must be held.
func (i *installation) deleteBoth(ctx SpecContext, mode metav1.DeletionPropagation) {
	GinkgoHelper()
	owners := []client.Object{i.pool, i.flow}
	for _, owner := range owners {
		Expect(env.Client.Delete(ctx, owner, client.PropagationPolicy(mode))).To(Succeed())
	}
	for _, owner := range owners {
		Eventually(func() []string { exists(ctx, owner)(); return owner.GetFinalizers() }).Should(ConsistOf(HavePrefix("workpulling.dev/")))
	}
}

func awaitGone(ctx SpecContext, objects ...client.Object) {
	GinkgoHelper()
	for _, object := range objects {
		Eventually(exists(ctx, object)).Should(BeFalse(), "%T %s", object, object.GetName())
	}
}

func withoutOperator(do func()) {
	GinkgoHelper()
	stopOperator()
	defer func() { stopOperator = startOperator(operatorConfig, operatorOptions()) }()
	do()
}

var _ = Describe("Stored jobs", func() {
	DescribeTable("keep flow and pool whole, and dead letters keep only the flow",
		func(ctx SpecContext, policy v1alpha1.DeletionPolicy, mode metav1.DeletionPropagation) {
			i := newInstallation(ctx, policy)
			i.deleteBoth(ctx, mode)
			Eventually(readyMessage(ctx, i.namespace)).Should(ContainSubstring("3 jobs are not confirmed"))
			Eventually(func() []metav1.Condition { return getPool(ctx, i.namespace, poolName).Status.Conditions }).
				Should(ContainElement(HaveField("Message", ContainSubstring("no jobs to run: orders"))))
			Eventually(func() bool { return metav1.IsControlledBy(&workers(ctx, i.namespace, poolName)[0], i.pool) }).Should(BeTrue())
			i.expectIntact(ctx)

			i.producer.set(func(s *protocolv1.FlowStats) { s.BacklogJobs, s.DeadLetters = 0, 1 })
			awaitGone(ctx, i.pool)
			Eventually(readyMessage(ctx, i.namespace)).Should(ContainSubstring(": 1 dead letter waits"))
			i.producer.set(func(s *protocolv1.FlowStats) { s.DeadLetters = 0 })
			awaitGone(ctx, i.flow)
			for _, name := range []string{"orders-producer-anchor", "orders-producer-cascade", "packers-worker-anchor", "packers-worker-cascade"} {
				awaitGone(ctx, &corev1.ConfigMap{ObjectMeta: named(i.namespace, name)})
			}
			if mode != metav1.DeletePropagationOrphan {
				awaitGone(ctx, append(i.children, i.claim)...)
			}
		},
		Entry("Drain, background", v1alpha1.DeletionDrain, metav1.DeletePropagationBackground),
		Entry("Drain, foreground", v1alpha1.DeletionDrain, metav1.DeletePropagationForeground),
		Entry("Drain, orphan", v1alpha1.DeletionDrain, metav1.DeletePropagationOrphan),
		Entry("Refuse, foreground", v1alpha1.DeletionRefuse, metav1.DeletePropagationForeground),
	)

	It("of an upgraded flow survive a foreground deletion while no operator runs", func(ctx SpecContext) {
		i := newInstallation(ctx, v1alpha1.DeletionDrain)
		setOwner := func(child client.Object, owner *metav1.OwnerReference) {
			before := client.MergeFrom(child.DeepCopyObject().(client.Object))
			child.SetOwnerReferences([]metav1.OwnerReference{*owner})
			Expect(env.Client.Patch(ctx, child, before)).To(Succeed())
		}
		withoutOperator(func() {
			setOwner(i.claim, &metav1.OwnerReference{APIVersion: v1alpha1.GroupVersion.String(), Kind: v1alpha1.KindWorkPullingFlow, Name: flowName, UID: i.flow.UID})
			for _, child := range i.children {
				setOwner(child, metav1.GetControllerOf(child))
			}
		})
		i.awaitOwners(ctx, 2)
		withoutOperator(func() { i.deleteBoth(ctx, metav1.DeletePropagationForeground) })
		i.awaitOwners(ctx, 2)
		i.expectIntact(ctx)
	})

	It("keep a pool whose revisions the garbage collector cannot patch", func(ctx SpecContext) {
		i := newInstallation(ctx, v1alpha1.DeletionDrain)
		unsorted := &appsv1.ControllerRevision{ObjectMeta: named(i.namespace, "packers-old")}
		unsorted.Data.Raw = []byte(`{"template":{},"flows":["orders"]}`)
		unsorted.Labels = map[string]string{v1alpha1.LabelPool: poolName}
		unsorted.OwnerReferences = workers(ctx, i.namespace, poolName)[0].OwnerReferences
		Expect(env.Client.Create(ctx, unsorted)).To(Succeed())
		i.deleteBoth(ctx, metav1.DeletePropagationOrphan)
		Eventually(exists(ctx, unsorted)).Should(BeTrue())
		i.expectIntact(ctx)
	})

	It("and children without owners are adopted by a new flow and pool", func(ctx SpecContext) {
		i := newInstallation(ctx, v1alpha1.DeletionDiscard)
		id := string(i.flow.UID)
		withoutOperator(func() { i.deleteBoth(ctx, metav1.DeletePropagationOrphan) })
		awaitGone(ctx, i.flow, i.pool)
		i.awaitOwners(ctx, 0)
		i.apply(ctx, v1alpha1.DeletionDrain)
		i.awaitOwners(ctx, 2)
		i.expectIntact(ctx)
		Expect(workers(ctx, i.namespace, poolName)).To(HaveLen(1))
		Expect(getFlow(ctx, i.namespace, flowName).QueueID()).To(Equal(id))
	})

	It("outlive a flow whose finalizer is removed by hand", func(ctx SpecContext) {
		i := newInstallation(ctx, v1alpha1.DeletionDrain)
		i.deleteBoth(ctx, metav1.DeletePropagationBackground)
		editFlow(ctx, i.namespace, func(f *v1alpha1.WorkPullingFlow) { f.Finalizers = nil })
		awaitGone(ctx, i.children...)
		i.children = nil
		i.expectIntact(ctx)
	})
})
