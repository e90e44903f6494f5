//go:build integration

package operator

import (
	"context"
	"fmt"
	"maps"
	"slices"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/test/builders"
)

// childKinds are the kinds that the operator makes in a flow's namespace.
var childKinds = map[string][]string{
	"v1":                           {"Pod", "Service", "ConfigMap", "Secret", "ServiceAccount", "PersistentVolumeClaim"},
	"apps/v1":                      {"StatefulSet", "Deployment", "ControllerRevision"},
	"rbac.authorization.k8s.io/v1": {"Role", "RoleBinding"},
	"networking.k8s.io/v1":         {"NetworkPolicy"},
	"policy/v1":                    {"PodDisruptionBudget"},
	"coordination.k8s.io/v1":       {"Lease"},
}

// madeObjects returns what the operator has made in a namespace, and its pods, by kind/name.
func madeObjects(ctx context.Context, namespace string) map[string]*unstructured.Unstructured {
	GinkgoHelper()
	made := map[string]*unstructured.Unstructured{}
	for version, kinds := range childKinds {
		for _, kind := range kinds {
			var list unstructured.UnstructuredList
			list.SetGroupVersionKind(schema.FromAPIVersionAndKind(version, kind+"List"))
			Expect(env.Client.List(ctx, &list, client.InNamespace(namespace))).To(Succeed())
			for _, object := range list.Items {
				ours := object.GetLabels()[runtimeconfig.LabelManagedBy] != "" || kind == "Pod" || kind == "PersistentVolumeClaim"
				if ours && object.GetDeletionTimestamp() == nil {
					made[kind+"/"+object.GetName()] = &object
				}
			}
		}
	}
	return made
}

// requireLabel makes a policy refuse a namespace's new objects that lack a label.
func requireLabel(ctx SpecContext, namespace, label string, resources ...string) {
	GinkgoHelper()
	name := metav1.ObjectMeta{Name: namespace + "-" + label}
	create(ctx, &admissionv1.ValidatingAdmissionPolicy{ObjectMeta: name, Spec: admissionv1.ValidatingAdmissionPolicySpec{
		MatchConstraints: &admissionv1.MatchResources{
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}},
			ResourceRules: []admissionv1.NamedRuleWithOperations{{
				Operations: []admissionv1.OperationType{admissionv1.Create},
				APIGroups:  []string{"*"}, APIVersions: []string{"*"}, Resources: resources,
			}},
		},
		Validations: []admissionv1.Validation{{Expression: fmt.Sprintf("has(object.metadata.labels) && %q in object.metadata.labels", label)}},
	}})
	create(ctx, &admissionv1.ValidatingAdmissionPolicyBinding{ObjectMeta: name, Spec: admissionv1.ValidatingAdmissionPolicyBindingSpec{
		PolicyName: name.Name, ValidationActions: []admissionv1.ValidationAction{admissionv1.Deny},
	}})
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: named(namespace, "probe"), Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
	}}
	Eventually(func() error { return env.Client.Create(ctx, claim.DeepCopy(), client.DryRunAll) }).Should(MatchError(ContainSubstring(name.Name)))
}

func labelled(key, value string) *v1alpha1.ObjectMetadata {
	return &v1alpha1.ObjectMetadata{Labels: map[string]v1alpha1.LabelValue{key: v1alpha1.LabelValue(value)}}
}

