//go:build integration

package operator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	workpulling "github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/cli/rollout"
	"github.com/workpulling/workpulling/internal/kube/decoding/decodingtest"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
	"github.com/workpulling/workpulling/test/seeds"
)

const (
	badMemory      = `{"spec":{"runtime":{"updatePolicy":"Rolling","resources":{"limits":{"memory":"1e1.5","cpu":"1"}}}}}`
	namesBadMemory = `SpecUnreadable: spec.runtime.resources.limits[memory] cannot be read: "1e1.5"`
)

// untyped names an object that the suite's client might not decode.
func untyped(kind, namespace, name string) *unstructured.Unstructured {
	object := &unstructured.Unstructured{}
	object.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind(kind))
	object.SetNamespace(namespace)
	object.SetName(name)
	return object
}

// untypedCondition is "status/reason: message" of a condition, or "".
func untypedCondition(ctx context.Context, object *unstructured.Unstructured, kind string) func() string {
	return func() string {
		exists(ctx, object)()
		list, _, _ := unstructured.NestedSlice(object.Object, "status", "conditions")
		for _, item := range list {
			if c := item.(map[string]any); c["type"] == kind {
				return fmt.Sprintf("%s/%s: %s", c["status"], c["reason"], c["message"])
			}
		}
		return ""
	}
}

// spoil patches an object, and expects it to stall with its spec and annotations as they were sent.
func spoil(ctx context.Context, object *unstructured.Unstructured, patch, want string) {
	GinkgoHelper()
	mergePatch(ctx, object, patch)
	sent := object.DeepCopy()
	Eventually(untypedCondition(ctx, object, v1alpha1.ConditionReady)).Should(HavePrefix("False/" + want))
	Expect(untypedCondition(ctx, object, v1alpha1.ConditionStalled)()).To(HavePrefix("True/" + want))
	Expect(object.Object["spec"]).To(Equal(sent.Object["spec"]))
	Expect(object.GetAnnotations()).To(Equal(sent.GetAnnotations()))
}

