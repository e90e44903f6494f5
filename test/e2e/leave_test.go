//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("Ten busy workers", Label("elastic"), func() {
	// leaving lets workers leave in the middle of their jobs, in whatever way, and expects that none was started twice.
	leaving := func(leave func(context.Context, *bed)) func(context.Context) {
		return func(ctx context.Context) {
			b := newBed(ctx)
			b.samples(ctx, ten)
			b.bound(ctx, 10)
			r := b.submit(ctx, "documents", 60)
			r.accepted(ctx)
			r.started(ctx, 20)
			began := time.Now()
			leave(ctx, b)
			AddReportEntry("until the last of those who had to leave was gone", time.Since(began).Round(time.Second).String())
			r.once(ctx)
			b.become(ctx, 10)
		}
	}

	It("are rolled and run nothing twice", Label("ci"), leaving(func(ctx context.Context, b *bed) {
		GinkgoHelper()
		before := uidsOf(b.podsOf(ctx, workers))
		b.change(ctx, "workerpool/documents", `{"spec":{"template":{"metadata":{"annotations":{"example.com/restarted":"now"}}}}}`)
		b.gone(ctx, before)
	}), SpecTimeout(8*time.Minute))

	It("are evicted, three of them, and run nothing twice", leaving(func(ctx context.Context, b *bed) {
		GinkgoHelper()
		chosen := b.podsOf(ctx, workers)[:3]
		for _, p := range chosen {
			Expect(b.evict(ctx, p.name)).To(Succeed())
		}
		b.gone(ctx, uidsOf(chosen))
	}), SpecTimeout(8*time.Minute))

	It("are deleted, three of them, and run nothing twice", leaving(func(ctx context.Context, b *bed) {
		GinkgoHelper()
		chosen := b.podsOf(ctx, workers)[:3]
		Expect(b.get(ctx, append([]string{"delete", "pod", "--wait=false"}, namesOf(chosen)...)...)).Error().NotTo(HaveOccurred())
		b.gone(ctx, uidsOf(chosen))
	}), SpecTimeout(8*time.Minute))
})

// evict asks for what a node drain asks for.
func (b *bed) evict(ctx context.Context, pod string) error {
	eviction := `{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"` + pod + `","namespace":"` + b.namespace + `"}}`
	return b.create(ctx, "/api/v1/namespaces/"+b.namespace+"/pods/"+pod+"/eviction", eviction)
}

// gone waits until none of these pods is left.
func (b *bed) gone(ctx context.Context, uids []string) {
	GinkgoHelper()
	Eventually(func(g Gomega) {
		left, err := b.get(ctx, "get", "pods", "-o", "jsonpath={.items[*].metadata.uid}")
		g.Expect(err).NotTo(HaveOccurred())
		for _, uid := range uids {
			g.Expect(left).NotTo(ContainSubstring(uid))
		}
	}).WithContext(ctx).WithTimeout(4 * time.Minute).WithPolling(200 * time.Millisecond).Should(Succeed())
}

