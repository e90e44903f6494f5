//go:build integration

package operator

import (
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// sleeper makes a flow whose producer reports, and a pool with scaleToZero. Its worker says that it has been idle for long.
func sleeper(ctx SpecContext, replicas int32, change func(*v1alpha1.WorkerPool)) (string, *node, *producer) {
	GinkgoHelper()
	namespace := newNamespace(ctx)
	n := newNode(namespace)
	Expect(env.Client.Create(ctx, builders.MakeFlow(flowName, namespace).Memory().DeletionPolicy(v1alpha1.DeletionDiscard).Obj())).To(Succeed())
	p := newProducer(ctx, namespace, flowName)
	pool := builders.MakePool(poolName, namespace, flowName).Replicas(replicas).Obj()
	pool.Spec.Drain.TimeoutSeconds = 5
	pool.Spec.ScaleToZero = &v1alpha1.ScaleToZeroSpec{IdleSeconds: 2}
	if change != nil {
		change(pool)
	}
	Expect(env.Client.Create(ctx, pool)).To(Succeed())
	if replicas > 0 {
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionReady)).Should(Equal("True/WorkersReady"))
		for _, pod := range workers(ctx, namespace, poolName) {
			n.worker(pod).rest(time.Hour)
		}
	}
	return namespace, n, p
}

func replicas(ctx SpecContext, namespace string) func() int32 {
	return func() int32 { return *getPool(ctx, namespace, poolName).Spec.Replicas }
}

// scalings are the operator's writes of a pool's size.
func scalings(namespace string) (list []string) {
	for _, write := range writes.in(namespace) {
		if strings.HasSuffix(write, "/workerpools/"+poolName+"/scale") {
			list = append(list, write)
		}
	}
	return list
}

// occurrences counts the Events of a namespace's pools by reason. A flow can have Events with the same reason.
func occurrences(ctx SpecContext, namespace, reason string) func() int {
	return func() (n int) {
		var list corev1.EventList
		Expect(env.Client.List(ctx, &list, client.InNamespace(namespace))).To(Succeed())
		for _, e := range list.Items {
			if e.Reason == reason && e.InvolvedObject.Kind == v1alpha1.KindWorkerPool {
				n++
			}
		}
		return n
	}
}

// arrive lets a job come, and settle lets it end.
func arrive(s *protocolv1.FlowStats) {
	s.BacklogJobs, s.AcceptedTotal = s.BacklogJobs+1, s.AcceptedTotal+1
}

func settle(s *protocolv1.FlowStats) {
	s.ConfirmedTotal += uint64(s.BacklogJobs + s.InFlight)
	s.BacklogJobs, s.InFlight = 0, 0
}

// interfering is an operator's connection over which a person acts before the operator's next write of a size gets there.
func interfering(act *atomic.Pointer[func()]) func(*rest.Config) *rest.Config {
	return func(c *rest.Config) *rest.Config {
		c.Wrap(func(next http.RoundTripper) http.RoundTripper {
			return roundTripper(func(r *http.Request) (*http.Response, error) {
				if strings.HasSuffix(r.URL.Path, "/scale") && r.Method != http.MethodGet {
					if f := act.Swap(nil); f != nil {
						(*f)()
					}
				}
				return next.RoundTrip(r)
			})
		})
		return c
	}
}

// scaledObjectKind is as much of KEDA's CustomResourceDefinition as the operator looks at.
func scaledObjectKind() *unstructured.Unstructured {
	GinkgoHelper()
	crd := &apiextensionsv1.CustomResourceDefinition{
		APIVersion: apiextensionsv1.SchemeGroupVersion.String(), Kind: "CustomResourceDefinition",
		Name: "scaledobjects.keda.sh",
		Spec: apiextensionsv1.CustomResourceDefinitionSpec{
			Group: "keda.sh", Scope: apiextensionsv1.NamespaceScoped,
			Names: apiextensionsv1.CustomResourceDefinitionNames{Kind: "ScaledObject", ListKind: "ScaledObjectList", Plural: "scaledobjects", Singular: "scaledobject"},
			Versions: []apiextensionsv1.CustomResourceDefinitionVersion{{
				Name: "v1alpha1", Served: true, Storage: true,
				Schema: &apiextensionsv1.CustomResourceValidation{OpenAPIV3Schema: &apiextensionsv1.JSONSchemaProps{
					Type: "object", Properties: map[string]apiextensionsv1.JSONSchemaProps{"spec": {Type: "object", XPreserveUnknownFields: ptr.To(true)}},
				}},
			}},
		},
	}
	object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(crd)
	Expect(err).NotTo(HaveOccurred())
	return &unstructured.Unstructured{Object: object}
}

