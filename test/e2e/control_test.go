//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// stepwise is a pool whose jobs take twenty steps of a second, with a checkpoint after each.
const stepwise = `- {op: replace, path: /spec/replicas, value: 2}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --at-least=20s}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --steps=20}`

var _ = Describe("A job of many steps", Label("jobs"), func() {
	It("can be cancelled, resumes after the loss of its worker, and shows its result only to those with the right", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, stepwise)
		b.configure(ctx, `{"results":{}}`)
		b.shows(ctx, "workpullingflow/documents", "FeaturesSupported", "True")
		owner, other := b.client(ctx, "owner", "create, get"), b.client(ctx, "other", "create, get")
		admin := b.client(ctx, "admin", "get, list, browse, cancel, read-result, read-payload")
		reaches := func(id string, percent int) {
			GinkgoHelper()
			Eventually(owner.lookUp).WithContext(ctx).WithArguments(id).Should(HaveField("Progress.Percent", BeNumerically(">=", percent)))
		}

		By("letting only its submitter cancel a running job")
		owner.submit(ctx, http.StatusCreated, "unwanted")
		other.submit(ctx, http.StatusOK, "unwanted") // a repeat confers no ownership
		other.expect(ctx, http.StatusForbidden, http.MethodDelete, jobPath("unwanted"))
		reaches("unwanted", 5)
		status, body := owner.call(ctx, http.MethodDelete, jobPath("unwanted"), "")
		Expect(status).To(BeElementOf(http.StatusOK, http.StatusAccepted), body)
		// A handler that was not told would finish its steps, and its success would stand.
		Eventually(owner.lookUp).WithContext(ctx).WithArguments("unwanted").Should(HaveField("State", "cancelled"))
		owner.expect(ctx, http.StatusConflict, http.MethodGet, jobPath("unwanted", "result"))
		Expect(admin.expect(ctx, http.StatusOK, http.MethodGet, "audit")).To(ContainSubstring(b.namespace + ":owner"))

		By("keeping lists, payloads and bulk cancellation from submitters")
		owner.submit(ctx, http.StatusCreated, "later", "Workpulling-Delay", "24h")
		owner.expect(ctx, http.StatusForbidden, http.MethodGet, "jobs")
		owner.expect(ctx, http.StatusForbidden, http.MethodGet, jobPath("later", "payload"))
		owner.expect(ctx, http.StatusForbidden, http.MethodPost, "jobs/cancel?all=true")
		Expect(admin.expect(ctx, http.StatusOK, http.MethodGet, "jobs?state=scheduled")).To(ContainSubstring("later"))
		Expect(admin.expect(ctx, http.StatusOK, http.MethodGet, jobPath("later", "payload"))).To(Equal("three short words\n"))

		By("resuming from a checkpoint on another worker")
		owner.submit(ctx, http.StatusCreated, "wanted")
		reaches("wanted", 25)
		lost := owner.lookUp(ctx, "wanted").Worker
		Expect(b.get(ctx, "delete", "pod", lost, "--grace-period=0", "--force")).Error().NotTo(HaveOccurred())
		answer := owner.expect(ctx, http.StatusOK, http.MethodGet, jobPath("wanted", "result")+"&wait=confirmed&timeout=2m")
		var result struct{ Words, ResumedAt int }
		Expect(json.Unmarshal([]byte(answer), &result)).To(Succeed())
		AddReportEntry("the result", answer)
		Expect(result.Words).To(Equal(3))
		Expect(result.ResumedAt).To(BeNumerically(">=", 4), "the progress of a step is reported just before its checkpoint")
		Expect(owner.lookUp(ctx, "wanted").History).To(HaveExactElements(HaveField("Worker", lost), HaveField("Worker", Not(Equal(lost)))))

		By("keeping results and owners through a replacement of the producer")
		Expect(b.get(ctx, "delete", "pod", "documents-producer-0")).Error().NotTo(HaveOccurred())
		Eventually(func() error {
			return InterceptGomegaFailure(func() {
				Expect(owner.expect(ctx, http.StatusOK, http.MethodGet, jobPath("wanted", "result"))).To(Equal(answer))
			})
		}).WithContext(ctx).Should(Succeed())
		Expect(admin.expect(ctx, http.StatusOK, http.MethodGet, jobPath("wanted", "result"))).To(Equal(answer))
		other.expect(ctx, http.StatusForbidden, http.MethodGet, jobPath("wanted", "result"))
		Expect(owner.lookUp(ctx, "unwanted").State).To(Equal("cancelled"))

		// Until its workers are back, the new producer answers a cancellation with 202.
		Eventually(b.metric).WithContext(ctx).WithArguments("workpulling_flow_awaited_workers").Should(BeZero())

		By("holding the flow's deletion for the scheduled job until it is cancelled")
		Expect(b.get(ctx, "delete", "workpullingflow/documents", "--wait=false")).Error().NotTo(HaveOccurred())
		b.shows(ctx, "workpullingflow/documents", "Ready", "False Deleting: 1 job is not confirmed (1 scheduled for later")
		other.expect(ctx, http.StatusForbidden, http.MethodDelete, jobPath("later"))
		owner.expect(ctx, http.StatusOK, http.MethodDelete, jobPath("later"))
		Expect(b.get(ctx, "wait", "workpullingflow/documents", "--for=delete", "--timeout=3m")).Error().NotTo(HaveOccurred())
	}, SpecTimeout(10*time.Minute))
})
