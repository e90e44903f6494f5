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

func (f *flow) wantDeadLetter(ref queue.JobRef, reason string) {
	f.t.Helper()
	if got := f.wait(ref); !got.DeadLettered || !strings.Contains(got.Reason, reason) {
		f.t.Errorf("ended as %+v, want a dead letter with %q", got, reason)
	}
}

func TestLimitsRouteAnswers(t *testing.T) {
	f, requests := httpFlow(t, time.Hour, 0)
	ref := f.submit("a", nil)
	request := <-requests
	for _, c := range []struct {
		body   string
		status int
		want   string
	}{
		{`{}`, http.StatusOK, "{}"},
		{`{"timeoutSeconds":3600}`, http.StatusOK, "{}"},
		{`{"timeoutSeconds":7200}`, http.StatusOK, `{"warning":"the task's timeout of 2h0m0s is above the pool's 1h0m0s, so a node drain`},
		{`{"maxAttempts":0}`, http.StatusBadRequest, "maxAttempts must"},
		{`{"maxAttempts":1.5}`, http.StatusBadRequest, "the body must"},
		{`{"attempts":1}`, http.StatusBadRequest, "the body must"},
		{`{"timeoutSeconds":0}`, http.StatusBadRequest, "timeoutSeconds must"},
		{`{"initialBackoffSeconds":-1}`, http.StatusBadRequest, "initialBackoffSeconds must"},
		{`{"initialBackoffSeconds":2,"maxBackoffSeconds":1}`, http.StatusBadRequest, "maxBackoffSeconds must"},
	} {
		if got := call(t, http.MethodPut, request.url("/limits"), c.body, c.status); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s was answered with %q, want %q", c.body, got, c.want)
		}
	}
	call(t, http.MethodPut, request.url("/limits"), `{"maxAttempts":1,"timeoutSeconds":0.05}`, http.StatusOK)
	f.wantDeadLetter(ref, "its task's timeout")
	call(t, http.MethodPut, request.url("/limits"), `{}`, http.StatusGone)
}

func TestLimitsHoldIfTheHTTPAppCrashesAtOnce(t *testing.T) {
	f, requests := httpFlow(t, 0, 0)
	ref := f.submit("a", nil)
	request := <-requests
	call(t, http.MethodPut, request.url("/limits"), `{"maxAttempts":1}`, http.StatusOK)
	request.answer <- func(http.ResponseWriter) { panic(http.ErrAbortHandler) }
	f.wantDeadLetter(ref, "broke")
}

func TestLimitsOfAStreamAppCoverATimeout(t *testing.T) {
	f, app := streamFlow(t, time.Hour)
	ref := f.submit("a", nil)
	limits := &appv1.Limits{MaxAttempts: 1, TimeoutMilliseconds: 20}
	app.Send(t, &appv1.AppFrame{Reports: []*appv1.Report{{DeliveryId: 99, Limits: limits}, {DeliveryId: app.Next(t).GetId(), Limits: limits}}})
	f.wantDeadLetter(ref, "its task's timeout")
}

// twoSlowAttempts lets a test see the second attempt only if the handler's back-off applies.
func twoSlowAttempts(c *machine.ControllerConfig) {
	c.MaxAttempts = 2
	c.BackoffInitial = time.Hour
}

func TestHTTPHandlerIsToldOfTheLastAttempt(t *testing.T) {
	f, requests := httpFlow(t, 0, 0, twoSlowAttempts)
	f.submit("a", nil)
	var got [][]string
	for range 2 {
		request := <-requests
		got = append(got, request.Header.Values("X-Workpulling-Last-Attempt"))
		call(t, http.MethodPut, request.url("/limits"), `{"initialBackoffSeconds":0}`, http.StatusOK)
		request.answer <- respond(http.StatusInternalServerError, "")
	}
	if diff := cmp.Diff([][]string{nil, {"true"}}, got); diff != "" {
		t.Error(diff)
	}
}

func TestStreamAppIsToldOfTheLastAttempt(t *testing.T) {
	streams, path := serve(t, handler.StreamsOptions{})
	app := apptest.Start(t, path, func(*appv1.AppFrame) {})
	f := newFlow(t, streams.For("flow"), 0, twoSlowAttempts)
	t.Cleanup(app.Kill) // before the worker is awaited
	f.submit("a", nil)
	var got []bool
	for range 2 {
		d := app.Next(t)
		got = append(got, d.GetLastAttempt())
		app.Send(t, &appv1.AppFrame{
			Reports:  []*appv1.Report{{DeliveryId: d.GetId(), Limits: &appv1.Limits{MaxBackoffMilliseconds: 1}}},
			Outcomes: []*appv1.Outcome{{DeliveryId: d.GetId(), Result: appv1.Result_RESULT_NACK}},
		})
	}
	if diff := cmp.Diff([]bool{false, true}, got); diff != "" {
		t.Error(diff)
	}
}