var _ = Describe("A pool with scaleToZero", func() {
	It("wakes for a job that waits, sleeps when it has been idle, and writes nothing else", func(ctx SpecContext) {
		namespace, n, p := sleeper(ctx, 0, nil)
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("True/Asleep"))
		before := atRest(namespace)
		Consistently(func() int { return len(writes.in(namespace)) }).WithTimeout(3 * second).Should(Equal(len(before)))

		for round := 1; round <= 2; round++ {
			began := time.Now()
			p.set(arrive)
			Eventually(func() []corev1.Pod { return workers(ctx, namespace, poolName) }).Should(HaveLen(1))
			AddReportEntry("from the job to its pod", time.Since(began).String())
			Expect(replicas(ctx, namespace)()).To(Equal(int32(1)))
			Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("True/SleepsWhenIdle"))

			Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionReady)).Should(Equal("True/WorkersReady"))
			worker := n.worker(workers(ctx, namespace, poolName)[0])
			p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs, s.InFlight = 0, 1 })
			worker.run(1)
			Consistently(replicas(ctx, namespace)).WithTimeout(4*second).Should(Equal(int32(1)), "a job runs")
			p.set(settle)
			worker.run(0)
			Consistently(replicas(ctx, namespace)).WithTimeout(3*second).Should(Equal(int32(1)), "the worker has not been idle for two seconds yet")
			worker.rest(time.Hour)
			Eventually(replicas(ctx, namespace)).Should(Equal(int32(0)))
			Eventually(func() []corev1.Pod { return workers(ctx, namespace, poolName) }).Should(BeEmpty())
			Expect(scalings(namespace)).To(HaveLen(2*round), "one write each way")
			Eventually(occurrences(ctx, namespace, "Woken")).Should(Equal(round))
			Eventually(occurrences(ctx, namespace, "PutToSleep")).Should(Equal(round))
		}
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("True/Asleep"))
		before = atRest(namespace)
		Consistently(func() int { return len(writes.in(namespace)) }).WithTimeout(3 * second).Should(Equal(len(before)))
	})

	It("sleeps in spite of totals that moved, but later", func(ctx SpecContext) {
		namespace, _, p := sleeper(ctx, 1, func(pool *v1alpha1.WorkerPool) { pool.Spec.ScaleToZero.IdleSeconds = 86400 })
		// A job keeps the pool awake until the short delay is in force, however long the start has taken.
		p.set(arrive)
		Eventually(func() *int64 { return getFlow(ctx, namespace, flowName).Status.Backlog }).Should(HaveValue(Equal(int64(1))))
		edit(ctx, namespace, poolName, func(pool *v1alpha1.WorkerPool) { pool.Spec.ScaleToZero.IdleSeconds = 5 })
		Consistently(func() int32 {
			p.set(func(s *protocolv1.FlowStats) { arrive(s); settle(s) })
			return replicas(ctx, namespace)()
		}).WithTimeout(8 * second).Should(Equal(int32(1)))
		Eventually(replicas(ctx, namespace)).Should(Equal(int32(0)))
	})

	It("that has none stays where a person has put it", func(ctx SpecContext) {
		namespace, _, p := sleeper(ctx, 0, func(pool *v1alpha1.WorkerPool) { pool.Spec.ScaleToZero = nil })
		p.set(arrive)
		Eventually(func() *int64 { return getFlow(ctx, namespace, flowName).Status.Backlog }).Should(HaveValue(Equal(int64(1))))
		Consistently(replicas(ctx, namespace)).WithTimeout(4 * second).Should(Equal(int32(0)))
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("False/NoAutoscaler"))
		Expect(scalings(namespace)).To(BeEmpty())

		edit(ctx, namespace, poolName, func(pool *v1alpha1.WorkerPool) { pool.Spec.ScaleToZero = &v1alpha1.ScaleToZeroSpec{IdleSeconds: 300} })
		Eventually(replicas(ctx, namespace)).Should(Equal(int32(1)), "what waited already counts")
	})

	It("leaves the last worker to a HorizontalPodAutoscaler, and wakes the pool all the same", func(ctx SpecContext) {
		namespace, _, p := sleeper(ctx, 1, func(pool *v1alpha1.WorkerPool) { pool.Spec.ScaleToZero.IdleSeconds = 86400 })
		Expect(env.Client.Create(ctx, &autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: named(namespace, "packers"), Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: v1alpha1.GroupVersion.String(), Kind: v1alpha1.KindWorkerPool, Name: poolName},
			MinReplicas:    ptr.To[int32](1), MaxReplicas: 5,
			Metrics: []autoscalingv2.MetricSpec{{Type: autoscalingv2.ResourceMetricSourceType, Resource: &autoscalingv2.ResourceMetricSource{
				Name: corev1.ResourceCPU, Target: autoscalingv2.MetricTarget{Type: autoscalingv2.UtilizationMetricType, AverageUtilization: ptr.To[int32](70)},
			}}},
		}})).To(Succeed())
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("False/AutoscalerFailing"))
		edit(ctx, namespace, poolName, func(pool *v1alpha1.WorkerPool) { pool.Spec.ScaleToZero.IdleSeconds = 1 })
		Consistently(replicas(ctx, namespace)).WithTimeout(6 * second).Should(Equal(int32(1)))
		Expect(scalings(namespace)).To(BeEmpty())

		scale(ctx, namespace, 0)
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("True/Asleep"))
		Expect(meta.FindStatusCondition(getPool(ctx, namespace, poolName).Status.Conditions, v1alpha1.ConditionScalingActive).Message).
			To(ContainSubstring("HorizontalPodAutoscaler packers goes on from one worker"))
		p.set(arrive)
		Eventually(replicas(ctx, namespace)).Should(Equal(int32(1)))
		p.set(settle)
		Consistently(replicas(ctx, namespace)).WithTimeout(6 * second).Should(Equal(int32(1)))
		Expect(scalings(namespace)).To(HaveLen(1))
	})

	It("leaves the last worker to a ScaledObject", func(ctx SpecContext) {
		kind := scaledObjectKind()
		Expect(env.Client.Create(ctx, kind)).To(Succeed())
		DeferCleanup(func(ctx SpecContext) { Expect(env.Client.Delete(ctx, kind)).To(Succeed()) })
		namespace := newNamespace(ctx)
		object := &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": map[string]any{"namespace": namespace, "name": "by-backlog"},
			"spec": map[string]any{"scaleTargetRef": map[string]any{"apiVersion": v1alpha1.GroupVersion.String(), "kind": v1alpha1.KindWorkerPool, "name": poolName}},
		}}
		Eventually(func() error { return env.Client.Create(ctx, object) }).Should(Succeed())
		n := newNode(namespace)
		Expect(env.Client.Create(ctx, builders.MakeFlow(flowName, namespace).Memory().DeletionPolicy(v1alpha1.DeletionDiscard).Obj())).To(Succeed())
		newProducer(ctx, namespace, flowName)
		pool := builders.MakePool(poolName, namespace, flowName).Obj()
		pool.Spec.ScaleToZero = &v1alpha1.ScaleToZeroSpec{IdleSeconds: 1}
		Expect(env.Client.Create(ctx, pool)).To(Succeed())
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionReady)).Should(Equal("True/WorkersReady"))
		n.worker(workers(ctx, namespace, poolName)[0]).rest(time.Hour)
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("True/LeftToScaledObject"))
		Consistently(replicas(ctx, namespace)).WithTimeout(4 * second).Should(Equal(int32(1)))
		Expect(scalings(namespace)).To(BeEmpty())
	})

	It("keeps a worker that may submit, for the app that does may be in it", func(ctx SpecContext) {
		namespace := newNamespace(ctx)
		Expect(env.Client.Create(ctx, &rbacv1.Role{ObjectMeta: named(namespace, "submit"), Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{v1alpha1.GroupVersion.Group}, Resources: []string{"workpullingflows/jobs"}, Verbs: []string{"create"}},
		}})).To(Succeed())
		Expect(env.Client.Create(ctx, &rbacv1.RoleBinding{
			ObjectMeta: named(namespace, "submit"), RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: "submit"},
			Subjects: []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: namespace, Name: "default"}},
		})).To(Succeed())
		n := newNode(namespace)
		Expect(env.Client.Create(ctx, builders.MakeFlow(flowName, namespace).Memory().DeletionPolicy(v1alpha1.DeletionDiscard).Obj())).To(Succeed())
		newProducer(ctx, namespace, flowName)
		pool := builders.MakePool(poolName, namespace, flowName).Obj()
		pool.Spec.ScaleToZero = &v1alpha1.ScaleToZeroSpec{IdleSeconds: 1}
		Expect(env.Client.Create(ctx, pool)).To(Succeed())
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("False/CannotWake"))
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionReady)).Should(Equal("True/WorkersReady"))
		n.worker(workers(ctx, namespace, poolName)[0]).rest(time.Hour)
		Consistently(replicas(ctx, namespace)).WithTimeout(4 * second).Should(Equal(int32(1)))
	})

	It("says that it waits for somebody to scale it to one", func(ctx SpecContext) {
		namespace, _, _ := sleeper(ctx, 2, nil)
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("False/MoreThanOneWorker"))
		Consistently(replicas(ctx, namespace)).WithTimeout(4 * second).Should(Equal(int32(2)))
		scale(ctx, namespace, 1)
		Eventually(replicas(ctx, namespace)).Should(Equal(int32(0)))
	})

	It("gives way to a person who scales in the same moment", func(ctx SpecContext) {
		var act atomic.Pointer[func()]
		replaceOperator(interfering(&act), "")
		namespace, n, p := sleeper(ctx, 0, nil)
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("True/Asleep"))
		to := func(n int32) *func() { return ptr.To(func() { scale(ctx, namespace, n) }) }
		act.Store(to(3))
		p.set(arrive)
		Eventually(replicas(ctx, namespace)).Should(Equal(int32(3)))
		Consistently(replicas(ctx, namespace)).WithTimeout(3 * second).Should(Equal(int32(3)))
		Expect(act.Load()).To(BeNil(), "the operator tried")
		Expect(scalings(namespace)).To(HaveLen(1))

		scale(ctx, namespace, 1)
		p.set(settle)
		Eventually(func() []corev1.Pod { return workers(ctx, namespace, poolName) }).Should(HaveLen(1))
		act.Store(to(2))
		n.worker(workers(ctx, namespace, poolName)[0]).rest(time.Hour)
		Eventually(replicas(ctx, namespace)).Should(Equal(int32(2)))
		Consistently(replicas(ctx, namespace)).WithTimeout(3 * second).Should(Equal(int32(2)))
		Expect(act.Load()).To(BeNil(), "the operator tried")
		Expect(scalings(namespace)).To(HaveLen(2))
		Expect(occurrences(ctx, namespace, "Woken")() + occurrences(ctx, namespace, "PutToSleep")()).To(BeZero())
	})

	It("is woken by an operator that starts while jobs wait", func(ctx SpecContext) {
		namespace, _, p := sleeper(ctx, 0, nil)
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)).Should(Equal("True/Asleep"))
		stopOperator()
		p.set(arrive)
		stopOperator = startOperator(operatorConfig, operatorOptions())
		Eventually(replicas(ctx, namespace)).Should(Equal(int32(1)))
		Eventually(func() []corev1.Pod { return workers(ctx, namespace, poolName) }).Should(HaveLen(1))
	})
})

