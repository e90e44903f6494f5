package handler_test

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	machine "github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/handler"
)

// heldRequest is a request whose handler waits until the test says how to answer.
type heldRequest struct {
	*http.Request
	answer chan<- func(http.ResponseWriter)
}

func httpFlow(t *testing.T, timeout, disconnectAfter time.Duration, edits ...func(*machine.ControllerConfig)) (*flow, <-chan heldRequest) {
	t.Helper()
	requests := make(chan heldRequest, 10)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		answer := make(chan func(http.ResponseWriter))
		requests <- heldRequest{r, answer}
		select {
		case write := <-answer:
			write(w)
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(app.Close)
	h := handler.New(t.Context(), "/flow", target(t, app.Listener.Addr().String()), nil)
	h.DisconnectAfter = func() time.Duration { return disconnectAfter }
	return newFlow(t, h, timeout, edits...), requests
}

func respond(status int, body string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "text/x-answer")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func (r heldRequest) url(route string) string { return r.Header.Get("Workpulling-Job-Url") + route }

// call calls the sidecar, and returns the body of an answer that has the wanted status.
func call(t *testing.T, method, url, body string, want int) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	got, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != want {
		t.Errorf("%s %s answered %d %q, error %v; want %d", method, url, answer.StatusCode, got, err, want)
	}
	return string(got)
}

func TestTheResponseIsTheResult(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	full := strings.Repeat("x", resultLimit)
	for id, c := range map[string]struct {
		body string
		want protocol.Output
	}{
		"at the limit": {full, protocol.Output{ContentType: "text/x-answer", Body: []byte(full), Size: resultLimit}},
		"oversized":    {full + "x", protocol.Output{ContentType: "text/x-answer", Size: resultLimit + 1}},
		"empty":        {},
	} {
		ref := f.submit(id, nil)
		(<-requests).answer <- respond(http.StatusOK, c.body)
		f.wantResult(ref, c.want)
	}
	ref := f.submit("failure", nil)
	(<-requests).answer <- respond(http.StatusUnprocessableEntity, full)
	f.wait(ref)
	want := protocol.Output{ContentType: "text/x-answer", Body: []byte(full[:1024]), Size: resultLimit}
	if diff := cmp.Diff(want, f.inspect(ref).History[0].Output); diff != "" {
		t.Errorf("the failed answer (-want +got):\n%s", diff)
	}
}

func TestHandlerSeesKeyAndPriorityUnderOneName(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	f.submit("a", map[string]string{"ce-workpullingkey": "tenant ä", "workpulling-priority": "high"})
	h := (<-requests).Header
	if diff := cmp.Diff([]string{"tenant%20%C3%A4", "high"}, []string{h.Get("Workpulling-Key"), h.Get("Workpulling-Priority")}); diff != "" {
		t.Error(diff)
	}
}

func TestHTTPHandlerReadsItsPool(t *testing.T) {
	var concurrency atomic.Int32
	urls := make(chan string, 1)
	app := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		url := r.Header.Get("Workpulling-Job-Url") + "/pool"
		urls <- url
		for value, want := range map[int32]string{
			3: `{"concurrency":3,"flows":["shop"]}`,
			5: `{"concurrency":5,"flows":["shop"]}`,
		} {
			concurrency.Store(value)
			if diff := cmp.Diff(want+"\n", call(t, http.MethodGet, url, "", http.StatusOK)); diff != "" {
				t.Errorf("the pool (-want +got):\n%s", diff)
			}
		}
	}))
	t.Cleanup(app.Close)
	h := handler.New(t.Context(), "/flow", target(t, app.Listener.Addr().String()), nil)
	h.ServePool(func() (int, []string) { return int(concurrency.Load()), []string{"shop"} })
	h.From("/namespaces/n/flows/shop").Handle(t.Context(), delivery())
	call(t, http.MethodGet, <-urls, "", http.StatusGone)
}

