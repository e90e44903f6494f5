//go:build integration

package operator

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/builders"
	"github.com/workpulling/workpulling/test/integration/environment"
)

// gitOpsJudge runs test/gitops/cmd/judge, which prints the verdicts of kstatus and of our Argo CD
// health check, such as "Current Healthy".
type gitOpsJudge struct{ program, checks string }

func newGitOpsJudge(ctx SpecContext) gitOpsJudge {
	GinkgoHelper()
	root, err := environment.RepositoryRoot()
	Expect(err).NotTo(HaveOccurred())
	j := gitOpsJudge{filepath.Join(GinkgoT().TempDir(), "judge"), filepath.Join(root, "config", "argocd", "argocd-cm.yaml")}
	output, err := exec.CommandContext(ctx, "go", "build", "-C", filepath.Join(root, "test", "gitops"), "-o", j.program, "./cmd/judge").CombinedOutput()
	Expect(err).NotTo(HaveOccurred(), "%s", output)
	return j
}

func (j gitOpsJudge) verdict(ctx SpecContext, object *unstructured.Unstructured) string {
	GinkgoHelper()
	raw, err := json.Marshal(object)
	Expect(err).NotTo(HaveOccurred())
	judge := exec.CommandContext(ctx, j.program, j.checks)
	judge.Stdin = bytes.NewReader(raw)
	output, err := judge.CombinedOutput()
	Expect(err).NotTo(HaveOccurred(), "%s", output)
	return strings.TrimSpace(string(output))
}

// create returns the object as the API server first stores it, before the operator has seen it.
func (j gitOpsJudge) create(ctx SpecContext, kind string, typed client.Object) *unstructured.Unstructured {
	GinkgoHelper()
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(typed)
	Expect(err).NotTo(HaveOccurred())
	object := &unstructured.Unstructured{Object: fields}
	object.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind(kind))
	Expect(env.Client.Create(ctx, object)).To(Succeed())
	return object
}

// expect waits until the operator has observed the object's spec and gives a condition the reason,
// and checks the verdicts on that very status.
func (j gitOpsJudge) expect(ctx SpecContext, object *unstructured.Unstructured, conditionType, reason, verdicts string) {
	GinkgoHelper()
	Eventually(func(g Gomega) {
		g.Expect(env.Client.Get(ctx, client.ObjectKeyFromObject(object), object)).To(Succeed())
		g.Expect(object.Object).To(HaveKeyWithValue("status", And(
			HaveKeyWithValue("observedGeneration", object.GetGeneration()),
			HaveKeyWithValue("conditions", ContainElement(And(HaveKeyWithValue("type", conditionType), HaveKeyWithValue("reason", reason)))),
		)))
		g.Expect(j.verdict(ctx, object)).To(Equal(verdicts), "%v", object.Object["status"])
	}).Should(Succeed())
}

