//go:build browser

package console

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	. "github.com/onsi/gomega"
)

// fanOut submits a batch of a job that succeeds and another one, and returns the path of its step's page.
func (r *run) fanOut(batch string, other job) string {
	r.tb.Helper()
	r.submitTo(batch, job{ID: batch + "-fine", Payload: []byte("ok")}, other)
	request, err := http.NewRequest(http.MethodPost, "http://localhost/v1/flows/orders/jobs", strings.NewReader("publish"))
	r.Expect(err).NotTo(HaveOccurred())
	request.Header = http.Header{"Idempotency-Key": {"then"}, "Workpulling-After": {batch}, "Content-Type": {"text/plain"}}
	r.Expect(send(r.intake, request)).Error().NotTo(HaveOccurred())
	return "/flows/orders/job?id=" + url.QueryEscape("|then|%app|"+batch)
}

func rejected(id string) job { return job{ID: id, Payload: []byte("reject no stock")} }

func TestABatchItsStepAndTheHoldingMemberLinkToEachOther(t *testing.T) {
	r := startRun(t, "results: {}, history: {inputs: Enabled}")
	step := r.fanOut("may", rejected("<b>bad"))
	b := openBrowser(t, r.origin+"/flows/orders/batches#token="+r.token)
	b.sees("#batches", "held, 1 failed")
	b.screenshot("batches-held")
	b.click("#batches a.row")
	b.sees("#batch-progress .final-step", "Final step held by shop|<b>bad dead-lettered")
	b.screenshot("batch-held")
	b.click(".final-step a")
	b.sees("#job-state", "held")
	b.sees("#waits-for", "shop|<b>bad")
	b.screenshot("step-held")
	b.click("#held-by")
	b.sees("#reason", "no stock")
	b.click("#job-batch")
	b.sees("#batch-state", "held")

	b.do(chromedp.Navigate(r.origin + step))
	b.click("#edit")
	b.sees("#resubmit", "When every member of its batch has succeeded")
	b.click("#resubmit textarea")
	b.press(" all")
	b.click("#resubmit button")
	b.sees("#toasts", "Replaced the job.")
	b.sees("#job-state", "held")
	b.sees("#job-details", "publish all")

	b.click("#run")
	b.sees("#consequence", "runs without the results of the members that have not succeeded")
	b.screenshot("step-release")
	b.confirm("Release this final step?")
	b.sees("#job-state", "succeeded")
	b.Expect(b.eval("document.querySelector('#run-again')")).To(Equal("null"))
	b.Expect(r.view(strings.Replace(step, "/job?", "/edit-form?", 1))).To(ContainSubstring("would belong to no batch"))
	b.click("#job-batch")
	b.sees(".final-step", "Final step succeeded")
	b.sees("#batch-state", "complete, 1 failed")
}

func TestHeldStepsAreListedReleasedAndCancelledTogether(t *testing.T) {
	r := startRun(t, keepResults)
	r.fanOut("later", job{ID: "later", Delay: "1h", Payload: []byte("ok")})
	for i := range 4 {
		r.fanOut(fmt.Sprint("album-of-the-summer-holidays-", i), rejected(fmt.Sprint("photo-", i)))
	}
	b := openBrowser(t, r.origin+"/flows/orders#token="+r.token)
	b.sees("#overview", "3 other final steps are held")
	b.screenshot("overview-held")
	b.click(`#overview .banner a[href$="state=held"]`)
	b.awaits("document.querySelectorAll('#jobs tbody tr').length", Equal("4"))
	b.sees("#jobs tbody tr", "final step of album-of-the-summer-holidays-3")
	for _, width := range []int64{375, 870, 1000, 1150} {
		b.do(chromedp.EmulateViewport(width, 800))
		b.screenshot(fmt.Sprint("held-", width))
		b.awaits("document.querySelector('#jobs td.grow').offsetWidth > innerWidth / 3", Equal("true"))
		b.awaits("[...document.querySelectorAll('html, .card')].some(e => e.scrollWidth > e.clientWidth)", Equal("false"))
	}

	b.click("#jobs tbody .select input")
	b.click("#retry-selected")
	b.sees("#consequence", "without the results")
	b.confirm("Release 1 selected final step?")
	b.sees("#toasts", "Released 1 final step.")
	b.awaits("document.querySelectorAll('#jobs tbody tr').length", Equal("3"))
	b.click("#filter [name=prefix]")
	b.press("|then|%app|album-of-the-summer-holidays-0")
	b.click("#cancel-matching")
	b.sees("#consequence", "This includes 1 final step.")
	b.confirm("Cancel 1 job of orders?")
	b.sees("#jobs", "No held jobs match")
	b.do(chromedp.Navigate(r.origin + "/flows/orders/jobs?state=held"))
	b.click("#retry-matching")
	b.sees("#consequence", "without the results")
	b.confirm("Release 2 final steps of orders?")
	b.sees("#toasts", "Released 2 final steps.")
	b.sees("#jobs", "No held jobs")
	b.click("#state-stored")
	b.sees("#jobs", "final step of later")
}

func TestCancellingABatchCountsItsStep(t *testing.T) {
	r := startRun(t, keepResults)
	for _, batch := range []string{"may", "june", "july"} {
		r.fanOut(batch, job{ID: batch, Delay: "1h", Payload: []byte("ok")})
	}
	b := openBrowser(t, r.origin+"/flows/orders/batch?id=may#token="+r.token)
	b.sees("#batch-progress", "1 of 2 ended")
	b.click("[name=cancel]")
	b.sees("#consequence", "This includes 1 final step.")
	b.screenshot("batch-cancel")
	b.confirm("Cancel 2 unfinished jobs of this batch?")
	b.sees("#toasts", "Cancelled 2 jobs.")
	b.sees(".final-step", "Final step cancelled")

	b.do(chromedp.Navigate(r.origin + "/flows/orders/jobs?batch=june"))
	b.lists("#jobs", "shop|june", "shop|june", 1)
	b.click("#cancel-matching")
	b.sees("#consequence", "This includes 1 final step.")
	b.confirm("Cancel 2 jobs of orders?")
	b.sees("#toasts", "Cancelled 2 jobs.")

	b.do(chromedp.Navigate(r.origin + "/flows/orders/job?id=shop%7Cjuly"))
	b.click("#cancel")
	b.sees("#consequence", "holds its final step")
	b.confirm("Cancel this job?")
	b.sees("#job-state", "cancelled")
	b.click("#job-batch")
	b.sees(".final-step", "Final step held by shop|july cancelled")
}
