//go:build browser

package console

import (
	"flag"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	. "github.com/onsi/gomega"
)

var screenshots = flag.String("screenshots", "", "directory for a picture of each page in each theme and width")

const (
	keepResults = "results: {}"
	// twoRefreshes is long enough to see that a page does not refresh.
	twoRefreshes = 4500 * time.Millisecond
)

func TestFindAFailingJobAndRedriveItByKeyboard(t *testing.T) {
	r := startRun(t, keepResults)
	r.submit(job{ID: "fine", Payload: []byte("ok")}, job{ID: "order-17", Payload: []byte("fail customer 17 has no address")})
	b := openBrowser(t, r.signInURL())
	b.sees("#flow-orders a.bad", "1")
	b.awaits("location.href", Equal(r.origin+"/"))
	b.awaits("document.cookie", BeEmpty())

	b.press("j" + kb.Enter)
	b.sees(".workers", "orders-1")
	b.awaits("document.querySelectorAll('.chart canvas').length", Equal("4"))
	b.awaits("getComputedStyle(document.querySelector('main:focus')).outlineStyle", Equal("none"))
	b.press("3")
	b.awaits("document.querySelector('#groups a.row')?.innerText", Equal("customer 17 has no address"))
	b.press("jj" + kb.Enter)
	b.sees("#reason", "customer 17 has no address")
	b.sees("#attempts", "Attempt 2 failed")
	b.sees("[id^=payload] pre", "fail customer 17")

	r.fixHandler()
	b.press("r")
	b.sees("dialog[open]", "Redrive this job?")
	b.press(kb.Tab + kb.Enter)
	b.sees("#toasts", "Redrove 1 dead letter.")
	b.sees("#job-state", "succeeded")
	b.sees("[id^=result] pre", "fail customer 17")

	b.press("/shop|fine" + kb.Enter)
	b.sees("#job-id", "shop|fine")
	b.awaits("history.back()", Equal("undefined"))
	b.sees("#job-id", "shop|order-17")
	b.press("3")
	b.sees("main", "No dead letters")
}

func TestJobTextIsShownAsText(t *testing.T) {
	const markup = `"><img src=x onerror=console.error(1)><script>console.error(2)</script>`
	r := startRun(t, keepResults)
	binaryPayload := []byte("\x89PNG\x00\xff" + markup)
	r.submit(job{ID: "binary", ContentType: "image/svg+xml", Payload: binaryPayload})
	b := openBrowser(t, r.signInURL())
	for _, id := range []string{markup, "..", "a/../b?c=d&id=e#f %2F+", "invoice\u202efdp.exe"} {
		r.submit(job{ID: id, ContentType: "text/html", Key: markup, Payload: []byte("reject " + markup)})
		shown := "shop|" + strings.ReplaceAll(id, "\u202e", `\u202e`)
		b.do(chromedp.Navigate(r.origin + "/flows/orders/dead-letters"))
		b.sees("#letters", shown)
		b.sees("#groups", markup)
		b.click("#letters a.row")
		b.sees("#job-id", shown)
		b.sees("#reason", markup)
		b.sees(".facts", markup)
		b.sees("[id^=payload] pre", markup)
		b.awaits("document.querySelector('main img, main script')", Equal("null"))
		b.click("#drop")
		b.sees("#subject", shown)
		b.confirm("Drop this job?")
		b.sees("#job-state", "dropped")
	}

	downloads := t.TempDir()
	_, err := chromedp.CallBrowser(b.ctx, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: downloads})
	b.Expect(err).NotTo(HaveOccurred())
	b.do(chromedp.Navigate(r.origin + "/flows/orders/job?id=shop|binary"))
	b.sees("[id^=result] pre", "89 50 4e 47 00 ff")
	b.click("[data-download]")
	b.Eventually(os.ReadFile).WithArguments(filepath.Join(downloads, "orders-1.result")).Should(Equal(binaryPayload))
}