var _ = Describe("One bad object", func() {
	It("affects no other, whatever the CRDs accept", func(ctx SpecContext) {
		namespace, _ := readyPool(ctx, 1)
		extremes := decodingtest.Extremes(GinkgoTB())
		random := rand.New(rand.NewPCG(seeds.New(GinkgoTB()), 0))
		var accepted []*unstructured.Unstructured
		for len(accepted) < 30 {
			extreme := extremes[random.IntN(len(extremes))]
			// The API server's own rules parse these two quantities, without a limit on the time.
			if extreme.Field == "spec.queue.local.size" || extreme.Field == "spec.limits.startsPerSecond" {
				continue
			}
			object := extreme.Object.DeepCopy()
			object.SetNamespace(namespace)
			object.SetName(fmt.Sprint("extreme-", len(accepted)))
			if object.GetKind() == v1alpha1.KindWorkPullingFlow {
				Expect(unstructured.SetNestedField(object.Object, "Discard", "spec", "deletionPolicy")).To(Succeed())
			}
			if err := env.Client.Create(ctx, object); !apierrors.IsInvalid(err) {
				Expect(err).NotTo(HaveOccurred())
				accepted = append(accepted, object)
			}
		}
		for _, object := range accepted {
			Eventually(untypedCondition(ctx, object, v1alpha1.ConditionReady)).Should(And(Not(BeEmpty()), Not(ContainSubstring("panicked"))), "%v", object)
		}

		By("serving the others, also after a restart")
		replaceOperatorBy(operatorConfig, operatorOptions())
		scale(ctx, namespace, 2)
		Eventually(func() []corev1.Pod { return workers(ctx, namespace, poolName) }).Should(HaveLen(2))
		cli, err := workpulling.ForCluster(env.Config, namespace, workpulling.Options{})
		Expect(err).NotTo(HaveOccurred())
		defer cli.Close()
		Expect(cli.Flows(ctx)).NotTo(BeEmpty())

		By("deleting them")
		for _, object := range accepted {
			Expect(env.Client.Delete(ctx, object)).To(Succeed())
		}
		for _, object := range accepted {
			Eventually(exists(ctx, object)).Should(BeFalse(), "%v", object)
		}
	})

	It("that makes a reconcile or its goroutines panic says so, and affects no other", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		var fixed atomic.Bool
		config := rest.CopyConfig(operatorConfig)
		config.Wrap(func(next http.RoundTripper) http.RoundTripper {
			return roundTripper(func(r *http.Request) (*http.Response, error) {
				_, resource, _ := strings.Cut(r.URL.Path, namespace+"/")
				if !fixed.Load() && r.Method == http.MethodPost && (resource == "pods" || resource == "statefulsets" || resource == "deployments") {
					panic("a bug")
				}
				return next.RoundTrip(r)
			})
		})
		replaceOperatorBy(config, operatorOptions())
		var ready []func() string
		for kind, object := range map[string]client.Object{
			v1alpha1.KindWorkPullingFlow: builders.MakeFlow(flowName, namespace).Memory().Obj(),
			v1alpha1.KindWorkerPool:      builders.MakePool(poolName, namespace, flowName).Obj(),
			v1alpha1.KindJobSource:       builders.Source("inbox", namespace, flowName),
		} {
			Expect(env.Client.Create(ctx, object)).To(Succeed())
			ready = append(ready, untypedCondition(ctx, untyped(kind, namespace, object.GetName()), v1alpha1.ConditionReady))
		}
		for _, r := range ready {
			Eventually(r).Should(HavePrefix("False/ReconcileFailed: the operator panicked on this object: a bug"))
		}
		readyPool(ctx, 1)
		fixed.Store(true)
		for _, r := range ready {
			Eventually(r).ShouldNot(ContainSubstring("panicked"))
		}
	})

	It("that is a pool keeps its workers, can be undone, and drains them when it is deleted", func(ctx SpecContext) {
		namespace, n := readyPool(ctx, 2)
		pods, pool := workers(ctx, namespace, poolName), untyped(v1alpha1.KindWorkerPool, namespace, poolName)
		running := func() []string { return uids(workers(ctx, namespace, poolName)) }
		const field = "spec.template.spec.containers[0].readinessProbe.httpGet.port"
		spoil(ctx, pool, `{"spec":{"drain":{"timeoutSeconds":600},"template":{"spec":{"containers":[
			{"name":"app","image":"app.invalid/app:2","readinessProbe":{"httpGet":{"port":80808080808}}}]}}}}`, "SpecUnreadable: "+field)
		cluster, err := rollout.Connect(env.Config, namespace)
		Expect(err).NotTo(HaveOccurred())
		Expect(cluster.SetImages(ctx, poolName, map[string]string{"": "app.invalid/app:3"}, false)).Error().To(MatchError(ContainSubstring(field)))
		Expect(cluster.Pool(ctx, poolName)).To(WithTransform(rollout.Judge, HaveField("State", rollout.Halted)))
		Expect(cluster.Undo(ctx, poolName, 0, false)).To(HaveField("Did", "goes back to revision 1"))
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionReady)).Should(Equal("True/WorkersReady"))
		Expect(running()).To(Equal(uids(pods)))

		By("writing an unreadable status again")
		Expect(env.Client.Status().Patch(ctx, pool, client.RawPatch(types.JSONPatchType,
			[]byte(`[{"op":"replace","path":"/status/conditions/0/lastTransitionTime","value":"2026-01-02t03:04:05z"}]`)))).To(Succeed())
		mergePatch(ctx, pool, `{"metadata":{"annotations":{"example.test/reconcile":"now"}}}`)
		Eventually(exists(ctx, &v1alpha1.WorkerPool{ObjectMeta: named(namespace, poolName)})).Should(BeTrue())

		By("deleting it while a worker is busy")
		spoil(ctx, pool, badMemory, namesBadMemory)
		Expect(running()).To(Equal(uids(pods)))
		n.worker(pods[0]).run(1)
		Expect(env.Client.Delete(ctx, pool)).To(Succeed())
		Eventually(running).Should(Equal(uids(pods[:1])))
		n.worker(pods[0]).run(0)
		Eventually(exists(ctx, pool)).Should(BeFalse())
	})

	It("that is a flow or source keeps its pods, and a deletion waits for the jobs", func(ctx SpecContext) {
		namespace, p := servingFlow(ctx, durable)
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 3 })
		flow, source := untyped(v1alpha1.KindWorkPullingFlow, namespace, flowName), untyped(v1alpha1.KindJobSource, namespace, "inbox")
		spoil(ctx, flow, badMemory, namesBadMemory)

		By("serving its pools and sources")
		Expect(env.Client.Create(ctx, builders.MakePool(poolName, namespace, flowName).Obj())).To(Succeed())
		Expect(env.Client.Create(ctx, builders.Source("inbox", namespace, flowName))).To(Succeed())
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionReady)).Should(Equal("True/WorkersReady"))
		Eventually(untypedCondition(ctx, source, v1alpha1.ConditionSourceAvailable)).Should(HavePrefix("True/"))
		set, deployment := &appsv1.StatefulSet{ObjectMeta: named(namespace, "orders-producer")}, &appsv1.Deployment{ObjectMeta: named(namespace, "inbox-source")}
		Expect(exists(ctx, deployment)()).To(BeTrue())
		before := deployment.Spec.DeepCopy()
		spoil(ctx, source, badMemory, namesBadMemory)
		Eventually(func() string { return configText(ctx, namespace, set.Name) }).Should(ContainSubstring("inbox-source"))
		Expect(exists(ctx, set)() && exists(ctx, deployment)()).To(BeTrue())
		Expect(set.Generation).To(BeEquivalentTo(1))
		Expect(deployment.Spec).To(Equal(*before))

		By("correcting the source and deleting the flow")
		mergePatch(ctx, source, `{"spec":{"runtime":{"resources":null}}}`)
		Eventually(untypedCondition(ctx, source, v1alpha1.ConditionReady)).ShouldNot(ContainSubstring("SpecUnreadable"))
		Expect(env.Client.Delete(ctx, flow)).To(Succeed())
		Eventually(untypedCondition(ctx, flow, v1alpha1.ConditionReady)).Should(HavePrefix("False/Deleting: 3 jobs"))
		p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = 0 })
		Eventually(exists(ctx, flow)).Should(BeFalse())
	})
})
