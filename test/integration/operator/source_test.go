//go:build integration

package operator

import (
	"context"
	"fmt"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

func sourceCondition(ctx context.Context, source *v1alpha1.JobSource, kind string) func() string {
	return func() string {
		source.Status = v1alpha1.JobSourceStatus{}
		exists(ctx, source)()
		return condition(source.Status.Conditions, kind)
	}
}

func mergePatch(ctx context.Context, object client.Object, patch string) {
	GinkgoHelper()
	Expect(env.Client.Patch(ctx, object, client.RawPatch(types.MergePatchType, []byte(patch)))).To(Succeed())
}

func configText(ctx context.Context, namespace, name string) string {
	config := &corev1.ConfigMap{ObjectMeta: named(namespace, name)}
	exists(ctx, config)()
	return config.Data["config.json"]
}

func durable(f *v1alpha1.WorkPullingFlow) {
	f.Spec.Queue = builders.MakeFlow(flowName, "").PostgreSQL("database", 1).Obj().Spec.Queue
}

var _ = Describe("A JobSource", func() {
	It("gets a pod that the producer admits, shows its reports, and wakes a pool", func(ctx SpecContext) {
		namespace, p := servingFlow(ctx, durable)
		before := configText(ctx, namespace, "orders-producer")
		source := builders.Source("inbox", namespace, flowName)
		source.Spec.ServiceAccountMetadata = &v1alpha1.ObjectMetadata{Annotations: map[string]string{"example.test/role": "reader"}}
		source.Spec.CredentialsSecretRef.URLKey, source.Spec.CASecretRef.Name = "uri", "broker"
		Expect(env.Client.Create(ctx, source)).To(Succeed())
		ready := sourceCondition(ctx, source, v1alpha1.ConditionReady)
		Eventually(ready).Should(Equal("False/ConfigurationPending"))
		Eventually(func() (runtimeconfig.Producer, error) {
			return decodeProducer(configText(ctx, namespace, "orders-producer"))
		}).
			Should(HaveField("Sources", ConsistOf(runtimeconfig.ProducerSource{Name: "inbox", ServiceAccount: "inbox-source"})))
		account := &corev1.ServiceAccount{ObjectMeta: named(namespace, "inbox-source")}
		Expect(exists(ctx, account)()).To(BeTrue())
		Expect(account.Annotations).To(HaveKeyWithValue("example.test/role", "reader"))

		By("keeping an unknown depth apart from zero")
		hash := runtimeconfig.Hash([]byte(configText(ctx, namespace, "inbox-source")))
		report := func(reason string, depth *int64) {
			p.set(func(s *protocolv1.FlowStats) {
				s.Jobs = &protocolv1.JobCounts{WantedSlots: ptr.Deref(depth, 0)}
				s.Sources = []*protocolv1.SourceStatus{{Name: "inbox", Reason: reason, Depth: depth, ConfigHash: hash}}
			})
		}
		report(runtimeconfig.SourceCredentialsRefused, nil)
		Eventually(ready).Should(Equal("False/CredentialsRefused"))
		Expect(source.Status.Depth).To(BeNil())
		pool := builders.MakePool(poolName, namespace, flowName).Replicas(0).Obj()
		pool.Spec.ScaleToZero = &v1alpha1.ScaleToZeroSpec{IdleSeconds: 300}
		Expect(env.Client.Create(ctx, pool)).To(Succeed())
		scaling := poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)
		Eventually(scaling).Should(Equal("False/MetricsUnknown"))
		report(runtimeconfig.SourceReading, ptr.To[int64](0))
		Eventually(scaling).Should(Equal("True/Asleep"))

		By("waking the pool for one message")
		report(runtimeconfig.SourceReading, ptr.To[int64](1))
		Eventually(func() []corev1.Pod { return workers(ctx, namespace, poolName) }).Should(HaveLen(1))
		Eventually(func(g Gomega) {
			g.Expect(ready()).To(Equal("True/Reading"))
			g.Expect(source.Status.Depth).To(HaveValue(BeEquivalentTo(1)))
			g.Expect(condition(source.Status.Conditions, v1alpha1.ConditionReconciling)).To(Equal("absent"))
		}).Should(Succeed())

		By("announcing a new consumer, and remembering it for the next pod")
		var pods corev1.PodList
		Expect(env.Client.List(ctx, &pods, client.InNamespace(namespace), client.MatchingLabels{v1alpha1.LabelSource: "inbox"})).To(Succeed())
		p.set(func(s *protocolv1.FlowStats) {
			s.Sources[0].PodName = pods.Items[0].Name
			s.Sources[0].Consumer = &protocolv1.SourceConsumer{Name: "ORDERS/mail", InitialMessages: ptr.To[int64](120)}
		})
		Eventually(func() ([]corev1.Event, error) {
			var events corev1.EventList
			err := env.Client.List(ctx, &events, client.InNamespace(namespace))
			return events.Items, err
		}).Should(ContainElement(And(HaveField("Reason", v1alpha1.ReasonConsumerCreated), HaveField("Message", ContainSubstring("120 messages")))))
		report(runtimeconfig.SourceConsumerLost, nil)
		Eventually(ready).Should(Equal("False/ConsumerLost"))
		Expect(configText(ctx, namespace, "inbox-source")).To(ContainSubstring("ORDERS/mail"))

		By("repairing its Deployment")
		deployment := &appsv1.Deployment{ObjectMeta: named(namespace, "inbox-source")}
		mergePatch(ctx, deployment, `{"metadata":{"ownerReferences":null},"spec":{"replicas":3,"template":{"spec":{"automountServiceAccountToken":true}}}}`)
		Eventually(func(g Gomega) {
			g.Expect(exists(ctx, deployment)()).To(BeTrue())
			g.Expect(deployment.OwnerReferences).To(ConsistOf(HaveField("UID", source.UID)))
			g.Expect(deployment.Spec.Replicas).To(HaveValue(BeEquivalentTo(1)))
			g.Expect(deployment.Spec.Template.Spec.AutomountServiceAccountToken).To(HaveValue(BeFalse()))
		}).Should(Succeed())

		By("giving the producer its old document back")
		Expect(env.Client.Delete(ctx, source)).To(Succeed())
		Eventually(func() string { return configText(ctx, namespace, "orders-producer") }).Should(Equal(before))
	})

	It("runs no pod for a missing or a Memory flow", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		source := builders.Source("inbox", namespace, flowName)
		Expect(env.Client.Create(ctx, source)).To(Succeed())
		Eventually(sourceCondition(ctx, source, v1alpha1.ConditionReconciling)).Should(Equal("True/FlowNotFound"))
		Expect(env.Client.Create(ctx, builders.MakeFlow(flowName, namespace).Memory().Obj())).To(Succeed())
		Eventually(sourceCondition(ctx, source, v1alpha1.ConditionStalled)).Should(Equal("True/FlowNotDurable"))
		deployment := &appsv1.Deployment{ObjectMeta: named(namespace, "inbox-source")}
		Expect(exists(ctx, deployment)()).To(BeTrue())
		Expect(deployment.Spec.Replicas).To(HaveValue(BeZero()))
		Eventually(func() (runtimeconfig.Producer, error) {
			return decodeProducer(configText(ctx, namespace, "orders-producer"))
		}).
			Should(HaveField("Sources", BeEmpty()))
	})

	It("says why its pod is refused, and is admitted by the flow's NetworkPolicy", func(ctx SpecContext) {
		withPolicies()
		namespace, _ := servingFlow(ctx, durable)
		source := builders.Source("inbox", namespace, flowName)
		source.Spec.Template = &corev1.PodTemplateSpec{Spec: corev1.PodSpec{ServiceAccountName: "reader", Containers: []corev1.Container{}}}
		Expect(env.Client.Create(ctx, source)).To(Succeed())
		available := sourceCondition(ctx, source, v1alpha1.ConditionSourceAvailable)
		Eventually(available).Should(Equal("False/ServiceAccountNotFound"))
		mergePatch(ctx, source, `{"spec":{"template":null}}`)
		Eventually(available).Should(Equal("True/SourceReady"))

		Expect(exists(ctx, policyNamed(namespace, "inbox-source"))()).To(BeTrue())
		policy := policyNamed(namespace, "orders-producer")
		Eventually(func() []networkingv1.NetworkPolicyIngressRule { exists(ctx, policy)(); return policy.Spec.Ingress }).Should(ContainElement(
			HaveField("From", ConsistOf(HaveField("PodSelector.MatchLabels", HaveKeyWithValue(v1alpha1.LabelRole, v1alpha1.RoleSource))))))
	})

	It("is not needed: an operator runs in a cluster that does not serve the kind", func(ctx SpecContext) {
		stopOperator()
		serveSources(ctx, false)
		DeferCleanup(func(ctx SpecContext) {
			stopOperator()
			serveSources(ctx, true)
			stopOperator = startOperator(operatorConfig, operatorOptions())
		})
		stopOperator = startOperator(operatorConfig, operatorOptions())
		readyPool(ctx, 1)
	})
})

// serveSources shows or hides the kind JobSource, and waits until a new client sees that.
func serveSources(ctx context.Context, served bool) {
	GinkgoHelper()
	crd := &unstructured.Unstructured{}
	crd.SetGroupVersionKind(apiextensionsv1.SchemeGroupVersion.WithKind("CustomResourceDefinition"))
	crd.SetName("jobsources.workpulling.dev")
	patch := fmt.Appendf(nil, `[{"op":"replace","path":"/spec/versions/0/served","value":%t}]`, served)
	Expect(env.Client.Patch(ctx, crd, client.RawPatch(types.JSONPatchType, patch))).To(Succeed())
	Eventually(func(g Gomega) {
		fresh, err := client.New(env.Config, client.Options{})
		g.Expect(err).NotTo(HaveOccurred())
		_, err = fresh.RESTMapper().RESTMapping(v1alpha1.GroupVersion.WithKind(v1alpha1.KindJobSource).GroupKind(), v1alpha1.GroupVersion.Version)
		g.Expect(err == nil).To(Equal(served), "%v", err)
	}).Should(Succeed())
}