func TestActionsAskFirstAndTakeEffect(t *testing.T) {
	r := startRun(t, keepResults)
	r.submit(numbered(3, job{ID: "a", Payload: []byte("reject no stock")})...)
	r.submit(numbered(2, job{ID: "b", Payload: []byte("reject no stock left")})...)
	r.submit(numbered(60, job{ID: "later", Key: "acme", Delay: "1h", Payload: []byte("ok")})...)
	r.submit(job{ID: "long", Payload: []byte("hold")})
	b := openBrowser(t, r.signInURL())
	b.sees("#flow-orders a.bad", "5")

	b.click("#flow-orders a.bad")
	b.click("#groups tbody .danger")
	b.sees("dialog[open]", "Drop 3 dead letters?")
	b.press(kb.Enter) // the focus is on Back
	b.awaits("document.querySelector('dialog[open], .toast')", Equal("null"))
	b.click("#groups tbody .danger")
	b.sees("dialog[open]", "Drop 3 dead letters?")
	// A busy browser can open the next question before it reports that the last one has closed.
	b.awaits("['#back', '#groups tbody .danger'].forEach(s => document.querySelector(s).click())", Equal("undefined"))
	r.submit(job{ID: "after-the-question", Payload: []byte("reject no stock")})
	b.sees("#tab-dead-letters", "6")
	b.confirm("Drop 3 dead letters?")
	b.sees("#toasts", "Dropped 3 dead letters.")
	b.sees("#letters", "after-the-question")
	r.fixHandler()
	b.awaits("document.querySelector('#redrive-all').dataset.question", ContainSubstring("3"))
	b.click("#redrive-all")
	b.confirm("Redrive 3 dead letters?")
	b.sees("main", "No dead letters")

	b.press("1")
	b.click(".running-jobs a[href$=long]")
	b.sees("#progress", "40% frame 900")
	b.click("#cancel")
	b.confirm("Cancel this job?")
	b.sees("#job-state", "cancelled")

	b.press("1")
	b.click("#busiest-keys a.row")
	b.click("#next")
	b.sees("#jobs a.row", "later-9")
	b.click("#jobs a.row")
	b.click("#run")
	b.confirm("Run this job now?")
	b.sees("#job-state", "succeeded")
	b.click(".facts a")
	b.click("#cancel-matching")
	b.confirm("Cancel 59 jobs of orders?")
	b.sees("#toasts", "Cancelled 59 jobs.")
	b.sees("#jobs", "No unfinished jobs match this filter")

	b.expected = []string{"status of 409", "status of 502"}
	b.press("4")
	b.click("#payload")
	b.press(`{"order":17}`)
	b.click("#suspend")
	b.confirm("Suspend orders?")
	b.sees(".heading", "Suspended")
	b.click("#submit button")
	b.sees(".toast.Error", "suspended")
	b.click("#resume")
	b.sees(".heading", "Running")
	b.click("#submit button")
	b.sees("[id^=result] pre", `"order": 17`)
	b.sees("[id^=result] footer", "application/json")
}

func TestUpdatesLeaveTheReaderAlone(t *testing.T) {
	r := startRun(t, keepResults)
	r.submit(job{ID: "first", Payload: []byte("hold")})
	r.submit(numbered(40, job{ID: "later", Delay: "1h", Payload: []byte("ok")})...)
	b := openBrowser(t, r.origin+"/flows/orders/jobs?order=oldest#token="+r.token)
	b.sees("#jobs", "later-39")

	b.press("/half an id" + kb.Tab + strings.Repeat("j", 30))
	const position = "[document.activeElement.textContent, scrollY > 0 && scrollY, document.querySelector('#find input').value]"
	b.awaits(position, MatchRegexp(`^shop\|later-28,[\d.]+,half an id$`))
	before, err := b.eval(position)
	b.Expect(err).NotTo(HaveOccurred())
	r.submit(job{ID: "new", Delay: "1h", Payload: []byte("ok")})
	b.sees("#jobs", "shop|new")
	b.Expect(b.eval(position)).To(Equal(before))

	b.awaits("getSelection().selectAllChildren(document.querySelector('#job-30'))", Equal("undefined"))
	b.sees("#live", "Paused")
	r.submit(job{ID: "newer", Delay: "1h", Payload: []byte("ok")})
	b.Consistently(b.text, twoRefreshes).WithArguments("#jobs").ShouldNot(ContainSubstring("newer"))
	b.awaits("getSelection().empty()", Equal("undefined"))
	b.sees("#jobs", "newer")

	b.openLink(r.origin, "orders")
	b.awaits("document.hidden", Equal("true"))
	b.Consistently(b.requested, twoRefreshes).Should(HaveLen(len(b.requested())))
	r.submit(job{ID: "newest", Delay: "1h", Payload: []byte("ok")})
	b.bringToFront()
	b.sees("#jobs", "newest")
}

