//go:build e2e

package e2e

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var orderedJobs = flag.Int("ordered-jobs", 1_000_000, "how many jobs the spec about three ordered keys submits")

// oneSlot is a pool of one worker that runs one job at a time, for two seconds.
const oneSlot = `- {op: replace, path: /spec/replicas, value: 1}
- {op: replace, path: /spec/concurrency, value: 1}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --at-least=2s}`

// jobCounts returns status.jobs of the flow documents: scheduled, blocked, runnable and running.
func (b *bed) jobCounts(ctx context.Context) (counts [4]int, err error) {
	text, err := b.get(ctx, "get", "workpullingflow/documents", "-o",
		"jsonpath={.status.jobs.scheduled} {.status.jobs.blocked} {.status.jobs.runnable} {.status.jobs.running}")
	if err == nil {
		_, err = fmt.Sscan(text, &counts[0], &counts[1], &counts[2], &counts[3])
	}
	return counts, err
}

// keepsReplicas expects that the pool's spec.replicas stays at n for a time.
func (b *bed) keepsReplicas(ctx context.Context, n int, during time.Duration) {
	GinkgoHelper()
	Consistently(b.get).WithContext(ctx).WithArguments("get", "workerpool/documents", "-o", "jsonpath={.spec.replicas}").
		WithTimeout(during).Should(Equal(strconv.Itoa(n)))
}

// wakesInTime lets the pool fall asleep over jobs for tomorrow, and then submits jobs that are due
// soon. They must find that many workers, which were not started before the flow's wakeAheadSeconds.
func (b *bed) wakesInTime(ctx context.Context, workers int) {
	GinkgoHelper()
	const wakeAhead, asleepFor = time.Minute, 30 * time.Second
	b.configure(ctx, `{"results":{}}`) // with results, a look-up tells when a job started
	c := b.client(ctx, "planner", "create, get")
	c.submitMany(ctx, 500, func(int) string { return `"workpullingdelay":"24h"` })
	b.become(ctx, 0)
	Eventually(b.jobCounts).WithContext(ctx).Should(Equal([4]int{500, 0, 0, 0}))
	b.shows(ctx, "workpullingflow/documents", "Ready", "True Serving")

	By("sleeping until shortly before the next jobs are due")
	due := time.Now().Add(asleepFor + wakeAhead).Truncate(time.Second)
	for n := range workers {
		c.submit(ctx, http.StatusCreated, fmt.Sprint("soon-", n), "Workpulling-Not-Before", due.Format(time.RFC3339))
	}
	b.keepsReplicas(ctx, 0, time.Until(due)-wakeAhead-5*time.Second)
	b.become(ctx, workers)
	AddReportEntry("from the last ready worker to the due time", time.Until(due).Round(time.Second).String())
	Expect(time.Now()).To(BeTemporally("<", due))
	for n := range workers {
		id := fmt.Sprint("soon-", n)
		Eventually(c.lookUp).WithContext(ctx).WithArguments(id).Should(HaveField("State", "confirmed"))
		late := c.lookUp(ctx, id).History[0].StartedAt.Sub(due)
		AddReportEntry("from the due time to the start of "+id, late.String())
		Expect(late).To(And(BeNumerically(">=", 0), BeNumerically("<", 5*time.Second)))
	}
	b.become(ctx, 0)
	Eventually(b.jobCounts).WithContext(ctx).Should(Equal([4]int{500, 0, 0, 0}))
}

var _ = Describe("A HorizontalPodAutoscaler on workpulling_desired", Label("jobs"), Serial, func() {
	var b *bed
	BeforeEach(func(ctx context.Context) {
		numbers(ctx)
		b = newBed(ctx)
		b.samples(ctx, oneSlot)
	}, NodeTimeout(10*time.Minute))

	It("gives three ordered keys three workers however many jobs wait, and follows a new limit", func(ctx context.Context) {
		b.configure(ctx, fmt.Sprintf(`{"keys":{"ordering":"Strict"},"backlog":{"maxJobs":%d}}`, 2**orderedJobs))
		producer := b.podsOf(ctx, "workpulling.dev/role=producer")
		b.autoscale(ctx, 1, 10)
		replicas := b.scaling(ctx)
		b.client(ctx, "tenants", "create").submitMany(ctx, *orderedJobs, func(n int) string { return fmt.Sprintf(`"workpullingkey":"tenant-%d"`, n%3) })
		b.become(ctx, 3)
		b.keepsReplicas(ctx, 3, time.Minute) // twice the autoscaler's memory on the way down
		steps, _, down := replicas.taken()
		AddReportEntry(fmt.Sprintf("spec.replicas for %d jobs", *orderedJobs), steps)
		Expect(slices.Max(steps)).To(Equal(3))
		Expect(down).To(BeZero())
		Eventually(b.jobCounts).WithContext(ctx).Should(HaveExactElements(0, BeNumerically(">", *orderedJobs*9/10), 0, 3))
		b.shows(ctx, "workpullingflow/documents", "Ready", "True Serving")

		By("replacing the order by a limit of the whole flow")
		b.configure(ctx, `{"keys":null,"limits":{"maxConcurrency":5}}`)
		b.become(ctx, 5)
		b.keepsReplicas(ctx, 5, 30*time.Second)
		steps, _, _ = replicas.taken()
		Expect(slices.Max(steps)).To(Equal(5))
		Expect(b.podsOf(ctx, "workpulling.dev/role=producer")).To(Equal(producer))
		Expect(b.get(ctx, "get", "pod/documents-producer-0", "-o", "jsonpath={..restartCount}")).To(Equal("0"))
	}, SpecTimeout(30*time.Minute))

	It("leaves a pool at zero while its jobs are due tomorrow, and has workers ready when jobs are due", func(ctx context.Context) {
		b.autoscale(ctx, 0, 10)
		b.wakesInTime(ctx, 3)
	}, SpecTimeout(12*time.Minute))
})

var _ = Describe("A pool with spec.scaleToZero", Label("jobs"), func() {
	It("sleeps while its jobs are due tomorrow, and has a worker ready when one is due", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, oneSlot+"\n- {op: add, path: /spec/scaleToZero, value: {idleSeconds: 5}}")
		b.wakesInTime(ctx, 1)
	}, SpecTimeout(12*time.Minute))
})
