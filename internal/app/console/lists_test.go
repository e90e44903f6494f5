package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSucceededMeansConfirmed(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/flows/f/jobs?state=succeeded", nil)
	if got := jobFilterOf(r).State; got != "confirmed" {
		t.Errorf("got the state %q, want confirmed", got)
	}
}

func TestAnIDAsTheListShowsItIsItsOwnPrefix(t *testing.T) {
	const id = "|ana|01a2f8c3-5d10-7c41-9e2b-0c7f51d3a6e8"
	for _, name := range []string{"jobs", "dead-letters"} {
		if html := htmlOf(t, name, pagesWith(id)[name]); !strings.Contains(html, `a6e8">`+id+"</a>") {
			t.Errorf("%s has no link with the whole id", name)
		}
	}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, link("f", "jobs", "prefix", " "+id+" "), nil)
	if got := jobFilterOf(r).IDPrefix; got != id {
		t.Errorf("got the prefix %q", got)
	}
}
