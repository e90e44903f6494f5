package intake_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/redact"
	"github.com/workpulling/workpulling/sidecar/intake"
)

const rejection = "no mailbox for ann@example.com"

func TestWaitingForARepeatGivesNoRightToItsError(t *testing.T) {
	w := newWorld(t, func(_ *endpoint.ProducerOptions, o *intake.Options) { o.Authorizer = users })
	w.queue.inject(faults{deadLetter: rejection}) // each wait ends so, but the job can be repeated
	handler := w.server.Config.Handler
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
