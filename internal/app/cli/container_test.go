package cli

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestSharedSocketServesOnlyJobsUntilTheDrainEnds(t *testing.T) {
	t.Parallel()
	g := gomega.NewWithT(t)
	socket := filepath.Join(testkit.SocketDir(t), "s")
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	status := func(method, path string) int {
		request, err := http.NewRequestWithContext(t.Context(), method, "http://localhost/v1/flows/jobs/"+path, strings.NewReader("next"))
		must(err)
		request.Header.Set("Idempotency-Key", "2")
		response, err := transport.RoundTrip(request)
		g.Expect(err).NotTo(gomega.HaveOccurred())
		defer response.Body.Close()
		return response.StatusCode
	}
	b := newBench(t, fmt.Sprintf(manifests, "Local"))
	b.start(append(b.ourApp(appPosted), "--replicas", "jobs=1", "--socket", socket)...)
	b.submit("jobs", "1", "wait")
	testkit.Eventually(t, "the job runs", func() bool { return !missing(filepath.Join(b.results, "waiting")) })

	g.Expect(os.Stat(socket)).To(gomega.HaveField("Mode()", os.ModeSocket|0o666))
	g.Expect(status(http.MethodGet, "export")).To(gomega.Equal(http.StatusForbidden))
	g.Expect(status(http.MethodPost, "import")).To(gomega.Equal(http.StatusForbidden))
	g.Expect(status(http.MethodPost, "suspend")).To(gomega.Equal(http.StatusNotFound))

	b.signal(syscall.SIGTERM)
	b.says("Stopping")
	s := &steered{WithT: g, bench: b, data: filepath.Join(b.dir, "data")}
	s.until("status jobs --interval 0", `jobs-0 +draining`)
	g.Expect(status(http.MethodPost, "jobs")).To(gomega.Equal(http.StatusCreated))
	must(os.WriteFile(filepath.Join(b.results, "go"), nil, 0o600))
	g.Expect(b.wait()).To(gomega.BeZero())
	g.Expect(socket).NotTo(gomega.BeAnExistingFile())
}