var _ = Describe("A pool with spec.autoscaling", func() {
	It("follows its jobs between the bounds, and yields to a HorizontalPodAutoscaler", func(ctx SpecContext) {
		namespace, n, p := sleeper(ctx, 0, func(pool *v1alpha1.WorkerPool) {
			pool.Spec.ScaleToZero = nil
			pool.Spec.Autoscaling = v1alpha1.AutoscalingSpec{MaxReplicas: 4, ScaleDownDelaySeconds: ptr.To[int32](1)}
		})
		scalingActive := poolCondition(ctx, namespace, poolName, v1alpha1.ConditionScalingActive)
		backlog := func(jobs int64) { p.set(func(s *protocolv1.FlowStats) { s.BacklogJobs = jobs }) }
		pods := func() []corev1.Pod { return workers(ctx, namespace, poolName) }
		Eventually(scalingActive).Should(Equal("True/Asleep"))

		for _, step := range []struct{ jobs, workers int }{{2, 2}, {30, 4}, {3, 3}} {
			backlog(int64(step.jobs))
			Eventually(pods).Should(HaveLen(step.workers))
			Expect(replicas(ctx, namespace)()).To(BeEquivalentTo(step.workers), "a PodDisruptionBudget counts from spec.replicas")
			Eventually(func() *int32 { return getPool(ctx, namespace, poolName).Status.Ready }).Should(HaveValue(BeEquivalentTo(step.workers)))
			Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionReady)).Should(Equal("True/WorkersReady"))
		}
		Eventually(scalingActive).Should(Equal("True/AutoscalerActive"))
		for _, pod := range pods() {
			n.worker(pod).rest(time.Hour)
		}
		backlog(0)
		Eventually(pods).Should(BeEmpty())
		Eventually(scalingActive).Should(Equal("True/Asleep"))

		By("only waking a pool that has another autoscaler")
		autoscaler := &autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: named(namespace, "other"), Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: v1alpha1.GroupVersion.String(), Kind: v1alpha1.KindWorkerPool, Name: poolName},
			MaxReplicas:    2,
		}}
		Expect(env.Client.Create(ctx, autoscaler)).To(Succeed())
		Eventually(scalingActive).Should(Equal("False/AutoscalerAmbiguous"))
		backlog(30)
		Eventually(pods).Should(HaveLen(1))
		Consistently(replicas(ctx, namespace)).WithTimeout(2 * second).Should(BeEquivalentTo(1))
		Expect(env.Client.Delete(ctx, autoscaler)).To(Succeed())
		Eventually(pods).Should(HaveLen(4))
	})
})
