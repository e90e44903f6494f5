//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/test/harness"
)

// asleep makes the pool of the samples one that has no workers and wakes for a job.
const asleep = `- {op: replace, path: /spec/replicas, value: 0}
- {op: add, path: /spec/scaleToZero, value: {idleSeconds: 5}}`

// births are the pods of a pool, with the time at which they were first seen.
type births struct {
	mu   sync.Mutex
	seen map[string]time.Time
}

// watch follows the pods of a pool until the spec ends.
func (b *bed) watch(pool string) *births {
	GinkgoHelper()
	found := &births{seen: map[string]time.Time{}}
	ctx, cancel := context.WithCancel(context.Background())
	reader, writer := io.Pipe()
	var running sync.WaitGroup
	running.Go(func() {
		err := kubectl.Stream(ctx, nil, writer, "-n", b.namespace, "get", "pods", "-l", "workpulling.dev/pool="+pool, "--watch", "-o", "name")
		writer.CloseWithError(err)
	})
	running.Go(func() {
		for lines := bufio.NewScanner(reader); lines.Scan(); {
			found.note(strings.TrimSpace(lines.Text()))
		}
	})
	DeferCleanup(func() {
		cancel()
		reader.Close()
		running.Wait()
	})
	return found
}

func (f *births) note(pod string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, known := f.seen[pod]; pod != "" && !known {
		f.seen[pod] = time.Now()
	}
}

