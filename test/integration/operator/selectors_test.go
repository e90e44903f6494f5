//go:build integration

package operator

import (
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/test/builders"
)

// requireUniqueSelectors imitates AKS Automatic. The policy compares a Service with each Service of
// its namespace. The result ends that.
func requireUniqueSelectors(ctx SpecContext, namespace string) (lift func()) {
	GinkgoHelper()
	policy := &admissionv1.ValidatingAdmissionPolicy{ObjectMeta: named("", "unique-selectors"), Spec: admissionv1.ValidatingAdmissionPolicySpec{
		ParamKind: &admissionv1.ParamKind{APIVersion: "v1", Kind: "Service"},
		MatchConstraints: &admissionv1.MatchResources{
			ResourceRules: []admissionv1.NamedRuleWithOperations{{
				Operations: []admissionv1.OperationType{admissionv1.Create, admissionv1.Update},
				APIGroups:  []string{""}, APIVersions: []string{"v1"}, Resources: []string{"services"},
			}},
		},
		Validations: []admissionv1.Validation{{
			Expression: `object.metadata.name == params.metadata.name || object.spec.selector != params.spec.selector ||
				object.spec.ports.all(a, params.spec.ports.all(b, a.port != b.port))`,
			Message: "another Service has the same selector and port",
		}},
	}}
	Expect(client.IgnoreAlreadyExists(env.Client.Create(ctx, policy))).To(Succeed()) // only a binding gives it effect
	binding := &admissionv1.ValidatingAdmissionPolicyBinding{ObjectMeta: named("", namespace), Spec: admissionv1.ValidatingAdmissionPolicyBindingSpec{
		PolicyName: policy.Name, ValidationActions: []admissionv1.ValidationAction{admissionv1.Deny},
		MatchResources: &admissionv1.MatchResources{
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}},
		},
		ParamRef: &admissionv1.ParamRef{Selector: &metav1.LabelSelector{}, ParameterNotFoundAction: ptr.To(admissionv1.AllowAction)},
	}}
	create(ctx, binding)
	probe := func(name string) *corev1.Service {
		return &corev1.Service{ObjectMeta: named(namespace, name), Spec: corev1.ServiceSpec{
			ClusterIP: corev1.ClusterIPNone, Selector: map[string]string{"app": "probe"}, Ports: []corev1.ServicePort{{Port: 80}},
		}}
	}
	Eventually(func() error { return env.Client.Create(ctx, probe("first")) }).Should(Succeed())
	duplicate := func() error { return env.Client.Create(ctx, probe("second"), client.DryRunAll) }
	Eventually(duplicate).Should(MatchError(ContainSubstring("same selector")))
	return func() {
		Expect(env.Client.Delete(ctx, binding)).To(Succeed())
		Eventually(duplicate).Should(Succeed())
	}
}

var _ = DescribeTable("Under a policy of unique Service selectors, a flow is reconciled",
	// releasedPorts is how many ports a release has given the intake Service, or 0 for a new flow.
	func(ctx SpecContext, shared bool, releasedPorts int) {
		const denied = "workpulling.dev/workers-port-denied"
		namespace := newNamespace(ctx)
		builder := builders.MakeFlow(flowName, namespace)
		if shared {
			builder.PostgreSQL("orders-db", 2)
		}
		flow := builder.Obj()
		producer := &corev1.Pod{ObjectMeta: named(namespace, "orders-producer-0")}
		intake := func() *corev1.Service {
			service := &corev1.Service{ObjectMeta: named(namespace, "orders-intake")}
			exists(ctx, service)()
			return service
		}
		start := func() {
			Expect(env.Client.Create(ctx, flow)).To(Succeed())
			Eventually(exists(ctx, producer)).Should(BeTrue())
		}
		var lift func()
		if releasedPorts == 0 {
			lift = requireUniqueSelectors(ctx, namespace)
			start()
		} else {
			start()
			func() {
				stopOperator()
				defer func() { stopOperator = startOperator(operatorConfig, operatorOptions()) }()
				released := intake()
				released.Spec.Selector = podbuilder.ProducerLabels(flow)
				released.Spec.Ports = released.Spec.Ports[:releasedPorts]
				Expect(env.Client.Update(ctx, released)).To(Succeed())
				lift = requireUniqueSelectors(ctx, namespace)
			}()
		}
		if !shared {
			Eventually(intake).Should(HaveField("Spec.Selector", Not(Equal(podbuilder.ProducerLabels(flow)))))
		}

		By("writing both Services, and after them the producer")
		uid := producer.UID
		mergePatch(ctx, flow, `{"spec":{"inheritedMetadata":{"labels":{"team":"shop"}}}}`)
		Eventually(func() string { exists(ctx, producer)(); return producer.Labels["team"] }).Should(Equal("shop"))
		Expect(producer.UID).To(Equal(uid))
		for key, value := range intake().Spec.Selector {
			Expect(producer.Labels).To(HaveKeyWithValue(key, value))
		}
		port := func(number int32) OmegaMatcher { return HaveField("Port", number) }
		if shared {
			Expect(intake().Spec.Ports).To(ConsistOf(port(443)))
			Expect(intake().Annotations).To(HaveKeyWithValue(denied, ContainSubstring("same selector")))

			By("lifting the policy and removing the annotation")
			lift()
			mergePatch(ctx, intake(), `{"metadata":{"annotations":{"`+denied+`":null}}}`)
		}
		Eventually(intake).Should(HaveField("Spec.Ports", ConsistOf(port(443), port(9443))))
	},
	Entry("Local, new", false, 0),
	Entry("Local, with the Services of 83b9bf36", false, 1),
	Entry("Local, with the Services of 7f32ab11", false, 2),
	Entry("PostgreSQL, new", true, 0),
	Entry("PostgreSQL, with the Services of 83b9bf36", true, 1),
	Entry("PostgreSQL, with the Services of 7f32ab11", true, 2),
)