var _ = Describe("Inherited metadata", func() {
	It("passes a policy, reaches every object, and replaces no producer or worker", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		Eventually(exists(ctx, &corev1.ServiceAccount{ObjectMeta: named(namespace, "default")})).Should(BeTrue())
		Eventually(exists(ctx, &corev1.ConfigMap{ObjectMeta: named(namespace, "kube-root-ca.crt")})).Should(BeTrue())
		options := operatorOptions()
		options.InheritedMetadata, options.NetworkPolicies = labelled("team", "platform"), true
		replaceOperatorBy(operatorConfig, options)
		requireLabel(ctx, namespace, "team", "pods", "services", "configmaps", "secrets", "serviceaccounts", "persistentvolumeclaims",
			"statefulsets", "deployments", "replicasets", "controllerrevisions", "roles", "rolebindings", "networkpolicies")
		newNode(namespace)
		flow, pool, source := builders.MakeFlow(flowName, namespace).Obj(), builders.MakePool(poolName, namespace, flowName).Replicas(2).Obj(),
			builders.Source("inbox", namespace, flowName)
		flow.Spec.Runtime.UpdatePolicy, flow.Spec.Intake.ServiceMetadata = v1alpha1.UpdateRolling, labelled("team", "edge")
		owners := []client.Object{flow, pool, source}
		for _, owner := range owners {
			Expect(env.Client.Create(ctx, owner)).To(Succeed())
		}
		expect := func(team, note string) {
			GinkgoHelper()
			Eventually(func(g Gomega) {
				made := madeObjects(ctx, namespace)
				g.Expect(slices.DeleteFunc(slices.Collect(maps.Values(made)), func(o *unstructured.Unstructured) bool { return o.GetKind() != "Pod" })).To(HaveLen(4))
				for name, object := range made {
					wantTeam, wantNote := team, note
					if object.GetLabels()[v1alpha1.LabelRole] == "" { // shared by the namespace
						wantTeam, wantNote = "platform", ""
					} else if name == "Service/orders-intake" {
						wantTeam = "edge"
					}
					g.Expect([]string{object.GetLabels()["team"], object.GetAnnotations()["note"]}).To(Equal([]string{wantTeam, wantNote}), name)
				}
			}).WithPolling(second / 4).Should(Succeed())
			for _, shared := range []client.Object{
				&rbacv1.ClusterRoleBinding{ObjectMeta: named("", "workpulling:"+namespace+":"+flowName)},
				&corev1.Secret{ObjectMeta: named(home, options.AuthoritySecret)},
			} {
				Eventually(func() string { exists(ctx, shared)(); return shared.GetLabels()["team"] }).Should(Equal("platform"))
			}
		}
		expect("platform", "")
		producer := &corev1.Pod{ObjectMeta: named(namespace, "orders-producer-0")}
		running := func() []string {
			exists(ctx, producer)()
			return append(uids(workers(ctx, namespace, poolName)), string(producer.UID))
		}
		before := running()

		for _, step := range []struct{ metadata, team, note string }{
			{`{"labels":{"team":"shop"},"annotations":{"note":"a, b"}}`, "shop", "a, b"},
			{`null`, "platform", ""},
			{`{"labels":{"team":"media"}}`, "media", ""},
		} {
			By("setting it to " + step.metadata)
			for _, owner := range owners {
				mergePatch(ctx, owner, `{"spec":{"inheritedMetadata":`+step.metadata+`}}`)
			}
			expect(step.team, step.note)
		}
		Expect(running()).To(Equal(before))

		By("restarting the producer, whose template has changed without it")
		runKubectl(ctx, nil, "rollout", "restart", "-n", namespace, "statefulset/orders-producer")
		Eventually(running).ShouldNot(Equal(before))
		expect("media", "")
	})

	It("starts a flow whose claim a policy has refused", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		requireLabel(ctx, namespace, "team", "persistentvolumeclaims")
		flow := builders.MakeFlow(flowName, namespace).Obj()
		Expect(env.Client.Create(ctx, flow)).To(Succeed())
		Eventually(flowCondition(ctx, namespace, flowName, v1alpha1.ConditionProducerAvailable)).Should(Equal("False/VolumeRefused"))
		mergePatch(ctx, flow, `{"spec":{"inheritedMetadata":{"labels":{"team":"shop"}}}}`)
		Eventually(exists(ctx, &corev1.Pod{ObjectMeta: named(namespace, "orders-producer-0")})).Should(BeTrue())
	})
})

var _ = Describe("An edit that waits for a restart", func() {
	It("is a warning until the command that it names has applied it", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		newNode(namespace)
		flow, pool := builders.MakeFlow(flowName, namespace).Memory().Obj(), builders.MakePool(poolName, namespace, flowName).Obj()
		Expect(env.Client.Create(ctx, flow)).To(Succeed())
		newProducer(ctx, namespace, flowName)
		Expect(env.Client.Create(ctx, pool)).To(Succeed())
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionReady)).Should(Equal("True/WorkersReady"))
		problems := func() []v1alpha1.Problem {
			return slices.DeleteFunc(slices.Concat(getFlow(ctx, namespace, flowName).Status.Problems, getPool(ctx, namespace, poolName).Status.Problems),
				func(p v1alpha1.Problem) bool { return p.Reason != v1alpha1.ReasonRestartPending })
		}
		for _, owner := range []client.Object{flow, pool} {
			mergePatch(ctx, owner, `{"spec":{"runtime":{"resources":{"limits":{"memory":"1Gi"}}}}}`)
		}
		Eventually(problems).Should(HaveExactElements(
			HaveField("Remedy", HaveSuffix("`kubectl rollout restart statefulset/orders-producer -n "+namespace+"`")),
			HaveField("Remedy", HaveSuffix("`workpulling rollout restart packers -n "+namespace+"`"))))

		runKubectl(ctx, nil, "rollout", "restart", "statefulset/orders-producer", "-n", namespace)
		mergePatch(ctx, pool, `{"spec":{"template":{"metadata":{"annotations":{"kubectl.kubernetes.io/restartedAt":"now"}}}}}`)
		Eventually(func(g Gomega) {
			pod, set := &corev1.Pod{ObjectMeta: named(namespace, "orders-producer-0")}, &appsv1.StatefulSet{ObjectMeta: named(namespace, "orders-producer")}
			g.Expect(exists(ctx, pod)() && exists(ctx, set)()).To(BeTrue())
			g.Expect(pod.Spec.Containers[0].Resources.Limits.Memory().String()).To(Equal("1Gi"))
			g.Expect(set.Spec.UpdateStrategy.Type).To(Equal(appsv1.RollingUpdateStatefulSetStrategyType))
			g.Expect(problems()).To(BeEmpty())
		}).Should(Succeed())
	})
})
