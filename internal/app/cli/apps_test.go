package cli

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestRunWaitsForAnExecProbe(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const probe = `          startupProbe: {exec: {command: [sh, -c, 'test -e "$RESULTS/warm"']}, timeoutSeconds: 60}`
	b := newBench(t, fmt.Sprintf(manifests, "Memory")+probe)
	b.start(append(b.ourApp(appPosted), "--replicas=jobs=1", "--log-level=info")...)
	b.submit("jobs", "k", "x")
	testkit.Eventually(t, "the probe fails", func() bool { return strings.Contains(b.said(), "startupProbe of container app has not passed") })
	if got := handled(b.results); len(got) > 0 {
		t.Fatalf("the cold app got %v", got)
	}
	if err := os.WriteFile(filepath.Join(b.results, "warm"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.confirmed("jobs", "k")
}

func TestRunExplainsAFailingJob(t *testing.T) {
	t.Parallel()
	b := newBench(t, fmt.Sprintf(manifests, "Memory"))
	if err := os.Mkdir(filepath.Join(b.results, "handled"), 0o700); err != nil { // the app cannot write its results
		t.Fatal(err)
	}
	b.start(append(b.ourApp(appPosted), "--replicas=jobs=1")...)
	b.submit("jobs", "k", "x")
	testkit.Eventually(t, "the output and the look-up name the failure", func() bool {
		_, job, _ := b.call(t.Context(), http.MethodGet, "jobs/jobs/k", "", "")
		return strings.Contains(string(job), `is a directory","worker":"jobs-0"`) &&
			strings.Contains(b.said(), "jobs: job k failed on jobs-0, attempt 1: the handler answered 500")
	})
	if strings.Contains(b.said(), "is a directory") {
		t.Error("the handler's response was logged")
	}
	if !strings.Contains(b.said(), "-H 'Content-Type: text/plain' --data-binary") {
		t.Error("the printed curl command would send a form")
	}
}
