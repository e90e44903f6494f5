//go:build browser

package console

import (
	"testing"

	"github.com/chromedp/chromedp/kb"
	. "github.com/onsi/gomega"
)

func TestFindJobsByTheirArguments(t *testing.T) {
	r := startRun(t, keepResults)
	r.submit(job{ID: "done", Payload: []byte("to ana@example.com")}, job{ID: "bad", Payload: []byte("reject <b>Ana@example.com")})
	r.submit(numbered(60, job{ID: "later", Delay: "1h", Payload: []byte(`{"to":"ana@example.com"}`)})...)
	r.submit(job{ID: "other", Delay: "1h", Payload: []byte("after shop|bad")})
	r.Eventually(r.view).WithArguments("/flows/orders/jobs?state=confirmed").Should(ContainSubstring("shop|done"))
	b := openBrowser(t, r.origin+"/flows/orders/dead-letters#token="+r.token)
	b.sees("#letters .arguments", "reject <b>Ana")

	b.press("/ANA@example " + kb.Enter)
	b.lists("#matches", "shop|later-59", "shop|later-10", 50)
	b.sees("#job-62 .arguments", "ana@example.com")
	b.click("#more-matches")
	b.lists("#matches", "shop|later-59", "shop|bad", 61)
	b.sees("#search-progress", "61 matches in 62 jobs. The search is complete. Could not search 1 succeeded job")
	b.Expect(b.eval("document.querySelector('#search :is([data-action], [data-ask], input)')")).To(Equal("null"))

	steps := b.countRequests("search-step")
	b.click("#job-2 a.row")
	b.sees("#job-id", "shop|bad")
	b.awaits("history.back()", Equal("undefined"))
	r.submit(job{ID: "new", Delay: "1h", Payload: []byte("to ana@example.com")})
	b.sees("#tab-jobs", "62")
	b.lists("#matches", "shop|later-59", "shop|bad", 61)
	b.Expect(b.countRequests("search-step")).To(Equal(steps))

	b.press("/shop|bad " + kb.Enter)
	b.click("#search-arguments")
	b.lists("#matches", "shop|other", "shop|other", 1)
}