// after is when the first pod was seen after a time; zero if none was.
func (f *births) after(t time.Time) (first time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, at := range f.seen {
		if at.After(t) && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// sleeps waits until the pool has gone to zero and its workers with it.
func (b *bed) sleeps(ctx context.Context, pool string) {
	GinkgoHelper()
	Eventually(b.get).WithContext(ctx).WithArguments("get", "workerpool/"+pool, "-o", "jsonpath={.spec.replicas}").Should(Equal("0"))
	Eventually(b.get).WithContext(ctx).WithArguments("get", "pods", "-l", "workpulling.dev/pool="+pool, "-o", "name").Should(BeEmpty())
	b.shows(ctx, "workerpool/"+pool, "ScalingActive", "True Asleep")
}

// waited is the time from the start of the only worker's app to its first job, by the app's own clock.
func (b *bed) waited(ctx context.Context) time.Duration {
	GinkgoHelper()
	var found []string
	Eventually(func(g Gomega) {
		log, err := b.get(ctx, "logs", "-l", "workpulling.dev/pool=documents", "-c", "app")
		g.Expect(err).NotTo(HaveOccurred())
		found = firstJob.FindStringSubmatch(log)
		g.Expect(found).NotTo(BeEmpty(), log)
	}).WithContext(ctx).WithPolling(200 * time.Millisecond).Should(Succeed())
	waited, err := time.ParseDuration(found[1])
	Expect(err).NotTo(HaveOccurred())
	return waited
}

var firstJob = regexp.MustCompile(`"first job" waited=(\S+)`)

func figures(times []time.Duration) string {
	sorted := slices.Sorted(slices.Values(times))
	return fmt.Sprintf("median %s, most %s", sorted[len(sorted)/2].Round(time.Millisecond), sorted[len(sorted)-1].Round(time.Millisecond))
}

var _ = Describe("A pool with spec.scaleToZero", Label("elastic", "zero"), func() {
	It("wakes within two seconds of a job, and sleeps again, ten times", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, asleep)
		pods := b.watch("documents")
		documents, err := harness.Documents(ctx, 10, 1<<10)
		Expect(err).NotTo(HaveOccurred())
		// The job is stored after the submitting command has begun and before that says so.
		var sinceBegun, sinceAccepted, toHandler, waited, beyond []time.Duration
		for i := range documents {
			b.sleeps(ctx, "documents")
			r := b.submitThese(ctx, "documents", documents[i:i+1])
			Eventually(ctx, r.ended).WithPolling(time.Millisecond).Should(Receive(BeNil()))
			accepted := time.Now()
			r.started(ctx, 1)
			toHandler = append(toHandler, time.Since(r.began))
			Eventually(pods.after).WithContext(ctx).WithArguments(r.began).ShouldNot(BeZero())
			sinceBegun = append(sinceBegun, pods.after(r.began).Sub(r.began))
			sinceAccepted = append(sinceAccepted, max(0, pods.after(r.began).Sub(accepted)))
			waited = append(waited, b.waited(ctx))
			beyond = append(beyond, sinceBegun[i]+waited[i])
			Expect(r.finished(ctx).Redelivered).To(BeZero())
		}
		b.sleeps(ctx, "documents")
		AddReportEntry("from the start of kubectl exec, which submits, to the pod: " + figures(sinceBegun))
		AddReportEntry("from its answer to the pod: " + figures(sinceAccepted))
		AddReportEntry("from its start to the first handler: " + figures(toHandler))
		AddReportEntry("from the start of the app to the first handler: " + figures(waited))
		AddReportEntry("all but the start of the pod: " + figures(beyond))
		Expect(slices.Max(sinceAccepted)).To(BeNumerically("<", 2*time.Second), "%s", sinceAccepted)
		Expect(slices.Max(toHandler)).To(BeNumerically("<", 20*time.Second), "%s", toHandler)
	}, SpecTimeout(15*time.Minute))

	It("wakes when the operator starts while jobs wait", Serial, func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, asleep)
		b.sleeps(ctx, "documents")
		text, err := kubectl.Get(ctx, "-n", harness.SystemNamespace, "get", "deployment/workpulling", "-o", "jsonpath={.spec.replicas}")
		Expect(err).NotTo(HaveOccurred())
		before, err := strconv.Atoi(text)
		Expect(err).NotTo(HaveOccurred())
		DeferCleanup(func(ctx context.Context) { scaleOperator(ctx, before) }, NodeTimeout(3*time.Minute))
		scaleOperator(ctx, 0)
		r := b.submit(ctx, "documents", 5)
		r.accepted(ctx)
		Consistently(b.pods).WithContext(ctx).WithArguments("documents").Should(BeEmpty(), "nobody is there to wake it")
		scaleOperator(ctx, before)
		r.finished(ctx)
		b.sleeps(ctx, "documents")
	}, SpecTimeout(8*time.Minute))

	It("wakes with the template of before while it is paused", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, asleep)
		b.sleeps(ctx, "documents")
		b.change(ctx, "workerpool/documents", `{"spec":{"paused":"Enabled","template":{"spec":{"nodeSelector":{"example.com/nowhere":"true"}}}}}`)
		b.shows(ctx, "workerpool/documents", "Progressing", "False Paused")
		b.submit(ctx, "documents", 5).finished(ctx)
		b.sleeps(ctx, "documents")
	}, SpecTimeout(6*time.Minute))

	It("stays at zero where it has none, whatever waits", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, "")
		b.scale(ctx, 0)
		b.submit(ctx, "documents", 20).accepted(ctx)
		Eventually(b.get).WithContext(ctx).WithArguments("get", "workpullingflow/documents", "-o", "jsonpath={.status.backlog}").Should(Equal("20"))
		Consistently(b.get).WithContext(ctx).WithArguments("get", "workerpool/documents", "-o", "jsonpath={.spec.replicas}").
			WithTimeout(15 * time.Second).Should(Equal("0"))
		Expect(b.condition(ctx, "workerpool/documents", "ScalingActive")).To(HavePrefix("False NoAutoscaler"))
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/pool-scale-to-zero.yaml",
			"  scaleToZero:", "  replicas: 0\n  scaleToZero:")).To(Succeed())
		Eventually(b.get).WithContext(ctx).WithArguments("get", "workerpool/documents", "-o", "jsonpath={.spec.replicas}").Should(Equal("1"), "it is asked to wake now")
		b.settled(ctx, "documents")
	}, SpecTimeout(6*time.Minute))
})

var _ = Describe("The sample of spec.autoscaling", Label("elastic", "zero"), func() {
	It("grows to its maximum for a burst, says why, and returns to zero", func(ctx context.Context) {
		b := newBed(ctx)
		b.beside(ctx)
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/flow.yaml")).To(Succeed())
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/pool-builtin-autoscaling.yaml",
			"maxReplicas: 10", "maxReplicas: 2\n    scaleDownDelaySeconds: 5",
			`"--store=http://effects"`, `"--store=http://effects", "--at-least=5s"`)).To(Succeed())
		b.wait(ctx, "workpullingflow/documents", "Ready")
		b.tools(ctx)
		b.sleeps(ctx, "documents")
		r := b.submit(ctx, "documents", 48)
		b.shows(ctx, "workerpool/documents", "ScalingActive", "True AutoscalerActive: the jobs need more workers than spec.autoscaling.maxReplicas allows")
		b.become(ctx, 2)
		Expect(r.finished(ctx).Redelivered).To(BeZero())
		b.sleeps(ctx, "documents")
	}, SpecTimeout(6*time.Minute))
})
