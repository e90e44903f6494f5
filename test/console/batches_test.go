//go:build browser

package console

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	. "github.com/onsi/gomega"
)

func TestBatchesShowProgressAndTakeActions(t *testing.T) {
	const may, june = "#batches tbody tr:nth-child(2)", "#batches tbody tr:first-child"
	r := startRun(t, keepResults)
	b := openBrowser(t, r.origin+"/flows/orders/batches#token="+r.token)
	b.sees("#batches", "No batches")
	for i := range 50 {
		r.submitTo(fmt.Sprint("old-", i), job{ID: fmt.Sprint("old-", i), Payload: []byte("ok")})
	}
	// The waiting jobs go first, because a batch forgets its rate whenever it has none.
	r.submitTo("may", numbered(4, job{ID: "later", Delay: "1h", Payload: []byte("ok")})...)
	r.submitTo("may", numbered(6, job{ID: "fine", Payload: []byte("ok")})...)
	r.submitTo("may", numbered(3, job{ID: "bad", Payload: []byte("reject no stock")})...)
	r.submitTo("june", job{ID: "other", Delay: "1h", Payload: []byte("ok")}, job{ID: "other-bad", Payload: []byte("reject no stock")})
	b.lists("#batches", "june", "old-2", 50)
	b.sees(may, "9 of 13")
	b.sees(may, "6 succeeded 3 dead-lettered 4 unfinished")
	b.sees(may, "/s") // a rate, but no time left, because the delays decide that
	b.awaits("document.querySelector('"+may+"').innerText", Not(ContainSubstring("left")))
	b.screenshot("batches")
	b.click("#next")
	b.lists("#batches", "old-1", "old-0", 2)
	b.click("#first")
	b.sees(may, "may")

	b.click(may + " a.dead-lettered")
	b.lists("#jobs", "shop|bad-2", "shop|bad-0", 3)
	b.press("5")
	r.fixHandler()
	b.click(may + " [name=retry]")
	b.sees("#subject", "|may")
	b.confirm("Retry 3 dead letters of this batch?")
	b.sees(may, "9 succeeded 4 unfinished")
	b.click(may + " [name=cancel]")
	b.sees("#subject", "|may")
	b.confirm("Cancel 4 unfinished jobs of this batch?")
	b.sees("#toasts", "Cancelled 4 jobs. Closed the batch.")
	b.sees(may, "complete")
	b.click(june + " [name=close]")
	b.confirm("Close this batch of 2 jobs?")
	b.awaits(`document.querySelector("`+june+` [name=close]") === null`, Equal("true"))
	b.sees(june, "running")
	b.sees(june, "1 dead-lettered 1 unfinished")
}

func TestABatchHasAPageWithItsJobsAndResults(t *testing.T) {
	r := startRun(t, "results: {}, keys: {ordering: Strict}")
	r.submitTo("may", job{ID: "sum", Payload: []byte("=1+1")}, job{ID: "bad", Key: "<b>", Payload: []byte("reject no stock")},
		job{ID: "next", Key: "<b>", Payload: []byte("ok")})
	b := openBrowser(t, r.origin+"/flows/orders/job?id=shop%7Cnext#token="+r.token)
	b.click("#job-batch")
	b.sees("#blocked", `Job "shop|next" waits behind a dead letter of its key "<b>".`)
	b.sees("#batch-progress", "2 of 3 ended")
	b.lists("#jobs", "shop|next", "shop|sum", 3)
	b.screenshot("batch-blocked")
	b.click("#state-dead-lettered")
	b.lists("#jobs", "shop|bad", "shop|bad", 1)
	b.click("[name=cancel]")
	b.confirm("Cancel 1 unfinished job of this batch?")
	b.sees("#batch-state .Error", "complete, 1 failed")

	downloads := t.TempDir()
	_, err := chromedp.CallBrowser(b.ctx, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: downloads})
	b.Expect(err).NotTo(HaveOccurred())
	b.click("#download-results")
	b.Eventually(os.ReadFile).WithArguments(filepath.Join(downloads, "orders-may.csv")).Should(MatchRegexp(
		`^\x{feff}id,state,result,error\n"shop\|sum",succeeded,'=1\+1,\n"shop\|bad",dead-lettered,,".*no stock.*"\n"shop\|next",cancelled,,\n$`))
}

func TestJobsOfABatchArePagedAndCancelledByPosition(t *testing.T) {
	r := startRun(t, "")
	early := job{ID: "early", Delay: "1h", Payload: []byte("ok")}
	r.submit(append(numbered(200, job{ID: "other", Delay: "1h", Payload: []byte("ok")}), early)...)
	r.submitTo("may", numbered(7, job{ID: "fine", Payload: []byte("ok")})...)
	r.submitTo("may", numbered(110, job{ID: "later", Delay: "1h", Payload: []byte("ok")})...)
	r.submitTo("may", early) // it has the lowest sequence and the last position
	b := openBrowser(t, r.origin+"/flows/orders/jobs?batch=may#token="+r.token)
	b.sees("#tab-jobs", "311")
	b.lists("#jobs", "shop|early", "shop|later-61", 50)
	b.screenshot("jobs-of-a-batch")
	b.click("#next")
	b.lists("#jobs", "shop|later-60", "shop|later-11", 50)
	b.click("#next")
	b.lists("#jobs", "shop|later-10", "shop|later-0", 11)
	b.click("#first")
	b.click("#select-201")
	b.click("#select-318")
	b.click("#cancel-selected")
	b.confirm("Cancel 2 selected jobs?")
	b.sees("#toasts", "Cancelled 2 jobs.")

	b.press("2")
	b.awaits("document.querySelector('#filter [name=batch]').value", BeEmpty())
	b.click("#filter [name=batch]")
	b.press("may")
	b.click("#cancel-matching")
	b.sees("#subject", `Batch: "may"`)
	b.confirm("Cancel 109 jobs of orders?")
	b.sees("#tab-jobs", "200")
	b.click("#filter [name=batch]")
	b.press("be" + kb.Enter)
	b.sees("#jobs", `has no batch "maybe"`)
}
