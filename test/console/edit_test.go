//go:build browser

package console

import (
	"crypto/rand"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	. "github.com/onsi/gomega"
)

// edit opens the form from a job's page.
func (b *tab) edit(r *run, id string) {
	b.t.Helper()
	b.do(chromedp.Navigate(r.origin + "/flows/orders/job?id=" + url.QueryEscape(id)))
	b.click("#edit")
	b.sees("#resubmit", "Submit again")
}

// typeAt replaces a range of the payload by keyboard.
func (b *tab) typeAt(start, end, keys string) {
	b.t.Helper()
	b.click("[name=payload]")
	b.awaits("document.activeElement.setSelectionRange("+start+", "+end+")", Equal("undefined"))
	b.press(keys)
}

func (r *run) payloadOf(id string) (string, http.Header) {
	r.tb.Helper()
	response, err := r.intake.Get("http://localhost/v1/flows/orders/jobs/" + url.PathEscape(id) + "/payload")
	r.Expect(err).NotTo(HaveOccurred())
	defer response.Body.Close()
	payload, err := io.ReadAll(response.Body)
	r.Expect(err).NotTo(HaveOccurred())
	return string(payload), response.Header
}

func TestEditedDeadLetterKeepsItsPlaceAndBatch(t *testing.T) {
	r := startRun(t, keepResults+", keys: {ordering: Strict}")
	r.submitTo("may", job{ID: "bad", Key: "acme", Payload: []byte("reject no stock")}, job{ID: "next", Key: "acme", Payload: []byte("hold")})
	b := openBrowser(t, r.signInURL())
	b.sees("#flow-orders a.bad", "1")
	b.edit(r, "shop|bad")
	b.typeAt("0", "9", "in")
	b.click("#resubmit button")
	b.sees("#toasts", "Replaced the job.")
	b.sees("[id^=result] pre", "in stock") // behind the next job, it would never run
	b.press("5")
	b.sees("#batches", "1 succeeded 1 unfinished")
}

func TestEditKeepsWhatWasNotEdited(t *testing.T) {
	r := startRun(t, "")
	b := openBrowser(t, r.signInURL())
	b.sees("main", "orders")
	for id, c := range map[string]struct{ before, after, note string }{
		"lf":                     {"\na\n</textarea>\n", "x\n\na\n</textarea>\n", "type: order"},
		"crlf":                   {"\ufeffa\r\nb\r\n", "x\r\n\ufeffa\r\nb\r\n", "CR LF"},
		"mixed|..":               {"a\r\nb\nc\r\x1b\u0085", "x\na\r\nb\nc\r\x1b\u0085", "carriage return"},
		"binary":                 {"\x89PNG\x00\r\n", "\x89PNG\x00\r\n", "is not text"},
		strings.Repeat("l", 600): {"", "x\n", "keeps its id"},
	} {
		r.submit(job{
			ID: id, ContentType: "text/csv", Payload: []byte(c.before), Key: "a\u202e b", Priority: "high", Delay: "1h", Expires: "2h", Subject: "50% é",
		})
		b.do(chromedp.Navigate(r.origin + "/flows/orders/jobs"))
		b.click("#jobs a.row")
		b.sees(".facts", "Expires")
		const details = "[...document.querySelectorAll('.facts dd')].slice(1).map(d => d.firstElementChild?.dateTime ?? d.innerText)"
		before, err := b.eval(details)
		b.Expect(err).NotTo(HaveOccurred())
		fullID, err := b.text("#job-id")
		b.Expect(err).NotTo(HaveOccurred())
		b.click("#edit")
		b.sees("#resubmit", c.note)
		if id != "binary" {
			b.typeAt("0", "0", "x"+kb.Enter)
		}
		b.click("#resubmit [name=type]")
		b.press(kb.End + ";header=present")
		b.click("#resubmit button")
		b.sees("#toasts", "Replaced the job.")
		b.awaits(details, Equal(before))
		payload, header := r.payloadOf(fullID)
		b.Expect([]string{payload, header.Get("Content-Type"), header.Get("Ce-Type"), header.Get("Ce-Subject")}).
			To(Equal([]string{c.after, "text/csv;header=present", "order", "50%25%20%C3%A9"}))
		b.Expect(r.cancel(fullID)).To(Succeed())
		b.sees("#job-state", "cancelled")
		b.awaits("document.querySelector('#edit')", Equal("null"))
	}
}

