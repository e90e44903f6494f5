//go:build browser

package console

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp/kb"
	. "github.com/onsi/gomega"
)

func TestCancelAllActsOnTheTypedFilterAndTheCountedJobs(t *testing.T) {
	r := startRun(t, "")
	r.submit(numbered(5, job{ID: "a", Key: "acme", Delay: "1h", Payload: []byte("ok")})...)
	r.submit(numbered(20, job{ID: "b", Key: "other", Delay: "1h", Payload: []byte("ok")})...)
	b := openBrowser(t, r.origin+"/flows/orders/jobs#token="+r.token)
	b.sees("#tab-jobs", "25")
	b.sees("#state-scheduled", "25")

	b.click("#filter [name=key]")
	b.press("acme")
	b.click("#cancel-matching")
	b.sees("#subject", "State: unfinished\nKey: \"acme\"")
	r.submit(job{ID: "after-the-question", Key: "acme", Delay: "1h", Payload: []byte("ok")})
	b.sees("#jobs", "after-the-question")
	b.screenshot("cancel-all")
	b.confirm("Cancel 5 jobs of orders?")
	b.sees("#toasts", "Cancelled 5 jobs.")
	b.sees("#tab-jobs", "21")

	b.press("/shop|b-1x" + kb.Enter)
	b.sees("#search-progress", "0 matches")
	b.click("#find-prefix")
	b.sees("#jobs", "No unfinished jobs match this filter")
	b.click("#filter [name=prefix]")
	b.press(kb.End + kb.Backspace + kb.Enter)
	b.click("#cancel-matching")
	b.sees("#subject", `Id starts with: "shop|b-1"`)
	b.confirm("Cancel 11 jobs of orders?")
	b.sees("#tab-jobs", "10")
}

func TestCancelAllSaysWhenItStoppedCounting(t *testing.T) {
	r := startRun(t, "backlog: {maxJobs: 20000}")
	for _, id := range "abcdefghijk" {
		r.submit(numbered(1000, job{ID: string(id), Key: "acme", Delay: "1h", Payload: []byte("ok")})...)
	}
	r.submit(job{ID: "kept", Key: "other", Delay: "1h", Payload: []byte("ok")})
	b := openBrowser(t, r.origin+"/flows/orders/jobs?key=acme#token="+r.token)
	b.click("#cancel-matching")
	b.sees("#consequence", "including those that arrive")
	b.confirm("Cancel at least 10,000 jobs of orders?")
	b.sees("#toasts", "Cancelled 11,000 jobs.")
}

func TestRetryingJobsAreRetriedAndCancelledTogether(t *testing.T) {
	r := startRunWith(t, "redelivery: {pausePolicy: Never, backoff: {initialMilliseconds: 900000, maxMilliseconds: 900000}}")
	r.submit(numbered(6, job{ID: "bad", Key: "acme", Payload: []byte("fail Traceback\n  line 7\nKeyError")})...)
	r.submit(numbered(2, job{ID: "worse", Key: "other", Payload: []byte("fail no stock")})...)
	r.submit(job{ID: "reminder", Key: "acme", Delay: "1h", Payload: []byte("ok")})
	b := openBrowser(t, r.origin+"/flows/orders/jobs#token="+r.token)
	b.sees("#state-retrying", "8")
	b.sees("#job-1 .badge", "retrying")
	b.sees("#job-9 .badge", "scheduled")

	b.click("#state-retrying")
	b.lists("#jobs", "shop|worse-1", "shop|bad-0", 8)
	b.click("#select-1")
	b.screenshot("retrying")
	b.click("#retry-selected")
	b.confirm("Retry 1 selected job?")
	b.sees("#toasts", "Retried 1 job.")
	b.click("#job-1 a.row")
	b.sees("#attempts li:nth-child(2)", "Attempt 2 failed")
	b.sees("#job-state", "retrying")
	b.awaits("document.querySelector('#attempts').innerText.match(/^ +line 7$/gm).length", Equal("1"))
	b.screenshot("retrying-job")

	r.fixHandler()
	b.press("2")
	b.click("#state-retrying")
	b.awaits("document.querySelector('#retry-matching') != null", Equal("true"))
	b.click("#filter [name=key]")
	b.press("acme")
	b.click("#retry-matching")
	b.confirm("Retry 6 jobs of orders?")
	b.sees("#jobs", "No retrying jobs match this filter")

	b.press("2")
	b.sees("#state-retrying", "2")
	b.click("#state-retrying")
	b.lists("#jobs", "shop|worse-1", "shop|worse-0", 2)
	b.click("#suspend")
	b.confirm("Suspend orders?")
	b.sees(".heading", "Suspended")
	b.click("#retry-matching")
	b.confirm("Retry 2 jobs of orders?")
	b.sees("#toasts", "Retried 2 jobs.")
	b.click("#cancel-matching")
	b.sees("#consequence", "This includes 2 jobs that are due")
	b.confirm("Cancel 2 jobs of orders?")
	b.click("#state-stored")
	b.lists("#jobs", "shop|reminder", "shop|reminder", 1)
}

