//go:build e2e

package e2e

import (
	"context"
	"os"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit/keda"
	"github.com/workpulling/workpulling/test/harness"
)

var _ = Describe("The real KEDA", Label("keda"), Serial, func() {
	It("wakes a pool, spares its busy workers, keeps its size in an outage, and returns to zero", func(ctx context.Context) {
		installKEDA(ctx)
		b := newBed(ctx)
		b.kedaSamples(ctx)
		b.become(ctx, 0)
		startJob := func() *run {
			r := b.submitThese(ctx, "documents", []harness.Document{{ID: "long.json", Content: []byte(longJob)}})
			r.started(ctx, 1)
			return r
		}
		finishJobOn := func(p pod) error {
			return b.create(ctx, "/api/v1/namespaces/"+b.namespace+"/pods/"+p.name+":8080/proxy/finish", "{}")
		}

		By("waking from zero by the scaler's stream, without waiting for a poll")
		b.change(ctx, "scaledobject/documents", `{"spec":{"pollingInterval":3600}}`)
		first := startJob()
		b.become(ctx, 1)
		Eventually(b.eventMessages).WithContext(ctx).WithArguments("KEDAScaleTargetActivated").Should(ContainSubstring("from 0 to 1"))
		oldest := b.podsOf(ctx, workers)[0]
		b.change(ctx, "scaledobject/documents", `{"spec":{"pollingInterval":5}}`)

		By("growing by the adapter's metric")
		others := []*run{startJob(), startJob()}
		b.become(ctx, 3)

		By("removing only the idle worker")
		before := b.podsOf(ctx, workers)
		Expect(finishJobOn(oldest)).To(Succeed())
		Expect(first.finished(ctx).Redelivered).To(BeZero())
		b.become(ctx, 2)
		busy := b.podsOf(ctx, workers)
		Expect(before).To(ConsistOf(oldest, busy[0], busy[1]))
		for _, r := range others {
			Expect(b.effects.List(ctx, r.submitter.Source)).To(ConsistOf(HaveField("Started", 1)))
		}

		By("keeping the pool's size while the producer cannot start")
		nodes := b.nodes(ctx)
		uncordon := func(ctx context.Context) error { return kubectl.Do(ctx, append([]string{"uncordon"}, nodes...)...) }
		DeferCleanup(uncordon, NodeTimeout(time.Minute))
		Expect(kubectl.Do(ctx, append([]string{"cordon"}, nodes...)...)).To(Succeed())
		Expect(b.get(ctx, "delete", "pod", "documents-producer-0", "--grace-period=1")).Error().NotTo(HaveOccurred())
		b.shows(ctx, "scaledobject/documents", "Ready", "False TriggerError")
		b.shows(ctx, "hpa/keda-hpa-documents", "ScalingActive", "False FailedGetExternalMetric")
		b.shows(ctx, "workerpool/documents", "ScalingActive", "False AutoscalerFailing")
		Expect(kubectl.Get(ctx, "-n", "keda", "logs", "deployment/keda-operator")).To(ContainSubstring("is not known"))
		b.keepsReplicas(ctx, 2, 20*time.Second) // longer than the cooldown, and than the HPA's period
		Expect(b.podsOf(ctx, workers)).To(Equal(busy))
		Expect(uncordon(ctx)).To(Succeed())
		b.shows(ctx, "hpa/keda-hpa-documents", "ScalingActive", "True ValidMetricFound")

		By("returning to zero")
		// A job may start again after the producer's restart, and must then be finished again.
		Eventually(func() []pod {
			left := b.podsOf(ctx, workers)
			for _, p := range left {
				_ = finishJobOn(p) // an idle worker refuses
			}
			return left
		}).WithContext(ctx).Should(BeEmpty())
		for _, r := range others {
			r.finished(ctx)
		}
		b.settled(ctx, "documents")
		b.become(ctx, 0)
	}, SpecTimeout(90*time.Minute)) // most of it is for the first build of KEDA
})

// installKEDA runs KEDA, and then the scaler with the guide's values, until the spec ends.
func installKEDA(ctx context.Context) {
	GinkgoHelper()
	if os.Getenv("CLUSTER_NAME") == "" {
		Skip("only the nodes of a local cluster see a binary of this machine")
	}
	remove, err := keda.Install(ctx, kubectl, root, images)
	Expect(err).NotTo(HaveOccurred())
	DeferCleanup(remove, NodeTimeout(4*time.Minute))
	DeferCleanup(func(ctx context.Context) error { return kubectl.Install(ctx, root, images) }, NodeTimeout(4*time.Minute))
	Expect(kubectl.Install(ctx, root, images, "scaler.enabled=true", "scaler.keda.enabled=true")).To(Succeed())
	Expect(kubectl.Get(ctx, "get", "apiservice/v1beta1.external.metrics.k8s.io", "-o", "jsonpath={.spec.service.namespace}")).
		To(Equal("keda"), "the chart leaves external metrics to KEDA")
}

// kedaSamples applies the guide's samples with short delays, no minimum, and one job for each worker.
func (b *bed) kedaSamples(ctx context.Context) {
	GinkgoHelper()
	b.beside(ctx)
	Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/flow.yaml")).To(Succeed())
	Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/pool-autoscaled.yaml",
		"concurrency: 4", "concurrency: 1\n  handler: {http: {port: 8080, timeoutSeconds: 3600}}",
		`"--store=http://effects"`, `"--store=http://effects", "--scripted"`)).To(Succeed())
	Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/keda-scaledobject.yaml",
		"minReplicaCount: 1", "cooldownPeriod: 10\n  pollingInterval: 5",
		"stabilizationWindowSeconds: 120", "stabilizationWindowSeconds: 5")).To(Succeed())
	b.wait(ctx, "workpullingflow/documents", "Ready")
	b.wait(ctx, "scaledobject/documents", "Ready")
	b.tools(ctx)
}