var _ = Describe("GitOps tools", func() {
	It("judge each state of a flow and a pool correctly", func(ctx SpecContext) {
		const ready, progressing, waiting, healthy = v1alpha1.ConditionReady, v1alpha1.ConditionProgressing, "InProgress Progressing", "Current Healthy"
		j := newGitOpsJudge(ctx)
		namespace := newNamespace(ctx)

		By("objects without a status")
		flow := j.create(ctx, "WorkPullingFlow", builders.MakeFlow(flowName, namespace).Memory().DeletionPolicy(v1alpha1.DeletionDiscard).Obj())
		pool := j.create(ctx, "WorkerPool", builders.MakePool(poolName, namespace, flowName).Obj())
		Expect(j.verdict(ctx, flow)).To(Equal(waiting))
		Expect(j.verdict(ctx, pool)).To(Equal(waiting))

		By("pods that start")
		j.expect(ctx, flow, ready, v1alpha1.ReasonPodStarting, waiting)
		j.expect(ctx, pool, ready, v1alpha1.ReasonWorkersUnready, waiting)
		newNode(namespace)
		newProducer(ctx, namespace, flowName)
		j.expect(ctx, flow, ready, v1alpha1.ReasonServing, healthy)
		j.expect(ctx, pool, ready, v1alpha1.ReasonWorkersReady, healthy)

		By("a rollout whose new worker does not start, while the old one is ready")
		app := func(change func(*corev1.Container)) {
			edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { change(&p.Spec.Template.Spec.Containers[0]) })
		}
		app(func(c *corev1.Container) {
			c.Env = []corev1.EnvVar{{Name: "A", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{
				Name: "late", Key: "a",
			}}}}
		})
		j.expect(ctx, pool, progressing, v1alpha1.ReasonPodConfigInvalid, waiting)
		Expect(env.Client.Create(ctx, &corev1.Secret{ObjectMeta: named(namespace, "late")})).To(Succeed())
		j.expect(ctx, pool, progressing, v1alpha1.ReasonStable, healthy)

		By("a paused rollout to a template that the API server refuses")
		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { p.Spec.Paused = v1alpha1.SwitchEnabled })
		app(func(c *corev1.Container) {
			c.VolumeMounts = []corev1.VolumeMount{{Name: "absent", MountPath: "/absent"}}
		})
		j.expect(ctx, pool, progressing, v1alpha1.ReasonPaused, "Current Suspended")
		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) { p.Spec.Paused = v1alpha1.SwitchDisabled })
		j.expect(ctx, pool, progressing, v1alpha1.ReasonTemplateInvalid, "Failed Degraded")

		By("a pool at zero and a suspended flow")
		app(func(c *corev1.Container) { c.VolumeMounts = nil })
		scale(ctx, namespace, 0)
		j.expect(ctx, pool, ready, v1alpha1.ReasonScaledToZero, healthy)
		editFlow(ctx, namespace, func(f *v1alpha1.WorkPullingFlow) { f.Spec.Suspend = v1alpha1.SwitchEnabled })
		j.expect(ctx, flow, ready, v1alpha1.ReasonSuspended, "Current Suspended")

		By("a flow whose Service's name is taken")
		Expect(env.Client.Create(ctx, &corev1.Service{
			ObjectMeta: named(namespace, "taken-intake"), Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
		})).To(Succeed())
		taken := j.create(ctx, "WorkPullingFlow", builders.MakeFlow("taken", namespace).Memory().DeletionPolicy(v1alpha1.DeletionDiscard).Obj())
		j.expect(ctx, taken, ready, v1alpha1.ReasonNameConflict, "Failed Degraded")

		By("objects that are being deleted")
		for _, object := range []*unstructured.Unstructured{pool, flow} {
			hold := client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"finalizers":["example.com/hold"]}}`))
			Expect(env.Client.Patch(ctx, object, hold)).To(Succeed())
			Expect(env.Client.Delete(ctx, object)).To(Succeed())
			Expect(env.Client.Get(ctx, client.ObjectKeyFromObject(object), object)).To(Succeed())
			Expect(j.verdict(ctx, object)).To(HavePrefix("Terminating "), "Argo CD runs no check for such an object")
			Expect(env.Client.Patch(ctx, object, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`)))).To(Succeed())
		}
	})

	It("do not reset the replicas of an autoscaled sample", func(ctx SpecContext) {
		for _, file := range []string{"pool-autoscaled.yaml", "pool-builtin-autoscaling.yaml", "pool-scale-to-zero.yaml"} {
			namespace := newNamespace(ctx)
			sync := func() *unstructured.Unstructured {
				objects := configured("samples", file)
				pool := objects[len(objects)-1]
				pool.SetNamespace(namespace)
				pool.SetName(poolName)
				Expect(env.Client.Apply(ctx, client.ApplyConfigurationFromUnstructured(pool), client.FieldOwner("gitops"), client.ForceOwnership)).To(Succeed())
				return pool
			}
			sync()
			patch := client.RawPatch(types.MergePatchType, []byte(`{"spec":{"replicas":5}}`))
			Expect(env.Client.SubResource("scale").Patch(ctx, getPool(ctx, namespace, poolName), patch, client.WithSubResourceBody(&autoscalingv1.Scale{}))).To(Succeed())
			Expect(sync().Object["spec"]).To(HaveKeyWithValue("replicas", int64(5)), file)
		}
	})
})