// lists waits until a table has n rows between two names.
func (b *tab) lists(table, first, last string, n int) {
	b.t.Helper()
	b.awaits("(rows => [rows[0], rows.at(-1), rows.length])([...document.querySelectorAll('"+table+" a.row')].map(a => a.textContent))",
		Equal(fmt.Sprintf("%s,%s,%d", first, last, n)))
}

func TestListsStartWithTheNewest(t *testing.T) {
	r := startRun(t, "")
	r.submit(numbered(5, job{ID: "old", Delay: "1h", Payload: []byte("ok")})...)
	r.submit(numbered(70, job{ID: "bad", Payload: []byte("reject no stock")})...)
	r.submit(numbered(900, job{ID: "worse", Payload: []byte("reject no address")})...)
	r.submit(numbered(110, job{ID: "new", Delay: "1h", Payload: []byte("ok")})...)
	b := openBrowser(t, r.origin+"/flows/orders/jobs#token="+r.token)
	b.sees("#tab-dead-letters", "970")
	b.lists("#jobs", "shop|new-109", "shop|new-60", 50)
	r.submit(job{ID: "newest", Delay: "1h", Payload: []byte("ok")})
	b.lists("#jobs", "shop|newest", "shop|new-61", 50)
	b.click("#next")
	b.lists("#jobs", "shop|new-60", "shop|new-11", 50)
	b.click("#next")
	b.lists("#jobs", "shop|new-10", "shop|old-0", 16)
	b.awaits("document.querySelector('#next')", Equal("null"))
	b.click("#oldest-first")
	b.lists("#jobs", "shop|old-0", "shop|new-44", 50)
	b.click("#filter [name=prefix]")
	b.press("shop|new" + kb.Enter) // a filter keeps the order
	b.lists("#jobs", "shop|new-0", "shop|new-49", 50)
	b.click("#next")
	b.lists("#jobs", "shop|new-50", "shop|new-99", 50)

	b.press("3")
	b.lists("#letters", "shop|worse-899", "shop|worse-850", 50)
	b.click("#groups a.row[href$=stock]")
	b.lists("#letters", "shop|bad-69", "shop|bad-20", 50)
	b.click("#next")
	b.lists("#letters", "shop|bad-19", "shop|bad-0", 20)
	b.click("#oldest-first")
	b.lists("#letters", "shop|bad-0", "shop|bad-49", 50)
}

func TestSelectionAndPreviewSurviveRefreshes(t *testing.T) {
	r := startRun(t, "")
	r.submit(numbered(4, job{ID: "later", Key: "acme", Delay: "1h", Payload: []byte(`{"order":17}`)})...)
	r.submit(numbered(3, job{ID: "bad", Payload: []byte("reject no stock")})...)
	b := openBrowser(t, r.origin+"/flows/orders/jobs#token="+r.token)
	b.sees("#tab-dead-letters", "3")
	b.click("#select-2")
	b.click("#select-4")
	b.click("#job-2 summary")
	b.sees("#job-2 pre", `"order": 17`)
	reads := func() (found []string) {
		b.Expect(b.requested()).To(ContainElement(ContainSubstring("content/payload"), &found))
		return found
	}
	before := reads()
	b.Expect(before).To(HaveEach(HaveSuffix("sequence=2")))

	// One row leaves below the selection, and one arrives above it.
	b.Expect(r.cancel("shop|later-0")).To(Succeed())
	r.submit(job{ID: "new", Delay: "1h", Payload: []byte("ok")})
	b.sees("#jobs", "shop|new")
	b.sees("#job-2 pre", `"order": 17`)
	b.Expect(reads()).To(Equal(before))
	b.sees("#selected-count", "2 selected")
	b.screenshot("selected-jobs")
	b.click("#cancel-selected")
	b.sees("#subject", "shop|later-3\nshop|later-1")
	b.confirm("Cancel 2 selected jobs?")
	b.lists("#jobs", "shop|new", "shop|later-2", 2)

	b.press("1")
	b.sees("#diagnosis", "Show the dead letters")
	b.screenshot("banner")
	b.click("#diagnosis a")
	b.click("#groups a.row")
	b.sees("#letters", "Jobs with the selected reason")
	b.awaits("document.querySelector('#drop-all, #redrive-all')", Equal("null"))
	b.click("#select-all")
	b.click("#select-5")
	b.screenshot("selected-dead-letters")
	b.click("#drop-selected")
	b.confirm("Drop 2 selected dead letters?")
	b.sees("#toasts", "Dropped 2 dead letters.")
	r.fixHandler()
	b.click("#select-5")
	b.click("#redrive-selected")
	b.confirm("Redrive 1 selected dead letter?")
	b.sees("#letters", "None are left.")
}
