//go:build e2e

package e2e

import (
	"context"
	"net/http"
	"slices"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	"golang.org/x/sync/errgroup"

	wpclient "github.com/workpulling/workpulling/client"
)

var _ = Describe("A suspended task", Label("jobs", "suspend-task"), func() {
	It("keeps its jobs without waking a pool, also through a restart and a deletion, while other tasks run", func(ctx context.Context) {
		const task, object = "dev.workpulling.e2e", "workpullingflow/documents"
		b := newBed(ctx)
		b.samples(ctx, asleep)
		b.sleeps(ctx, "documents")
		flow := b.connect(administrator(), "").Flow("documents")
		c := b.client(ctx, "owner", "create, get")
		field := func(path string) AsyncAssertion {
			return Eventually(b.get).WithContext(ctx).WithArguments("get", object, "-o", "jsonpath={"+path+"}")
		}

		By("keeping both names of two concurrent suspensions")
		var edits errgroup.Group
		for _, name := range []string{task, "unused"} {
			edits.Go(func() error {
				_, err := flow.SuspendTask(ctx, name)
				return err
			})
		}
		Expect(edits.Wait()).To(Succeed())
		field(".spec.suspendTasks").Should(And(ContainSubstring(task), ContainSubstring("unused")))
		Expect(flow.ResumeTask(ctx, "unused")).To(Succeed())
		b.shows(ctx, object, "Ready", "True TaskSuspended")

		By("storing its job, for which no worker starts")
		c.submit(ctx, http.StatusCreated, "held")
		field(".status.limitedTasks[0].waitsFor").Should(Equal("1 job waits for its suspended task to be resumed"))
		b.keepsReplicas(ctx, 0, 15*time.Second)

		By("running only another task's job after a restart of the producer")
		Expect(b.get(ctx, "delete", "pod", "documents-producer-0")).Error().NotTo(HaveOccurred())
		other := slices.Values([]wpclient.Submission{{ID: "other", Payload: []byte("three short words")}})
		Expect(flow.Submit(ctx, other, wpclient.SubmitOptions{Type: "other.task"})).To(Equal(wpclient.SubmitCounts{New: 1}))
		Eventually(flow.Status).WithContext(ctx).WithTimeout(3 * time.Minute).Should(And(
			HaveField("Live.Totals.Confirmed", BeEquivalentTo(1)), HaveField("Counts.Blocked", BeEquivalentTo(1)),
			HaveField("Diagnosis.Reason", "TaskSuspended")))

		By("holding the flow's deletion until the task is resumed")
		Expect(b.get(ctx, "delete", object, "--wait=false")).Error().NotTo(HaveOccurred())
		Eventually(b.condition).WithContext(ctx).WithArguments(object, "Ready").Should(ContainSubstring("workpulling resume documents --task"))
		Expect(flow.ResumeTask(ctx, task)).To(Succeed())
		Eventually(b.get).WithContext(ctx).WithArguments("get", object, "--ignore-not-found", "-o", "name").
			WithTimeout(4 * time.Minute).Should(BeEmpty())
	}, SpecTimeout(15*time.Minute))
})
