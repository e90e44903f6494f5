//go:build browser

package console

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	. "github.com/onsi/gomega"
)

// doubleClick clicks twice at the place where an element is before the first click.
func (b *tab) doubleClick(selector string) {
	b.t.Helper()
	b.awaits(fmt.Sprintf("document.querySelector(%q).checkVisibility()", selector), Equal("true"))
	at, err := chromedp.Run(b.ctx, chromedp.Evaluate[[]float64](fmt.Sprintf(
		"(e => (e.scrollIntoView(), (r => [r.x + r.width/2, r.y + r.height/2])(e.getBoundingClientRect())))(document.querySelector(%q))", selector)))
	b.Expect(err).NotTo(HaveOccurred())
	b.do(chromedp.MouseClickXY(at[0], at[1], chromedp.ClickCount(1)), chromedp.MouseClickXY(at[0], at[1], chromedp.ClickCount(2)))
}

func (b *tab) countRequests(part string) int {
	return strings.Count(strings.Join(b.requested(), " "), part)
}

func TestSubmitFormSendsWhatItShows(t *testing.T) {
	r := startRun(t, keepResults)
	request, err := http.NewRequest(http.MethodPost, "http://localhost/v1/flows/orders/jobs", strings.NewReader(`{"n":1}`))
	r.Expect(err).NotTo(HaveOccurred())
	request.Header = http.Header{"Idempotency-Key": {"cart-1"}, "Workpulling-Type": {"mail"}, "Content-Type": {"application/json"}}
	r.Expect(send(r.intake, request)).Error().NotTo(HaveOccurred())
	file := filepath.Join(t.TempDir(), "other.txt")
	r.Expect(os.WriteFile(file, []byte("from the file"), 0o600)).To(Succeed())

	b := openBrowser(t, r.origin+"/flows/orders/submit/#token="+r.token)
	b.expected = []string{"status of 400"}
	b.do(chromedp.SetUploadFiles(chromedp.CSS("#file"), []string{file}))
	b.click("#payload")
	b.press(`{"n": 1,}`)
	b.click("#submit button")
	b.sees(".toast.Error", "the payload is not JSON")

	b.click("#tab-overview")
	b.sees("main", "Workers")
	b.awaits("history.back()", Equal("undefined"))
	b.click("#payload")
	b.press(kb.End + kb.Backspace + kb.Backspace + "}")
	b.click("[name=id]")
	b.press("cart-1")
	b.click("[name=task]")
	b.press("mail")
	b.doubleClick("#submit button")
	b.sees("#toasts", "already knows this id")
	b.awaits("document.querySelector('#job-id').innerText", Equal("cart-1"))
	b.Expect(b.countRequests("/action/")).To(Equal(2))

	b.awaits("history.back()", Equal("undefined"))
	b.awaits("document.querySelector('#payload')?.value", BeEmpty())
}

func TestBackAndADoubleClickKeepTheList(t *testing.T) {
	r := startRun(t, "")
	r.submit(numbered(50, job{ID: "later", Delay: "1h", Payload: []byte("ok")})...)
	b := openBrowser(t, r.origin+"/flows/orders/jobs#token="+r.token)
	b.click("#select-1")
	top, err := b.eval("scrollY")
	b.Expect(top, err).NotTo(Equal("0"))
	b.click("#job-1 a.row")
	b.sees("#job-id", "shop|later-0")
	b.awaits("history.back()", Equal("undefined"))
	b.awaits("scrollY", Equal(top))

	b.click("#cancel-selected")
	b.doubleClick("#proceed")
	b.sees("#toasts", "Cancelled 1 job.")
	b.Expect(b.eval("getSelection().type")).NotTo(Equal("Range"))
	b.sees("#tab-jobs", "49")
}
