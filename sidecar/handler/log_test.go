package handler_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	machine "github.com/workpulling/workpulling/runtime/delivery"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/sidecar/handler"
	"github.com/workpulling/workpulling/sidecar/handler/apptest"
)

func keepLogs(c *machine.ControllerConfig) {
	c.History.Logs = true
	c.MaxAttempts = 1
	c.NeverPause = true
}

// wantLogs waits for the job's end, and checks the outcome and log of each attempt.
func (f *flow) wantLogs(ref queue.JobRef, want ...string) {
	f.t.Helper()
	f.wait(ref)
	var got []string
	for _, a := range f.inspect(ref).History {
		parts := a.Parts
		got = append(got, a.Outcome.String()+" "+string(parts.Log.Data))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Errorf("logs of %s (-want +got):\n%s", ref.MessageID, diff)
	}
}

func answerWithLog(value string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.Header()["Date"] = nil // so that equal logs give equal answers
		w.Header().Set("Workpulling-Log", value)
	}
}

func TestLogSurvivesEveryEndOfARequest(t *testing.T) {
	for want, end := range map[string]func(*testing.T, *flow, queue.JobRef, heldRequest){
		"confirmed abcd": func(_ *testing.T, _ *flow, _ queue.JobRef, r heldRequest) { r.answer <- answerWithLog("2 Y2Q=") },
		"confirmed abc":  func(_ *testing.T, _ *flow, _ queue.JobRef, r heldRequest) { r.answer <- answerWithLog("3 Y2Q?") },
		"nacked abc": func(_ *testing.T, _ *flow, _ queue.JobRef, r heldRequest) {
			r.answer <- func(http.ResponseWriter) { panic(http.ErrAbortHandler) }
		},
		"abandoned abc": func(t *testing.T, _ *flow, _ queue.JobRef, r heldRequest) {
			// The answer may be 410, because the limit has passed already.
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, r.url("/limits"), strings.NewReader(`{"timeoutSeconds": 0.001}`))
			request.Close = true
			if answer, err := http.DefaultClient.Do(request); err == nil {
				answer.Body.Close()
			}
		},
		"nacked abc cancelled": func(t *testing.T, f *flow, ref queue.JobRef, r heldRequest) {
			f.cancel(ref)
			r.awaitCancellation(t)
			call(t, http.MethodPost, r.url("/log"), " cancelled", http.StatusNoContent)
			r.answer <- respond(http.StatusInternalServerError, "stopped")
		},
	} {
		t.Run(want, func(t *testing.T) {
			f, requests := httpFlow(t, time.Hour, 0, keepLogs)
			ref := f.submit("a", nil)
			r := <-requests
			if got := r.Header.Get("Workpulling-Max-Log-Bytes"); got != "4096" {
				t.Errorf("the limit is %q", got)
			}
			call(t, http.MethodPost, r.url("/log"), "ab", http.StatusNoContent)
			call(t, http.MethodPost, r.url("/log?offset=1"), "bc", http.StatusNoContent)
			call(t, http.MethodPost, r.url("/log?offset=-1"), "x", http.StatusBadRequest)
			end(t, f, ref, r)
			f.wantLogs(ref, want)
		})
	}
}

func TestLogOfARepeatedAnswerIsKept(t *testing.T) {
	f, requests := httpFlow(t, 0, 0, keepLogs)
	for _, id := range []string{"a", "b"} {
		ref := f.submit(id, nil)
		(<-requests).answer <- answerWithLog("0 Y2Q=")
		f.wantLogs(ref, "confirmed cd")
	}
}

func TestLogIsDiscardedWithoutTheSetting(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	ref := f.submit("a", nil)
	r := <-requests
	if got := r.Header.Get("Workpulling-Max-Log-Bytes"); got != "" {
		t.Errorf("the limit is %q", got)
	}
	call(t, http.MethodPost, r.url("/log"), "ab", http.StatusNoContent)
	r.answer <- answerWithLog("2 Y2Q=")
	f.wantLogs(ref, "confirmed ")
}

func TestLogSurvivesTheEndOfAStream(t *testing.T) {
	streams, path := serve(t, handler.StreamsOptions{})
	app := apptest.Start(t, path)
	f := newFlow(t, streams.For("flow"), 0, keepLogs)
	ref := f.submit("a", nil)
	id := app.Next(t).GetId()
	app.Send(t, &appv1.AppFrame{Reports: []*appv1.Report{
		{DeliveryId: id, Log: []byte("ab")},
		{DeliveryId: id + 1, Log: []byte("of no delivery")},
		{DeliveryId: id, Log: []byte("abc"), LogOffset: new(int64(0))},
	}})
	app.HangUp(t)
	f.wantLogs(ref, "nacked abc")
}