var _ = Describe("A node that is drained", Label("elastic"), Serial, func() {
	It("keeps to the budget of the pool's size, and no job runs again", func(ctx context.Context) {
		a := newApart(ctx)
		a.samples(ctx, ten+"\n"+`- {op: replace, path: /spec/replicas, value: 4}`)
		Expect(kubectl.ApplyFile(ctx, root, images, a.namespace, "config/samples/pdb.yaml", "maxUnavailable: 1", "minAvailable: 80%")).To(Succeed())
		By("bringing the others to a node of their own")
		a.only(ctx, a.there)
		a.scale(ctx, 10)
		a.become(ctx, 10)
		a.bound(ctx, 10)
		Eventually(a.budget).WithContext(ctx).Should(Equal(budget{ExpectedPods: 10, DesiredHealthy: 8, CurrentHealthy: 10, DisruptionsAllowed: 2}),
			"Kubernetes reads the size of the pool from its scale subresource")
		leaving := slices.DeleteFunc(a.podsOf(ctx, workers), func(p pod) bool { return p.node != a.there })
		Expect(len(leaving)).To(BeNumerically(">=", 6))
		a.only(ctx, a.here)

		r := a.submit(ctx, "documents", 60)
		r.accepted(ctx)
		r.started(ctx, 20)
		least := a.leastHealthy(ctx)
		began := time.Now()
		Expect(kubectl.Get(ctx, "drain", a.there, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=4m")).Error().NotTo(HaveOccurred())
		AddReportEntry("kubectl drain of a node with "+strconv.Itoa(len(leaving))+" workers", time.Since(began).Round(time.Second).String())
		r.once(ctx)
		a.become(ctx, 10)
		Expect(least()).To(And(BeNumerically(">=", 8), BeNumerically("<", 10)), "the drain waited for those that took the place of others")
		for _, p := range a.podsOf(ctx, workers) {
			Expect(p.node).NotTo(Equal(a.there))
		}
	}, SpecTimeout(10*time.Minute))
})

// budget is the status of a PodDisruptionBudget.
type budget struct{ ExpectedPods, DesiredHealthy, CurrentHealthy, DisruptionsAllowed int }

func (b *bed) budget(ctx context.Context) (budget, error) {
	var object struct{ Status budget }
	err := kubectl.JSON(ctx, &object, "-n", b.namespace, "get", "poddisruptionbudget", "documents")
	return object.Status, err
}

// leastHealthy watches the budget until the function that it returns is called, which says how few healthy workers there ever were.
func (b *bed) leastHealthy(ctx context.Context) func() int {
	ctx, cancel := context.WithCancel(ctx)
	reader, writer := io.Pipe()
	var watching sync.WaitGroup
	least := 1 << 30
	watching.Go(func() {
		_ = kubectl.Stream(ctx, nil, writer, "-n", b.namespace, "get", "poddisruptionbudget", "documents", "--watch", "-o", "json")
		writer.Close()
	})
	watching.Go(func() {
		for objects := json.NewDecoder(reader); ; {
			var object struct{ Status budget }
			if objects.Decode(&object) != nil {
				return
			}
			least = min(least, object.Status.CurrentHealthy)
		}
	})
	return func() int {
		cancel()
		watching.Wait()
		return least
	}
}

var _ = Describe("Jobs that are longer than the drain", Label("elastic", "long"), func() {
	DescribeTable("run once more where they ran on a worker that left, and nowhere else", func(ctx context.Context, leave func(context.Context, *bed)) {
		b := newBed(ctx)
		// The app has 30 s after the drain. The jobs must outlast that too, even if the drain starts late.
		b.samples(ctx, `- {op: replace, path: /spec/replicas, value: 4}
- {op: replace, path: /spec/concurrency, value: 2}
- {op: replace, path: /spec/flowControlWindow, value: 10}
- {op: replace, path: /spec/handler/http/timeoutSeconds, value: 120}
- {op: replace, path: /spec/drain/timeoutSeconds, value: 2}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --at-least=75s}`)
		b.bound(ctx, 4)
		r := b.submit(ctx, "documents", 8)
		r.started(ctx, 8)
		before := b.podsOf(ctx, workers)
		leave(ctx, b)
		r.finished(ctx)
		now := b.pods(ctx, "documents")
		left := slices.DeleteFunc(before, func(p pod) bool { return slices.Contains(now, p.name) })
		Expect(left).To(HaveLen(2))
		again := 0
		for _, e := range r.effects(ctx) {
			Expect(e.Started).To(BeNumerically("<=", 2), "%+v", e)
			again += e.Started - 1
		}
		Expect(again).To(Equal(4), "two jobs ran on each of the two workers that left")
		b.settled(ctx, "documents")
	},
		Entry("because the pool is smaller", func(ctx context.Context, b *bed) { b.scale(ctx, 2) }, SpecTimeout(8*time.Minute)),
		Entry("because it was deleted", func(ctx context.Context, b *bed) {
			GinkgoHelper()
			names := b.pods(ctx, "documents")
			Expect(b.get(ctx, "delete", "pod", "--wait=false", names[0], names[1])).Error().NotTo(HaveOccurred())
		}, SpecTimeout(8*time.Minute)),
	)
})
