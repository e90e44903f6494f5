package intake_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/redact"
	"github.com/workpulling/workpulling/sidecar/intake"
)

const rejection = "no mailbox for ann@example.com"

// rejecting ends every wait with a dead letter, but keeps the job, so that it can be repeated.
type rejecting struct {
	intake.Flow
	producer *endpoint.Producer
}

func (f rejecting) Producer() *endpoint.Producer { return f.producer }

func (rejecting) Wait(context.Context, queue.JobRef) (endpoint.Settled, error) {
	return endpoint.Settled{DeadLettered: true, Reason: rejection}, nil
}

func TestWaitingForARepeatGivesNoRightToItsError(t *testing.T) {
	w := newWorld(t, func(_ *endpoint.ProducerOptions, o *intake.Options) { o.Authorizer = users })
	options := w.options
	options.Flow = rejecting{w.producer, w.producer}
	handler := intake.New(options).Handler()
	for _, contentType := range []string{"application/cloudevents+json", "application/x-ndjson"} {
		for _, c := range []struct{ user, want string }{{"alice", rejection}, {"bob", redact.Notice}, {"admin", rejection}} {
			request := httptest.NewRequest(http.MethodPost, jobs+"?wait=confirmed", strings.NewReader(`{"specversion":"1.0","type":"t","source":"s","id":"1"}`))
			request.Header.Set("Authorization", "Bearer "+c.user)
			request.Header.Set("Content-Type", contentType)
			answer := httptest.NewRecorder()
			handler.ServeHTTP(answer, request)
			if !strings.Contains(answer.Body.String(), c.want) {
				t.Errorf("%s as %s lacks %q: %s", contentType, c.user, c.want, answer.Body)
			}
		}
	}
}