func TestHTTPHandlerReportsProgressAndResumes(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	ref := f.submit("a", nil)
	first := <-requests
	for _, bad := range []string{`{"percent":101}`, `{"percnt":1}`, `{"extendTimeoutSeconds":-1}`, `50`} {
		call(t, http.MethodPost, first.url("/progress"), bad, http.StatusBadRequest)
	}
	call(t, http.MethodPost, first.url("/progress"), `{"percent":40,"message":"frame 9"}`, http.StatusOK)
	f.awaitProgress(ref, protocol.Progress{Percent: 40, Message: "frame 9"})
	long := strings.Repeat("m", 100_000)
	call(t, http.MethodPost, first.url("/progress"), `{"message":"`+long+`"}`, http.StatusOK)
	f.awaitProgress(ref, protocol.Progress{Percent: 40, Message: long[:protocol.MaxProgressBytes]})
	largest := strings.Repeat("c", protocol.MaxCheckpointBytes)
	call(t, http.MethodPut, first.url("/checkpoint"), largest, http.StatusNoContent)
	call(t, http.MethodPut, first.url("/checkpoint"), largest+"c", http.StatusRequestEntityTooLarge)
	first.answer <- respond(http.StatusInternalServerError, "")

	second := <-requests
	call(t, http.MethodPut, first.url("/checkpoint"), "late", http.StatusGone)
	got := call(t, http.MethodGet, second.url("/checkpoint"), "", http.StatusOK)
	if announced := second.Header.Get("Workpulling-Checkpoint-Bytes"); got != largest || announced != "1048576" {
		t.Errorf("the next attempt got a checkpoint of %d bytes, announced as %q", len(got), announced)
	}
}

func TestHTTPHandlerQueuesCheckpoints(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	f.submit("a", nil)
	first := <-requests
	for _, bad := range []string{"", "soon", "-1s"} {
		call(t, http.MethodPut, first.url("/checkpoint?wait="+bad), "bad", http.StatusBadRequest)
	}
	call(t, http.MethodPut, first.url("/checkpoint?wait=30s"), "durable", http.StatusNoContent)
	if got := call(t, http.MethodPut, first.url("/checkpoint?wait=0"), "newest", http.StatusAccepted); !strings.Contains(got, "not durable yet") {
		t.Errorf("a pending checkpoint was answered with %q", got)
	}
	first.answer <- respond(http.StatusInternalServerError, "")
	if got := call(t, http.MethodGet, (<-requests).url("/checkpoint"), "", http.StatusOK); got != "newest" {
		t.Errorf("the next attempt got the checkpoint %q", got)
	}
}

func TestJobURLNeedsItsToken(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	f.submit("a", nil)
	url := (<-requests).url("")
	if !strings.HasPrefix(url, "http://127.0.0.1:") {
		t.Fatalf("the job URL %s is not on loopback", url)
	}
	for _, wrong := range []string{url[:len(url)-1], url[:len(url)-1] + "x", url + "0"} {
		call(t, http.MethodPost, wrong+"/progress", "{}", http.StatusGone)
		call(t, http.MethodGet, wrong+"/checkpoint", "", http.StatusGone)
		call(t, http.MethodPut, wrong+"/checkpoint", "x", http.StatusGone)
		call(t, http.MethodGet, wrong+"/cancellation", "", http.StatusGone)
	}
}

// awaitCancellation returns once the sidecar says that the job is cancelled.
func (r heldRequest) awaitCancellation(t *testing.T) {
	t.Helper()
	if got := call(t, http.MethodGet, r.url("/cancellation"), "", http.StatusOK); got != "{\"cancelled\":true}\n" {
		t.Errorf("the poll answered %q", got)
	}
}

func TestCancelledRequestStaysOpenAndASuccessStands(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	for id, c := range map[string]struct {
		answer    func(http.ResponseWriter)
		cancelled bool
	}{
		"fails":      {respond(http.StatusInternalServerError, ""), true},
		"empty":      {respond(http.StatusOK, ""), false},
		"closes":     {func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, true},
		"no content": {respond(http.StatusNoContent, ""), false},
		"result":     {respond(http.StatusOK, "done"), false},
	} {
		ref := f.submit(id, nil)
		r := <-requests
		f.cancel(ref)
		r.awaitCancellation(t)
		if got := call(t, http.MethodPost, r.url("/progress"), "", http.StatusOK); got != "{\"cancelled\":true}\n" {
			t.Errorf("%s: the reply to a report is %q", id, got)
		}
		if r.Context().Err() != nil {
			t.Errorf("%s: the request was closed", id)
		}
		r.answer <- c.answer
		if got := f.wait(ref); got.Cancelled != c.cancelled || got.DeadLettered {
			t.Errorf("%s: ended as %+v", id, got)
		}
	}
}

