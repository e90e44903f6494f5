//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/test/harness"
)

// ten is a pool of ten workers, whose jobs last five seconds.
const ten = `- {op: replace, path: /spec/replicas, value: 10}
- {op: replace, path: /spec/concurrency, value: 2}
- {op: replace, path: /spec/flowControlWindow, value: 10}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --at-least=5s}`

var _ = Describe("Ten workers", Label("elastic"), func() {
	// Serial, because the operator must hear from all ten workers while jobs of five seconds run.
	It("become three, of which those with nothing in flight go first, and no job runs again", Label("ci"), Serial, func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, ten)
		b.bound(ctx, 10)
		all := b.podsOf(ctx, workers)
		r := b.submit(ctx, "documents", 5)
		r.started(ctx, 5)
		busy := b.busy(ctx)
		Expect(busy).To(HaveLen(5), "five jobs are dealt to five workers")
		b.scale(ctx, 3)
		b.become(ctx, 3)
		stayed := b.podsOf(ctx, workers)
		Expect(namesOf(all)).To(ContainElements(namesOf(stayed)), "nobody was replaced")
		Expect(busy).To(ContainElements(namesOf(stayed)), "whoever had nothing left before any that had a job")
		Expect(r.workers(ctx)).To(ConsistOf(busy), "each job ended where it had begun, also where the worker had to leave")
		r.once(ctx)

		By("taking more than three workers can run, and leaving in the middle of it")
		b.scale(ctx, 10)
		b.become(ctx, 10)
		b.bound(ctx, 10)
		before := b.metric(ctx, "workpulling_flow_handed_back_jobs_total")
		r = b.submit(ctx, "documents", 60)
		r.accepted(ctx)
		r.started(ctx, 20)
		b.scale(ctx, 3)
		began := time.Now()
		b.become(ctx, 3)
		AddReportEntry("from ten busy workers to three", time.Since(began).Round(time.Second).String())
		handedBack := b.metric(ctx, "workpulling_flow_handed_back_jobs_total") - before
		Expect(handedBack).To(BeNumerically(">", 0), "what had not been started went to those who stayed")
		AddReportEntry("jobs handed back unstarted", handedBack)
		r.once(ctx)
	}, SpecTimeout(8*time.Minute))
})

const workers = "workpulling.dev/pool=documents"

// busy names the workers that hold jobs.
func (b *bed) busy(ctx context.Context) (names []string) {
	GinkgoHelper()
	metrics, err := kubectl.PodMetrics(ctx, b.namespace, "documents-producer-0")
	Expect(err).NotTo(HaveOccurred())
	for _, p := range b.podsOf(ctx, workers) {
		if metrics.Total("workpulling_flow_worker_in_flight_jobs", "pod", p.name) > 0 {
			names = append(names, p.name)
		}
	}
	return names
}

// metric is what the producer says of its flow now.
func (b *bed) metric(ctx context.Context, name string) float64 {
	GinkgoHelper()
	metrics, err := kubectl.PodMetrics(ctx, b.namespace, "documents-producer-0")
	Expect(err).NotTo(HaveOccurred())
	return metrics.Total(name)
}

// become waits until the pool is of so many workers, all ready, and nobody else is left.
func (b *bed) become(ctx context.Context, n int) {
	GinkgoHelper()
	Eventually(func(g Gomega) {
		status, err := b.get(ctx, "get", "workerpool/documents", "-o", "jsonpath={.status.ready} {.status.replicas} {.status.draining}")
		g.Expect(err).NotTo(HaveOccurred())
		g.Expect(status).To(Equal(fmt.Sprintf("%d %d 0", n, n)))
		pods, err := b.get(ctx, "get", "pods", "-l", workers, "-o", "jsonpath={.items[*].metadata.name}")
		g.Expect(err).NotTo(HaveOccurred())
		g.Expect(strings.Fields(pods)).To(HaveLen(n))
	}).WithContext(ctx).WithTimeout(3 * time.Minute).Should(Succeed())
}

// workers names those that finished the jobs of a run.
func (r *run) workers(ctx context.Context) (names []string) {
	GinkgoHelper()
	r.finished(ctx)
	for _, e := range r.effects(ctx) {
		names = append(names, e.Worker)
	}
	return names
}

func (r *run) effects(ctx context.Context) []harness.Effect {
	GinkgoHelper()
	effects, err := r.bed.effects.List(ctx, r.submitter.Source)
	Expect(err).NotTo(HaveOccurred())
	return effects
}

// once waits until every job is done and confirmed, and expects that each was started once and knew no attempt before.
func (r *run) once(ctx context.Context) {
	GinkgoHelper()
	r.finished(ctx)
	for _, e := range r.effects(ctx) {
		Expect(e.Started).To(Equal(1), func() string {
			metrics, err := kubectl.PodMetrics(ctx, r.bed.namespace, "documents-producer-0")
			Expect(err).NotTo(HaveOccurred(), "%+v", e)
			delays := metrics.Total("workpulling_flow_task_attempts_total", "outcome", "delayed")
			return fmt.Sprintf("every job is shorter than the drain: %+v; %g tries were delayed", e, delays)
		})
		Expect(e.Attempt).To(Equal(1), "going back unstarted is no attempt: %+v", e)
	}
	r.bed.settled(ctx, "documents")
}

func namesOf(pods []pod) (names []string) {
	for _, p := range pods {
		names = append(names, p.name)
	}
	return names
}
