//go:build e2e

package e2e

import (
	"context"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/test/harness"
)

// eventMessages returns the messages of the Events with a reason, one on each line.
func (b *bed) eventMessages(ctx context.Context, reason string) (string, error) {
	return b.get(ctx, "get", "events", "--field-selector=reason="+reason, "-o", `jsonpath={range .items[*]}{.message}{"\n"}{end}`)
}

// effectsOf waits until a run has finished without a dead letter, and returns its effects.
func (b *bed) effectsOf(ctx context.Context, r *run) []harness.Effect {
	GinkgoHelper()
	r.accepted(ctx)
	r.finished(ctx)
	b.settled(ctx, "documents")
	effects, err := b.effects.List(ctx, r.submitter.Source)
	Expect(err).NotTo(HaveOccurred())
	return effects
}

var _ = Describe("A worker is replaced", Label("replacement"), func() {
	isGone := func(ctx context.Context, b *bed, name string) {
		GinkgoHelper()
		Eventually(b.pods).WithContext(ctx).WithArguments("documents").Should(And(HaveLen(3), Not(ContainElement(name))))
	}

	It("if it fails the jobs that its peers finish", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, `- {op: add, path: /spec/template/spec/containers/0/args/-, value: --at-least=500ms}
- {op: add, path: /spec/brokenWorkerPolicy, value: Keep}`)
		victim := b.podsOf(ctx, workers)[0]
		Expect(b.create(ctx, "/api/v1/namespaces/"+b.namespace+"/pods/"+victim.name+":8080/proxy/break", "{}")).To(Succeed())
		r := b.submit(ctx, "documents", 300)
		place := victim.name + " on node " + victim.node
		b.shows(ctx, "workerpool/documents", "WorkersDisrupted", "True WorkerBroken: worker "+place)
		Eventually(b.eventMessages).WithContext(ctx).WithArguments("WorkerBroken").Should(And(ContainSubstring(place), Not(ContainSubstring("broken on purpose"))))
		Expect(b.pods(ctx, "documents")).To(ContainElement(victim.name))

		b.change(ctx, "workerpool/documents", `{"spec":{"brokenWorkerPolicy":"Replace"}}`)
		isGone(ctx, b, victim.name)
		b.shows(ctx, "workerpool/documents", "WorkersDisrupted", "True BrokenWorkerReplaced: worker "+place)
		b.effectsOf(ctx, r)
	}, SpecTimeout(8*time.Minute))

	It("if its handler asks", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, `- {op: add, path: /spec/template/spec/containers/0/args/-, value: --replace-on=replace}`)
		effects := b.effectsOf(ctx, b.submitThese(ctx, "documents", []harness.Document{{ID: "replace.txt", Content: []byte("replace")}}))
		Expect(effects).To(ConsistOf(HaveField("Started", 1)))
		isGone(ctx, b, effects[0].Worker)
		Eventually(b.eventMessages).WithContext(ctx).WithArguments("WorkerDraining").
			Should(And(ContainSubstring(effects[0].Worker), ContainSubstring("a handler asked for a new worker")))
	}, SpecTimeout(6*time.Minute))

	It("after each job, with maxJobsPerWorker 1", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, `- {op: add, path: /spec/maxJobsPerWorker, value: 1}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --at-least=2s}`)
		used := map[string]bool{}
		for _, effect := range b.effectsOf(ctx, b.submit(ctx, "documents", 9)) {
			Expect(effect).To(And(HaveField("Started", 1), HaveField("Attempt", 1)))
			used[effect.Worker] = true
		}
		Expect(used).To(HaveLen(9))
		for name := range used {
			isGone(ctx, b, name)
		}
		b.shows(ctx, "workerpool/documents", "Ready", "True WorkersReady")
		Expect(b.condition(ctx, "workerpool/documents", "WorkersDisrupted")).To(BeEmpty())
	}, SpecTimeout(8*time.Minute))
})