func TestSignedOutMissingAndDisconnectedStates(t *testing.T) {
	r := startRun(t, "")
	r.submit(job{ID: "done", Payload: []byte("ok")})
	ui := startConsole(t, "ui", "--data", r.data(), "--listen", "127.0.0.1:0")
	b := openBrowser(t, ui.origin+"/flows/orders/job?id=shop|done")
	b.expected = []string{"status of 401", "ERR_CONNECTION", "Failed to fetch"}
	b.sees("main", "not signed in")
	b.openLink(ui.signInURL(), "orders").expected = b.expected
	b.bringToFront()
	b.sees("[id^=result]", "spec.results")

	b.press("/nothing" + kb.Enter)
	b.sees("main", "0 matches")
	b.do(chromedp.Navigate(ui.origin + "/flows/orders/job?id=nothing"))
	b.sees("main", `has no job "nothing"`)
	b.do(chromedp.Navigate(ui.origin + "/flows/typo"))
	b.sees("main", "Not found")

	b.do(chromedp.Navigate(ui.origin + "/flows/orders"))
	b.sees(".workers", "orders-0")
	r.stop()
	b.sees("main", "no run is active")
	r.start()
	b.sees(".workers", "orders-0")

	ui.stop()
	b.sees("#live", "Offline")
	startConsole(t, "ui", "--data", r.data(), "--listen", strings.TrimPrefix(ui.origin, "http://"))
	b.sees("main", "not signed in") // the token ended with its launch
}

func TestPagesFitTheWindow(t *testing.T) {
	long := strings.Repeat("x", 120)
	r := startRun(t, keepResults)
	r.submitTo(long, job{ID: long, Key: long, Payload: []byte("fail " + long)}, job{ID: long + "2", Key: long, Payload: []byte("hold")})
	b := openBrowser(t, r.signInURL())
	b.sees("#flow-orders a.bad", "1")
	b.checkPages(r.origin, "orders", "shop|"+long)
}

func (b *tab) screenshot(name string) {
	b.t.Helper()
	if *screenshots != "" {
		picture, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
		b.Expect(err).NotTo(HaveOccurred())
		b.Expect(os.WriteFile(filepath.Join(*screenshots, name+".png"), picture, 0o600)).To(Succeed())
	}
}

// checkPages looks for content that is wider than the window or cut off, and takes the screenshots.
func (b *tab) checkPages(origin, flow, id string) {
	b.t.Helper()
	for _, look := range []struct {
		theme string
		width int64
	}{{"light", 1280}, {"dark", 1280}, {"light", 375}} {
		b.do(chromedp.EmulateViewport(look.width, 800))
		b.Expect(chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: look.theme}},
		})).Error().NotTo(HaveOccurred())
		base := "/flows/" + flow
		for name, path := range map[string]string{
			"flows": "/", "overview": base, "jobs": base + "/jobs", "job": base + "/job?id=" + url.QueryEscape(id),
			"dead-letters": base + "/dead-letters", "submit": base + "/submit", "search": base + "/search?text=x", "batches": base + "/batches",
			"batch": base + "/batch?id=" + url.QueryEscape(strings.TrimPrefix(id, "shop|")), "edit": base + "/edit?id=" + url.QueryEscape(id),
		} {
			b.do(chromedp.Navigate(origin + path))
			b.awaits("!!document.querySelector('main .card') && !document.querySelector('.loading, [data-load]:empty:not(details *), [data-state=running]')", Equal("true"))
			b.screenshot(fmt.Sprintf("%s-%s-%d", name, look.theme, look.width))
			b.awaits("[...document.querySelectorAll('html, .card')].filter(e => e.scrollWidth > e.clientWidth).map(e => e.innerText)", BeEmpty())
		}
	}
}