func TestHandlerThatIgnoresACancellationFallsUnderTheHangPolicy(t *testing.T) {
	f, requests := httpFlow(t, 0, time.Millisecond)
	ref := f.submit("a", nil)
	r := <-requests
	f.cancel(ref)
	r.awaitCancellation(t)
	// Disconnect waits for the timeout, which this flow does not have.
	call(t, http.MethodPut, r.url("/checkpoint"), "still running", http.StatusNoContent)
	r.answer <- respond(http.StatusOK, "done")
	f.wantResult(ref, protocol.Output{ContentType: "text/x-answer", Body: []byte("done"), Size: 4})

	f, requests = httpFlow(t, 200*time.Millisecond, time.Millisecond)
	ref = f.submit("b", nil)
	r = <-requests
	f.cancel(ref)
	if got := f.wait(ref); !got.Cancelled {
		t.Errorf("ended as %+v", got)
	}
	testkit.Eventually(t, "the slot is free", func() bool { return f.worker.Status().Running == 0 })
	call(t, http.MethodPut, r.url("/checkpoint"), "late", http.StatusGone)
}

// Node.js drops a half-closed connection while its handler continues. The app prints its port and
// then a line for each job. It answers the first job when its standard input ends.
func TestCancelledNodeHandlerKeepsItsSlotUntilItAnswers(t *testing.T) {
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip(err)
	}
	app := exec.CommandContext(t.Context(), "node", "-e", `let running = 0;
		const released = new Promise((resolve) => process.stdin.on("end", resolve).resume());
		const s = require("node:http").createServer(async (request, response) => {
			request.resume();
			console.log(running++ ? "overlap" : request.headers["workpulling-job-url"]);
			await released;
			running--;
			response.end("done");
		}).listen(0, "127.0.0.1", () => console.log(s.address().port));`)
	in, inErr := app.StdinPipe()
	out, outErr := app.StdoutPipe()
	if err := errors.Join(inErr, outErr, app.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = app.Wait() })
	lines := bufio.NewScanner(out)
	if !lines.Scan() {
		t.Fatal("the app has printed no port")
	}
	f := newFlow(t, handler.New(t.Context(), "/flow", target(t, "127.0.0.1:"+lines.Text()), nil), 0)
	ref := f.submit("a", nil)
	f.submit("b", nil)
	lines.Scan()
	f.cancel(ref)
	testkit.Eventually(t, "the worker knows of the cancellation", func() bool {
		return strings.Contains(call(t, http.MethodPost, lines.Text()+"/progress", "", http.StatusOK), "true")
	})
	in.Close()
	f.wantResult(ref, protocol.Output{Body: []byte("done"), Size: 4})
	if !lines.Scan() || lines.Text() == "overlap" {
		t.Errorf("for the next job the app printed %q", lines.Text())
	}
}

func TestALateSuccessCountsUnlessTheHandlerWasToldToStop(t *testing.T) {
	for name, c := range map[string]struct {
		route, uninterrupted string
		noLength, counts     bool
	}{
		"never told":             {counts: true},
		"told by the long poll":  {route: "/cancellation"},
		"told by another route":  {route: "/checkpoint"},
		"may have been cut off":  {noLength: true},
		"its SDK alone was told": {route: "/cancellation", uninterrupted: "true", counts: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, requests := httpFlow(t, 300*time.Millisecond, 0, func(c *machine.ControllerConfig) {
				c.BackoffInitial, c.BackoffMax = time.Hour, time.Hour
			})
			ref := f.submit("a", nil)
			first := <-requests
			testkit.Eventually(t, "the attempt has failed", func() bool { return f.inspect(ref).Attempts == 1 })
			if c.route != "" {
				call(t, http.MethodGet, first.url(c.route), "", http.StatusGone)
			}
			first.answer <- func(w http.ResponseWriter) {
				w.Header().Set("Workpulling-Uninterrupted", c.uninterrupted)
				if c.noLength {
					w.Header().Set("Transfer-Encoding", "identity")
				}
				respond(http.StatusOK, "late")(w)
			}
			testkit.Eventually(t, "the slot is free", func() bool { return f.worker.Status().Running == 0 })
			if dropped := f.worker.Status().Dropped["late-answer"] == 1; dropped == c.counts {
				t.Fatalf("the late answer is dropped: %v", dropped)
			}
			if c.counts {
				f.wantResult(ref, protocol.Output{ContentType: "text/x-answer", Body: []byte("late"), Size: 4})
			}
		})
	}
}
