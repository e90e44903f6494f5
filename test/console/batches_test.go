//go:build browser

package console

import (
	"fmt"
	"testing"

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
	b.sees(may, "4 unfinished 6 confirmed 3 dead-lettered")
	b.sees(may, "left")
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
	b.sees(may, "4 unfinished 9 confirmed")
	b.click(may + " [name=cancel]")
	b.sees("#subject", "|may")
	b.confirm("Cancel 4 unfinished jobs of this batch?")
	b.sees("#toasts", "Cancelled 4 jobs. Closed the batch.")
	b.sees(may, "complete")
	b.click(june + " [name=close]")
	b.confirm("Close this batch of 2 jobs?")
	b.sees(june, "closed")
	b.sees(june, "1 unfinished 1 dead-lettered")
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
