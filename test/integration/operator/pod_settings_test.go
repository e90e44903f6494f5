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

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/test/builders"
)

// admitOnly makes admission refuse the pods of namespace that fail a CEL expression, such as one
// with the security context refused.
func admitOnly(ctx SpecContext, namespace, expression, message string, refused *corev1.PodSecurityContext) {
	GinkgoHelper()
	create(ctx, &admissionv1.ValidatingAdmissionPolicy{ObjectMeta: named("", namespace), Spec: admissionv1.ValidatingAdmissionPolicySpec{
		MatchConstraints: &admissionv1.MatchResources{
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}},
			ResourceRules: []admissionv1.NamedRuleWithOperations{{
				Operations: []admissionv1.OperationType{admissionv1.Create},
				APIGroups:  []string{""}, APIVersions: []string{"v1"}, Resources: []string{"pods"},
			}},
		},
		Validations: []admissionv1.Validation{{Expression: expression, Message: message}},
	}})
	create(ctx, &admissionv1.ValidatingAdmissionPolicyBinding{ObjectMeta: named("", namespace), Spec: admissionv1.ValidatingAdmissionPolicyBindingSpec{
		PolicyName: namespace, ValidationActions: []admissionv1.ValidationAction{admissionv1.Deny},
	}})
	Eventually(func() error {
		return env.Client.Create(ctx, &corev1.Pod{ObjectMeta: named(namespace, "probe"), Spec: corev1.PodSpec{
			SecurityContext: refused, Containers: []corev1.Container{{Name: "app", Image: "app"}},
		}}, client.DryRunAll)
	}).Should(MatchError(ContainSubstring(message)))
}

var _ = Describe("The settings of a flow's pod, Services and claim", func() {
	localFlow := func(namespace string) *v1alpha1.WorkPullingFlow {
		flow := &v1alpha1.WorkPullingFlow{ObjectMeta: named(namespace, flowName)}
		flow.Spec.Queue.Local = &v1alpha1.LocalQueueSpec{StorageClassName: ptr.To("")}
		flow.Spec.DeletionPolicy = v1alpha1.DeletionDiscard
		return flow
	}

	It("leave the fsGroup to a namespace that refuses ours", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		admitOnly(ctx, namespace, "!object.spec.?securityContext.?fsGroup.hasValue()", "fsGroup out of range",
			&corev1.PodSecurityContext{FSGroup: ptr.To[int64](1)})
		Expect(env.Client.Create(ctx, localFlow(namespace))).To(Succeed())
		pod := &corev1.Pod{ObjectMeta: named(namespace, "orders-producer-0")}
		Eventually(exists(ctx, pod)).Should(BeTrue())
		Expect(pod.Spec.Containers[0].SecurityContext.RunAsUser).To(BeNil())
	})

	It("leave out the seccomp profile for OpenShift's anyuid", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		admitOnly(ctx, namespace, `!object.spec.?securityContext.?seccompProfile.hasValue() &&
			object.spec.containers.all(c, !c.?securityContext.?seccompProfile.hasValue())`, "no seccomp profile is allowed",
			&corev1.PodSecurityContext{SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}})
		flow := localFlow(namespace)
		flow.Spec.Producer.Template = &corev1.PodTemplateSpec{}
		flow.Spec.Producer.Template.Annotations = map[string]string{"openshift.io/required-scc": "anyuid"}
		Expect(env.Client.Create(ctx, flow)).To(Succeed())
		Eventually(exists(ctx, &corev1.Pod{ObjectMeta: named(namespace, "orders-producer-0")})).Should(BeTrue())
	})

	It("place a producer without an app, and tell empty resources from absent ones", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		flow := builders.MakeFlow(flowName, namespace).Memory().Obj()
		flow.Spec.Producer.Template = &corev1.PodTemplateSpec{Spec: corev1.PodSpec{NodeSelector: map[string]string{"disk": "ssd"}}}
		flow.Spec.Runtime.Resources = corev1.ResourceRequirements{Limits: corev1.ResourceList{}} // encodes as {}
		Expect(env.Client.Create(ctx, flow)).To(Succeed())
		pod := &corev1.Pod{ObjectMeta: named(namespace, "orders-producer-0")}
		Eventually(exists(ctx, pod)).Should(BeTrue())
		Expect(pod.Spec.NodeSelector).To(HaveKeyWithValue("disk", "ssd"))
		Expect(pod.Spec.Containers).To(ConsistOf(And(HaveField("Name", runtimeconfig.ContainerGateway), HaveField("Resources", BeZero()))))
	})

	It("add and remove the flow's labels and annotations, and keep those of others", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		flow := localFlow(namespace)
		set := func(f *v1alpha1.WorkPullingFlow, m *v1alpha1.ObjectMetadata) {
			f.Spec.Intake.ServiceMetadata, f.Spec.Producer.ServiceMetadata, f.Spec.Queue.Local.ClaimMetadata = m, m, m
		}
		set(flow, &v1alpha1.ObjectMetadata{Labels: map[string]v1alpha1.LabelValue{"team": "shop"}, Annotations: map[string]string{"note": "a"}})
		Expect(env.Client.Create(ctx, flow)).To(Succeed())
		children := []client.Object{
			&corev1.Service{ObjectMeta: named(namespace, "orders-intake")}, &corev1.Service{ObjectMeta: named(namespace, "orders-producer")},
			&corev1.PersistentVolumeClaim{ObjectMeta: named(namespace, runtimeconfig.VolumeData+"-orders-producer-0")},
		}
		for _, child := range children {
			Eventually(exists(ctx, child)).Should(BeTrue())
			Expect(child.GetLabels()).To(HaveKeyWithValue("team", "shop"))
			Expect(child.GetAnnotations()).To(HaveKeyWithValue("note", "a"))
			Expect(env.Client.Patch(ctx, child, client.RawPatch("application/merge-patch+json", []byte(`{"metadata": {"labels": {"foreign": "x"}}}`)))).To(Succeed())
		}

		editFlow(ctx, namespace, func(f *v1alpha1.WorkPullingFlow) {
			set(f, &v1alpha1.ObjectMetadata{Labels: map[string]v1alpha1.LabelValue{"tier": "gold"}})
		})
		for _, child := range children {
			Eventually(func(g Gomega) {
				g.Expect(exists(ctx, child)()).To(BeTrue())
				g.Expect(child.GetLabels()).To(And(HaveKey("tier"), HaveKey("foreign"), Not(HaveKey("team"))))
				g.Expect(child.GetAnnotations()).NotTo(HaveKey("note"))
			}).Should(Succeed())
		}
	})
})
