package cli

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestTwoRunsCannotShareAFixedPort(t *testing.T) {
	testkit.Long(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener.Close()
	port := fmt.Sprint("jobs=", listener.Addr().(*net.TCPAddr).Port)
	start := func() *bench {
		b := newBench(t, fmt.Sprintf(manifests, "Memory"))
		b.environ = []string{"TMPDIR=" + b.dir}
		b.start(append(b.ourApp(appPosted), "--replicas", "jobs=1", "--port", port)...)
		return b
	}
	start().submit("jobs", "1", "job")
	second := start()
	testkit.Eventually(t, "the second run refuses the port", func() bool {
		return strings.Contains(second.said(), "--port "+port+": another pool, run or program has this port")
	})
	if code := second.wait(); code != exitFailed {
		t.Errorf("exit code %d", code)
	}
}

// The run's command only waits, so the test can listen in place of the app, as a debugger would.
func TestJobsGoToAPortOnlyWhileTheAppRunsAndCarryItsToken(t *testing.T) {
	testkit.Long(t)
	tokens := make(chan string, 10)
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { tokens <- r.Header.Get("Workpulling-Worker-Token") })
	stranger := httptest.NewServer(handler)
	defer stranger.Close()
	address := stranger.Listener.Addr().(*net.TCPAddr)
	b := newBench(t, fmt.Sprintf(manifests, "Memory"))
	file := filepath.Join(b.results, "token")
	b.start("--replicas", "jobs=1", "--port", fmt.Sprint("jobs=", address.Port), "--command", `jobs=printf %s "$WORKPULLING_WORKER_TOKEN" >`+file+"; exec sleep 1000")

	b.submit("jobs", "1", "job")
	refusals := func() int { return strings.Count(b.said(), "another program listens on its port") }
	before := refusals()
	testkit.Eventually(t, "the run tries the port twice more", func() bool { return refusals() >= before+2 })
	stranger.Close()
	if len(tokens) > 0 {
		t.Fatal("the other program has received a job")
	}

	var token []byte
	testkit.Eventually(t, "the app starts with a token", func() bool {
		token, _ = os.ReadFile(file)
		return len(token) > 0
	})
	listener, err := net.ListenTCP("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	own := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	own.Start()
	defer own.Close()
	testkit.Eventually(t, "the job arrives", func() bool { return len(tokens) > 0 })
	if sent := <-tokens; sent != string(token) {
		t.Errorf("the job has the token %q, and the app %q", sent, token)
	}
	if strings.Contains(b.said(), string(token)) {
		t.Error("the run has printed the token")
	}
}
