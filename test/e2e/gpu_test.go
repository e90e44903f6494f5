//go:build e2e

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// The steps share the pools to save starts, but each also runs alone, as with FOCUS=gpu-rollout.
var _ = Describe("The GPU guide", Label("gpu", "long"), Serial, Ordered, func() {
	var g *gpuBed
	stepTimeout := SpecTimeout(15 * time.Minute)
	startedOnce := HaveEach(And(HaveField("Started", 1), HaveField("Attempt", 1)))
	resumed := And(HaveField("Started", 2), HaveField("Attempt", 1), HaveField("ResumedAt", BeNumerically(">", 0)))

	BeforeAll(func(ctx context.Context) {
		g = newGPUBed(ctx)
		By("starting with one worker, which loads its model, and then sleeping")
		g.shows(ctx, "workerpool/spot", "Ready", "False HandlerNotListening")
		g.asleep(ctx, "spot")
		g.asleep(ctx, "on-demand")
		Expect(g.pool(ctx, "spot").Status.WorkerStartSeconds).To(BeNumerically(">=", gpuLoadTime.Seconds()))
	}, NodeTimeout(20*time.Minute))

	AfterEach(func(ctx context.Context) {
		if CurrentSpecReport().Failed() {
			GinkgoWriter.Println(g.status(ctx))
		}
	}, NodeTimeout(time.Minute))

	AfterAll(func(ctx context.Context) {
		if CurrentSpecReport().Failed() {
			return
		}
		By("checking that no job is lost, finished twice or a dead letter")
		g.finishAll(ctx)
		for _, r := range g.runs {
			Expect(r.finished(ctx).Duplicates).To(BeZero())
		}
		g.settled(ctx, "documents")
	}, NodeTimeout(10*time.Minute))

	It("rolls out to one busy worker at a time, without a spare GPU", Label("gpu-rollout"), func(ctx context.Context) {
		r, old := g.occupy(ctx, 4, longJob)
		Expect(g.workpulling(ctx, "rollout", "restart", "spot")).Error().NotTo(HaveOccurred())
		// oneAtATime fails if a second old worker has left before the successor of the first is ready.
		oneAtATime := func(p gpuPool) {
			GinkgoHelper()
			Expect(len(p.serving)).To(BeNumerically(">=", 3), p.GomegaString())
		}
		for range old {
			var leaving []string
			g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
				oneAtATime(p)
				leaving = common(p.draining, old)
				eventually.Expect(leaving).To(HaveLen(1))
			})
			old = slices.DeleteFunc(old, func(name string) bool { return name == leaving[0] })
			if len(old) == 3 {
				By("waiting for the first worker's job, for longer than the pool takes to shrink")
				Consistently(func() []string { return g.pool(ctx, "spot").serving }).WithContext(ctx).WithTimeout(gpuLoadTime).Should(ConsistOf(old))
			}
			// The pool needs a fourth worker only while it has a fourth job.
			g.jobs(ctx, 1, longJob)
			g.call(ctx, "finish", leaving...)
			if len(old) == 3 {
				By("letting the new revision succeed, which saves the rollout two minutes")
				var successor []string
				g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
					successor = slices.DeleteFunc(common(p.serving, g.holding(ctx, "spot")), func(name string) bool { return slices.Contains(old, name) })
					eventually.Expect(successor).To(HaveLen(1))
				})
				g.jobs(ctx, 1, longJob)
				g.call(ctx, "finish", successor...)
			}
		}
		g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
			oneAtATime(p)
			eventually.Expect(g.holding(ctx, "spot")).To(HaveLen(4))
		})
		Expect(g.workpulling(ctx, "rollout", "status", "spot", "--timeout=2m")).Error().NotTo(HaveOccurred())
		r.finished(ctx)
		Expect(r.effects(ctx)).To(startedOnce)
	}, stepTimeout)

	It("keeps the other workers and the last good revision when an image is broken", Label("gpu-image"), func(ctx context.Context) {
		r, old := g.occupy(ctx, 4, longJob)
		good := g.pool(ctx, "spot").Status.UpdateRevision
		Expect(g.workpulling(ctx, "set", "image", "spot", "registry.invalid/sample-app:none")).Error().NotTo(HaveOccurred())
		var others []string
		g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
			others = p.serving
			eventually.Expect(p.draining).NotTo(BeEmpty())
		})
		Expect(others).To(HaveLen(3))
		g.jobs(ctx, 1, longJob)
		g.call(ctx, "finish", common(old, g.pool(ctx, "spot").draining)...)
		g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
			Expect(p.serving).To(ContainElements(others))
			eventually.Expect(p.Status.Fallback.Problem.Reason).To(BeEquivalentTo("ImagePullFailed"))
			eventually.Expect(p.Status.LastGoodRevision).To(Equal(good))
		})
		Expect(g.status(ctx)).To(ContainSubstring("registry.invalid/sample-app:none"))

		By("losing a worker, whose successor must have the last good revision to become ready")
		Expect(g.evict(ctx, others[0])).To(Succeed())
		g.jobs(ctx, 1, longJob)
		g.call(ctx, "finish", others[0])
		others = others[1:]
		g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
			Expect(p.serving).To(ContainElements(others))
			eventually.Expect(len(p.serving)).To(BeNumerically(">", len(others)))
		})

		Expect(g.workpulling(ctx, "rollout", "undo", "spot")).Error().NotTo(HaveOccurred())
		Expect(g.workpulling(ctx, "rollout", "status", "spot", "--timeout=2m")).Error().NotTo(HaveOccurred())
		g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
			Expect(p.serving).To(ContainElements(others))
			eventually.Expect(g.holding(ctx, "spot")).To(HaveLen(4))
		})
		Expect(r.effects(ctx)).To(startedOnce)
	}, stepTimeout)

	It("resumes an evicted worker's job from its checkpoint, without using an attempt", Label("gpu-eviction"), func(ctx context.Context) {
		r, busy := g.occupy(ctx, 4, resumableJob)
		Expect(g.evict(ctx, busy[0])).To(Succeed())
		g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
			Expect(p.serving).To(ContainElements(busy[1:]))
			eventually.Expect(p.pods()).NotTo(ContainElement(busy[0]), "the GPU is free long before the grace period ends")
			eventually.Expect(r.effects(ctx)).To(ContainElement(HaveField("Started", 2)))
		})
		// The next jobs keep the workers for the next step.
		g.occupy(ctx, 4, longJob)
		r.finished(ctx)
		untouched := HaveField("Started", 1)
		Expect(r.effects(ctx)).To(ConsistOf(resumed, untouched, untouched, untouched))
	}, stepTimeout)

	It("names a broken worker and its node, and replaces it", Label("gpu-broken"), func(ctx context.Context) {
		const shortJob = `{"seconds": 3}`
		_, busy := g.occupy(ctx, 4, longJob)
		broken := busy[0]
		g.call(ctx, "break", broken)
		r := g.jobs(ctx, 40, shortJob)
		g.call(ctx, "finish", busy...)
		place := broken + " on node " + g.there
		g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
			if len(r.effects(ctx)) > 20 {
				r = g.jobs(ctx, 40, shortJob) // the verdict needs jobs for the peers
			}
			eventually.Expect(p.pods()).NotTo(ContainElement(broken))
		})
		g.shows(ctx, "workerpool/spot", "WorkersDisrupted", "True BrokenWorkerReplaced: worker "+place)
		Expect(g.status(ctx)).To(And(ContainSubstring(broken), ContainSubstring(g.there)))
		Expect(r.workers(ctx)).NotTo(ContainElement(broken))
		g.settled(ctx, "documents")
	}, stepTimeout)

	It("moves jobs to on-demand nodes when the spot nodes are lost, and returns", Label("gpu-spot"), func(ctx context.Context) {
		const taint = "karpenter.sh/disrupted:NoSchedule"
		r, _ := g.occupy(ctx, 2, resumableJob)
		Expect(g.get(ctx, "taint", "node", g.there, taint)).Error().NotTo(HaveOccurred())
		lost := time.Now()
		DeferCleanup(func(ctx context.Context) {
			_, _ = g.get(ctx, "taint", "node", g.there, taint+"-") // only a failed step leaves it
		}, NodeTimeout(time.Minute))
		g.shows(ctx, "workerpool/spot", "Ready", "False Unschedulable")
		g.until(ctx, "on-demand", func(eventually Gomega, p gpuPool) { eventually.Expect(p.pods()).NotTo(BeEmpty()) })
		Expect(time.Since(lost)).To(BeNumerically(">", 115*time.Second), "the on-demand pool sleeps until the fallback")
		// After short jobs, the on-demand pool adds its second worker only when it sees that these are long.
		g.until(ctx, "on-demand", func(eventually Gomega, _ gpuPool) {
			eventually.Expect(r.effects(ctx)).To(HaveEach(HaveField("Started", 2)))
		})
		AddReportEntry("the jobs ran again after", time.Since(lost).Round(time.Second).String())

		By("bringing the spot node back")
		Expect(g.get(ctx, "taint", "node", g.there, taint+"-")).Error().NotTo(HaveOccurred())
		g.until(ctx, "on-demand", func(eventually Gomega, p gpuPool) {
			eventually.Expect(p.pods()).To(BeEmpty())
			eventually.Expect(g.holding(ctx, "spot")).To(HaveLen(2))
		})
		g.occupy(ctx, 2, longJob)
		r.finished(ctx)
		Expect(r.effects(ctx)).To(HaveEach(And(
			HaveField("Attempt", 1), HaveField("ResumedAt", BeNumerically(">", 0)), HaveField("Worker", HavePrefix("spot-")))))
	}, stepTimeout)

	It("moves workers off a node before an upgrade with a short drain limit", Label("gpu-upgrade"), func(ctx context.Context) {
		r, old := g.occupy(ctx, 2, longJob)
		Expect(g.get(ctx, "label", "node", g.here, "example.com/spot=true")).Error().NotTo(HaveOccurred())
		DeferCleanup(func(ctx context.Context) {
			Expect(g.get(ctx, "label", "node", g.here, "example.com/spot-")).Error().NotTo(HaveOccurred())
			Expect(g.get(ctx, "uncordon", g.there)).Error().NotTo(HaveOccurred())
		}, NodeTimeout(time.Minute))
		script := upgradeCommands()
		moved := make(chan struct{})
		go func() {
			defer GinkgoRecover()
			defer close(moved)
			bash(ctx, `cli=$1 namespace=$2 OLD_NODES=kubernetes.io/hostname=$3 POOL=spot
				kubectl() { command ${KUBECTL:-kubectl} "$@"; }
				workpulling() { "$cli" "$@" -n "$namespace"; }
				`+script, g.cli, g.namespace, g.there)
		}()
		for range old {
			var leaving []string
			g.until(ctx, "spot", func(eventually Gomega, p gpuPool) {
				leaving = common(p.draining, old)
				eventually.Expect(leaving).NotTo(BeEmpty())
			})
			old = slices.DeleteFunc(old, func(name string) bool { return name == leaving[0] })
			Consistently(ctx, moved).ShouldNot(BeClosed(), "a job still runs on the old node")
			g.call(ctx, "finish", leaving[0])
		}
		Eventually(ctx, moved).Should(BeClosed())

		By("draining the old node while a long job runs on the new one")
		next, busy := g.occupy(ctx, 1, longJob)
		Expect(g.get(ctx, "drain", g.there, "--ignore-daemonsets", "--delete-emptydir-data", "--grace-period=5", "--timeout=1m")).Error().NotTo(HaveOccurred())
		Expect(g.pool(ctx, "spot").serving).To(Equal(busy))
		g.finishAll(ctx)
		Expect(slices.Concat(r.effects(ctx), next.effects(ctx))).To(startedOnce)
	}, stepTimeout)

	// The burst is last, because long jobs get their workers slowly after short ones.
	It("adds on-demand workers to a burst only after four spot workers, and sleeps again", Label("gpu-burst"), func(ctx context.Context) {
		g.finishAll(ctx)
		g.asleep(ctx, "spot")
		r := g.jobs(ctx, 40, `{"seconds": 10}`)
		g.until(ctx, "on-demand", func(eventually Gomega, p gpuPool) { eventually.Expect(p.pods()).NotTo(BeEmpty()) })
		Expect(g.pool(ctx, "spot").Spec.Replicas).To(HaveValue(BeEquivalentTo(4)))
		Expect(g.status(ctx)).To(ContainSubstring("target"))
		Expect(r.workers(ctx)).To(ContainElements(HavePrefix("spot-"), HavePrefix("on-demand-")))
		Expect(r.effects(ctx)).To(startedOnce)
		AddReportEntry("the burst was done after", time.Since(r.began).Round(time.Second).String())
		g.asleep(ctx, "spot")
		g.asleep(ctx, "on-demand")
	}, stepTimeout)
})

// upgradeCommands returns the commands of "Upgrading nodes", without the two lines that a user edits.
func upgradeCommands() string {
	GinkgoHelper()
	page, err := os.ReadFile(filepath.Join(root, "docs", "operate", "nodes.md"))
	Expect(err).NotTo(HaveOccurred())
	block := regexp.MustCompile("(?s)```sh\nOLD_NODES=\\S+\nPOOL=\\S+\n(.*?)```").FindSubmatch(page)
	Expect(block).NotTo(BeNil(), "nodes.md has no commands that begin with OLD_NODES and POOL")
	return string(block[1])
}
