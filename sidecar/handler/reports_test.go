package handler_test

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
	"github.com/workpulling/workpulling/sidecar/handler"
)

// heldRequest is a request whose handler waits until the test says how to answer.
type heldRequest struct {
	*http.Request
	answer chan<- func(http.ResponseWriter)
}

func httpFlow(t *testing.T, timeout, disconnectAfter time.Duration) (*flow, <-chan heldRequest) {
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
	return newFlow(t, h, timeout), requests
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

func TestHTTPHandlerReportsProgressAndResumes(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	ref := f.submit("a", nil)
	first := <-requests
	for _, bad := range []string{`{"percent":101}`, `{"percnt":1}`, `{"extendTimeoutSeconds":-1}`, `50`} {
		call(t, http.MethodPost, first.url("/progress"), bad, http.StatusBadRequest)
	}
	call(t, http.MethodPost, first.url("/progress"), `{"percent":40,"message":"frame 9"}`, http.StatusOK)
	f.awaitProgress(ref, protocol.Progress{Percent: 40, Message: "frame 9"})
	largest := strings.Repeat("c", protocol.MaxCheckpointBytes)
	call(t, http.MethodPut, first.url("/checkpoint"), largest, http.StatusNoContent)
	call(t, http.MethodPut, first.url("/checkpoint"), largest+"c", http.StatusRequestEntityTooLarge)
	first.answer <- respond(http.StatusInternalServerError, "")

	second := <-requests
	call(t, http.MethodPut, first.url("/checkpoint"), "late", http.StatusGone)
	got := call(t, http.MethodGet, second.url("/checkpoint"), "", http.StatusOK)
	if announced := second.Header.Get("Workpulling-Checkpoint-Bytes"); got != largest || announced != "65536" {
		t.Errorf("the next attempt got a checkpoint of %d bytes, announced as %q", len(got), announced)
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

func TestCancelledRequestIsHalfClosedAndASuccessStands(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	for id, c := range map[string]struct {
		answer    func(http.ResponseWriter)
		cancelled bool
	}{
		"fails":        {respond(http.StatusInternalServerError, ""), true},
		"just returns": {func(http.ResponseWriter) {}, true},
		"closes":       {func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, true},
		"no content":   {respond(http.StatusNoContent, ""), false},
		"result":       {respond(http.StatusOK, "done"), false},
	} {
		ref := f.submit(id, nil)
		r := <-requests
		f.cancel(ref)
		<-r.Context().Done()
		if got := call(t, http.MethodPost, r.url("/progress"), "", http.StatusOK); got != "{\"cancelled\":true}\n" {
			t.Errorf("%s: the reply to a report is %q", id, got)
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
	<-r.Context().Done()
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
	transporttest.Eventually(t, "the slot is free", func() bool { return f.worker.Status().Running == 0 })
	call(t, http.MethodPut, r.url("/checkpoint"), "late", http.StatusGone)
}

// Each app prints its port, and then a line when it has a job. It answers 204 once it knows of the
// cancellation, so the job is confirmed exactly if that answer can still be sent.
func TestWhatOtherServersSeeOfACancellation(t *testing.T) {
	const node = `const s = require("node:http").createServer(async (request, response) => {
		request.resume();
		const url = request.headers["workpulling-job-url"];
		%s
		response.writeHead(204).end();
	}).listen(0, "127.0.0.1", () => console.log(s.address().port));`
	for name, c := range map[string]struct {
		argv      []string
		cancelled bool
	}{
		"Node.js closes the connection": {[]string{"node", "-e", strings.Replace(node, "%s",
			`console.log("started"); await new Promise((told) => response.on("close", told));`, 1)}, true},
		"Python notices nothing, and asks": {[]string{"python3", "-uc", `
import http.client, http.server, json, urllib.parse
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        url = urllib.parse.urlsplit(self.headers["Workpulling-Job-Url"])
        sidecar = http.client.HTTPConnection(url.netloc)
        print("started")
        while True:
            sidecar.request("POST", url.path + "/progress")
            if json.load(sidecar.getresponse())["cancelled"]:
                break
        self.send_response(204)
        self.end_headers()
server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port)
server.serve_forever()`}, false},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := exec.LookPath(c.argv[0]); err != nil {
				t.Skip(err)
			}
			app := exec.CommandContext(t.Context(), c.argv[0], c.argv[1:]...)
			out, err := app.StdoutPipe()
			if err == nil {
				err = app.Start()
			}
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = app.Wait() })
			lines := bufio.NewScanner(out)
			if !lines.Scan() {
				t.Fatal("the app has printed no port")
			}
			f := newFlow(t, handler.New(t.Context(), "/flow", target(t, "127.0.0.1:"+lines.Text()), nil), 0)
			ref := f.submit("a", nil)
			lines.Scan()
			f.cancel(ref)
			if got := f.wait(ref); got.Cancelled != c.cancelled {
				t.Errorf("ended as %+v", got)
			}
		})
	}
}

func TestLongPollTellsOfACancellationWithoutAHalfClose(t *testing.T) {
	requests := make(chan *http.Request, 1)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		requests <- r
		if got := call(t, http.MethodGet, heldRequest{Request: r}.url("/cancellation"), "", http.StatusOK); got != "{\"cancelled\":true}\n" {
			t.Errorf("the poll answered %q", got)
		}
		// The empty 200 would not confirm after a half-close.
	}))
	t.Cleanup(app.Close)
	h := handler.New(t.Context(), "/flow", target(t, app.Listener.Addr().String()), nil)
	f := newFlow(t, h, 0)
	ref := f.submit("a", nil)
	<-requests
	transporttest.Eventually(t, "the app polls", func() bool { return handler.Polled(h) })
	f.cancel(ref)
	if got := f.wait(ref); got.Cancelled {
		t.Errorf("ended as %+v", got)
	}
}
