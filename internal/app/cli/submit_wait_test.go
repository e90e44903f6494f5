package cli

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
)

// intercept makes the commands reach the run through a proxy, which answers a request itself if
// status returns anything but 0.
func (s *steered) intercept(status func(*http.Request) int) {
	s.interceptWith(func(w http.ResponseWriter, r *http.Request) bool {
		code := status(r)
		if code != 0 {
			w.WriteHeader(code)
		}
		return code != 0
	})
}

// interceptWith is intercept for a function that reports whether it has answered.
func (s *steered) interceptWith(answer func(http.ResponseWriter, *http.Request) bool) {
	socket := filepath.Join(s.data, "run", "intake.sock")
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "localhost" },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}},
	}
	s.data = filepath.Join(s.dir, "proxy")
	must(os.MkdirAll(filepath.Join(s.data, "run"), 0o700))
	listener, err := net.Listen("unix", filepath.Join(s.data, "run", "intake.sock"))
	must(err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !answer(w, r) {
			proxy.ServeHTTP(w, r)
		}
	})}
	go func() { _ = server.Serve(listener) }()
	s.t.Cleanup(func() { _ = server.Close() })
}

func TestWaitOutlastsAnOutageAndNeedsNeitherListsNorIDs(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	var down atomic.Bool
	down.Store(true)
	s.intercept(func(r *http.Request) int {
		switch {
		case r.Method != http.MethodGet:
			return 0
		case strings.HasSuffix(r.URL.Path, "/jobs/jobs"):
			return http.StatusForbidden
		case !strings.HasSuffix(r.URL.Path, "/result"): // a success needs no look-up
			return http.StatusNotFound
		case down.Swap(false):
			return http.StatusServiceUnavailable
		}
		return 0
	})
	s.prints("submit jobs --wait --lines "+s.file("rows", "a\nb\nc\n"), 0, `Waiting, and trying again`, `(?ms)^a$.*^b$.*^c\n3 new, 0 known; 3 succeeded`)
}

func TestWaitStoresNothingForAnOutputThatWouldLackTheResults(t *testing.T) {
	t.Parallel()
	s := startSteeredWith(t, strings.Replace(steeredFlow, "results: {}, ", "", 1))
	submit := "submit jobs --wait --batch-id may --csv " + s.file("rows.csv", ",to\n0,ana\n")
	for _, output := range []string{" -o csv", " --output-dir " + filepath.Join(s.dir, "out")} {
		s.prints(submit+output, exitFailed, `nothing was submitted, because the flow keeps no results; set spec.results`)
	}
	s.prints(submit, 0, `has the columns \["column1" "to"\]`, `1 new, 0 known; 1 succeeded`)
}

func TestWaitTakesTheSuccessThatOnlyABatchRemembers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	submit := "submit jobs --wait --batch-id may --replace --lines " + s.file("rows", "a\nb\n")
	s.prints(submit, 0, `2 succeeded`)
	s.intercept(func(r *http.Request) int {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "may-") && !strings.HasSuffix(r.URL.Path, "/result") {
			t.Errorf("the command looked up %s, which the flow may have forgotten", r.URL.Path)
		}
		if strings.HasSuffix(r.URL.Path, "/result") {
			return http.StatusGone
		}
		return 0
	})
	s.prints(submit+" -o csv", exitFailed, `a,confirmed,,`, `2 results could not be read`)
}

func TestWaitSaysThatAForgottenJobHasSucceeded(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	submit := "submit jobs --wait --batch-id may --replace --lines " + s.file("rows", "a\nb\n")
	s.prints(submit, 0, `2 succeeded`)
	s.intercept(func(r *http.Request) int {
		r.URL.Path, r.URL.RawPath = strings.Replace(r.URL.Path, "may-", "forgotten-", 1), ""
		return 0
	})
	s.prints(submit+" -o csv", exitFailed, `a,confirmed,,"?the job succeeded earlier, but`, `2 known; 2 succeeded, 2 of them without a result`)
}

func TestWaitFindsAnOutcomeBehindPagesOfWaitingJobs(t *testing.T) {
	testkit.Long(t)
	const waiting = 2*storedPage + 10
	s := startSteered(t)
	var asked atomic.Int64
	s.intercept(func(r *http.Request) int {
		if strings.HasSuffix(r.URL.Path, "/result") {
			asked.Add(1)
		}
		return 0
	})
	shows, stop := s.background("submit jobs --wait --batch-id b --delay 1h --lines " + s.file("rows", strings.Repeat("x\n", waiting)))
	s.until(fmt.Sprint("jobs get jobs b-", waiting), `scheduled`)
	s.prints(fmt.Sprint("jobs cancel jobs --yes b-", waiting), 0)
	shows(fmt.Sprintf(`line %d: job \S+ is cancelled`, waiting))
	s.Expect(stop()).To(gomega.Equal(exitSignal))
	s.Expect(asked.Load()).To(gomega.BeNumerically("<", 10), "waiting jobs are listed, not asked for")
}
