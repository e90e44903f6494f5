package console

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/client"
)

// newServer returns a console for a directory without a run.
func newServer(t *testing.T) *Server {
	t.Helper()
	s, err := Listen("127.0.0.1:0", client.ForDataDirectory(t.TempDir()), "test")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.cache.close(); _ = s.listener.Close() })
	return s
}

func TestRequestsNeedTokenHostAndOrigin(t *testing.T) {
	s, earlier := newServer(t), newServer(t)
	const own = "http://127.0.0.1:7733"
	for name, c := range map[string]struct {
		method, url, token, origin string
		want                       int
	}{
		"frame without a token":      {"GET", own + "/flows/a/jobs", "", "", 200},
		"script without a token":     {"GET", own + "/static/console.js", "", "", 200},
		"view":                       {"GET", own + "/view/", s.token, "", 200},
		"view through a tunnel":      {"GET", "http://localhost:9000/view/", s.token, "http://localhost:9000", 200},
		"view over IPv6":             {"GET", "http://[::1]:7733/view/", s.token, "", 200},
		"view without a token":       {"GET", own + "/view/", "", "", 401},
		"token in the query":         {"GET", own + "/view/?token=" + s.token, "", "", 401},
		"token of another launch":    {"GET", own + "/view/flows/a", earlier.token, "", 401},
		"content without a token":    {"GET", own + "/view/flows/a/content/payload?id=1", "", "", 401},
		"form without a token":       {"GET", own + "/view/flows/a/edit-form?id=1", "", "", 401},
		"search without a token":     {"GET", own + "/view/flows/a/search-step?text=1", "", "", 401},
		"edits that are no form":     {"POST", own + "/action/flows/a/resubmit", s.token, own, 400},
		"download without a token":   {"GET", own + "/download/flows/a/payload?id=1", "", "", 401},
		"question without a token":   {"GET", own + "/question/flows/a/cancel", "", "", 401},
		"cancel without a selection": {"POST", own + "/action/flows/a/cancel-selected", s.token, own, 400},
		"action without a token":     {"POST", own + "/action/flows/a/suspend", "", own, 401},
		"action":                     {"POST", own + "/action/flows/a/suspend", s.token, own, 502},
		"action by GET":              {"GET", own + "/action/flows/a/suspend", s.token, "", 405},
		"drop without a selection":   {"POST", own + "/action/flows/a/drop?id=", s.token, own, 400},
		"delay that is no duration":  {"POST", own + "/action/flows/a/submit?id=1&delay=soon", s.token, own, 400},
		"another host":               {"GET", "http://console.test:7733/", "", "", 403},
		"host that starts as ours":   {"GET", "http://127.0.0.1.test:7733/view/", s.token, "", 403},
		"origin of another port":     {"POST", own + "/action/flows/a/suspend", s.token, "http://127.0.0.1:8080", 403},
		"origin of a sandboxed page": {"POST", own + "/action/flows/a/suspend", s.token, "null", 403},
	} {
		request, response := httptest.NewRequest(c.method, c.url, http.NoBody), httptest.NewRecorder()
		request.Header.Set("Authorization", "Bearer "+c.token)
		request.Header.Set("Origin", c.origin)
		s.handler().ServeHTTP(response, request)
		if response.Code != c.want {
			t.Errorf("%s: status %d, want %d: %s", name, response.Code, c.want, response.Body)
		}
		if policy := response.Header().Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s: policy %q", name, policy)
		}
		if strings.Contains(response.Body.String(), s.token) || response.Header().Get("Set-Cookie") != "" {
			t.Errorf("%s: the answer has the token or a cookie", name)
		}
	}
}

func TestListenRefusesAddressesThatAreNotLoopback(t *testing.T) {
	for _, address := range []string{":0", "0.0.0.0:0", "[::]:0", "127.0.0.1", "7733"} {
		if _, err := Listen(address, nil, ""); !errors.Is(err, ErrNotLoopback) {
			t.Errorf("%s: %v", address, err)
		}
	}
}
