package console

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestSucceededMeansConfirmed(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/flows/f/jobs?state=succeeded", nil)
	if got := jobFilterOf(r).State; got != "confirmed" {
		t.Errorf("got the state %q, want confirmed", got)
	}
}
