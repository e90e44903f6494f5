package cli

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

// commandManifests run a script that blocks in the first attempt of a job, and then needs the
// checkpoint of that attempt.
func commandManifests() string {
	const handler = `  replicas: 1
  handler:
    command:
      argv:
        - /bin/sh
        - -ec
        - |
          test "$(workpulling-job load-checkpoint)" = payload && exit
          workpulling-job save-checkpoint
          $(command -v setsid) sleep 600 &
          printf %s $! >"$RESULTS/pid-child"
          wait
`
	return strings.Replace(fmt.Sprintf(manifests, "Local"), "  replicas: 3\n", handler, 1)
}

func TestACommandEndsWithAKilledRunAndResumesFromItsCheckpoint(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := newBench(t, commandManifests())
	b.environ = []string{"RESULTS=" + b.results}
	b.start()
	b.submit("jobs", "1", "payload")
	testkit.Eventually(t, "the command has started", func() bool { return len(b.pids()) == 1 })
	b.kill()
	b.allGone(b.pids())

	b.start()
	b.confirmed("jobs", "1")
	b.signal(syscall.SIGTERM)
	if code := b.wait(); code != 0 {
		t.Errorf("ended with %d", code)
	}
}