func TestEditNamesWhatHappenedMeanwhile(t *testing.T) {
	r := startRun(t, keepResults)
	r.submit(job{ID: "runs", Delay: "1h", Payload: []byte("hold")}, job{ID: "succeeds", Delay: "1h", Payload: []byte("ok")})
	b := openBrowser(t, r.signInURL())
	b.expected = []string{"status of 409"}
	b.sees("main", "orders")
	for _, c := range []struct{ id, state, cause string }{
		{"shop|succeeds", "confirmed", "The job has succeeded meanwhile."}, {"shop|runs", "running", "The job is running."},
	} {
		b.edit(r, c.id)
		b.typeAt("0", "4", "changed")
		runNow, err := http.NewRequest(http.MethodPost, "http://localhost/v1/flows/orders/jobs/"+url.PathEscape(c.id)+"/run", http.NoBody)
		r.Expect(err).NotTo(HaveOccurred())
		r.Expect(send(r.intake, runNow)).Error().NotTo(HaveOccurred())
		r.Eventually(r.view).WithArguments("/flows/orders/jobs?state=" + c.state).Should(ContainSubstring(c.id))
		b.click("#resubmit button")
		b.sees(".toast.Error", c.cause)
	}
	b.Expect(r.cancel("shop|runs")).To(Succeed())
	r.Eventually(r.view).WithArguments("/flows/orders/jobs?state=cancelled").Should(ContainSubstring("shop|runs"))
	b.click("#resubmit button")
	b.sees("[id^=payload] pre", "changed")
}

func TestEditOfAJobWithoutASourceReplacesIt(t *testing.T) {
	r := startRun(t, keepResults)
	request, err := http.NewRequest(http.MethodPost, "http://localhost/v1/flows/orders/jobs", strings.NewReader("reject no stock"))
	r.Expect(err).NotTo(HaveOccurred())
	request.Header.Set("Idempotency-Key", "plain")
	r.Expect(send(r.intake, request)).Error().NotTo(HaveOccurred())
	b := openBrowser(t, r.signInURL())
	b.click("#flow-orders a.bad")
	b.click("#letters a.row")
	b.click("#edit")
	b.sees("#resubmit", "keeps its id")
	b.screenshot("edit-by-id")
	b.typeAt("0", "9", "in")
	b.click("#resubmit button")
	b.sees("#toasts", "Replaced the job.")
	b.sees("[id^=result] pre", "in stock")
	b.sees("#job-id", "plain")
	b.press("3")
	b.sees("main", "No dead letters")
}

func TestSubmitATaskAndRunItAgain(t *testing.T) {
	r := startRun(t, keepResults+", history: {inputs: Enabled}")
	b := openBrowser(t, r.origin+"/flows/orders/submit#token="+r.token)
	b.click("[name=task]")
	b.press("mail" + kb.Tab + "to ana")
	b.click("#submit button")
	b.click("#run-again")
	b.sees("#resubmit", "runs again as the new job")
	b.click("#resubmit button")
	b.sees("#result-2 pre", "to ana")
	b.press("2")
	b.click("#state-confirmed")
	b.sees("#job-2 .task", "mail")
	b.click("#job-1 summary")
	b.sees("#job-1 pre", "to ana")
}

func TestFormsCheckTheParametersOfATask(t *testing.T) {
	r := startRun(t, keepResults+", history: {inputs: Enabled}")
	const table = `{"tasks":[{"name":"mail","parameters":{"required":["to"]}}]}`
	r.Eventually(func() (string, error) { // until a job has reached each worker
		r.submit(job{ID: rand.Text(), Payload: []byte("announce " + table)})
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/v1/flows/orders/tasks", http.NoBody)
		return send(r.intake, request)
	}).Should(MatchJSON(table))
	r.Eventually(r.view).WithArguments("/flows/orders/submit").Should(ContainSubstring("data-parameters"))
	b := openBrowser(t, r.origin+"/flows/orders/submit#token="+r.token)
	b.expected = []string{"status of 400"}
	b.click("#payload")
	b.press(`{"To": "ana"}`)
	b.click("#submit button")
	b.sees(".toast.Error", `fill in Task; the workers have "mail"`)
	b.click("#task")
	b.press("mail" + kb.Tab)
	b.sees("#task-parameters", `It takes "to".`)
	b.click("#submit button")
	b.sees("[id^=result-] pre", `"to": "ana"`)

	b.click("#run-again")
	b.sees("#resubmit", "runs again as the new job")
	b.typeAt("2", "4", "email")
	b.click("#resubmit button")
	b.sees(".toast.Error", `task "mail" needs "to", and has no parameter for "email"; it takes "to"`)
	b.click("[name=no-check]")
	b.click("#resubmit button")
	b.sees("[id^=result-] pre", `"email": "ana"`)
}
