package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/tracing/tracingtest"
)

func TestRunExportsTheSpansOfAJob(t *testing.T) {
	t.Parallel()
	streamed := strings.Replace(fmt.Sprintf(manifests, "Memory"), "  replicas: 3", "  replicas: 1\n  handler: {stream: {}}", 1)
	collector, b := tracingtest.NewCollector(t), newBench(t, streamed)
	b.environ = []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.HTTP, "OTEL_BSP_SCHEDULE_DELAY=10"}
	b.start(b.ourApp(appStreamed)...)
	testkit.Eventually(t, "the flow is ready", func() bool { return strings.Contains(b.said(), "Flow jobs is ready") })
	b.submit("jobs", "a", "payload")
	collector.Expect(t, "submit jobs", "submit jobs > wait jobs #1", "submit jobs > process jobs #1")
	process := collector.Named("process jobs")
	got, err := os.ReadFile(filepath.Join(b.results, "traceparent"))
	if want := "00-" + process.TraceID + "-" + process.ID + "-01"; err != nil || string(got) != want {
		t.Errorf("the handler received traceparent %q (%v), want %q", got, err, want)
	}
	b.signal(syscall.SIGINT)
	if code := b.wait(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}
