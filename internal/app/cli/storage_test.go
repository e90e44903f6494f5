package cli

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

// leaveTwoJobs stores two jobs in a run without workers, and ends it.
func (b *bench) leaveTwoJobs(arguments ...string) {
	b.start(append(append(b.ourApp(appPosted), "--replicas", "jobs=0"), arguments...)...)
	b.submit("jobs", "a", "a")
	b.submit("jobs", "b", "b")
	b.signal(syscall.SIGTERM)
	b.wait()
}

func (b *bench) flowPath(name string) string {
	return filepath.Join(b.dir, "data", "flows", "default", "jobs", name)
}

// says waits until the run has printed text.
func (b *bench) says(text string) {
	b.t.Helper()
	testkit.Eventually(b.t, "the run prints "+text, func() bool { return strings.Contains(b.said(), text) })
}

// fails checks that a run prints text and ends by itself with exit code 1.
func (b *bench) fails(text string, arguments ...string) {
	b.t.Helper()
	b.start(append(b.ourApp(appPosted), arguments...)...)
	b.says(text)
	if code := b.wait(); code != exitFailed {
		b.t.Errorf("exit code %d, want %d:\n%s", code, exitFailed, b.said())
	}
}

func TestRunStartsOnAFullDisk(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := newBench(t, fmt.Sprintf(manifests, "Local"))
	volume, elsewhere := filepath.Join(b.dir, "data"), t.TempDir()
	b.environ = []string{"XDG_RUNTIME_DIR=" + elsewhere}
	if err := errors.Join(os.Mkdir(volume, 0o700), testkit.MountMemory(volume, 40)); err != nil {
		t.Skipf("a small volume cannot be made: %v", err)
	}
	t.Cleanup(func() {
		if b.run != nil {
			b.kill()
		}
		if err := testkit.Detach(volume); err != nil {
			t.Error(err)
		}
	})
	b.leaveTwoJobs()
	if err := os.WriteFile(filepath.Join(volume, "filler"), make([]byte, 40<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling the disk: %v", err)
	}
	b.start(append(b.ourApp(appPosted), "--exit-when-empty=1ms")...)
	if code := b.wait(); code != 0 || len(handled(b.results)) != 2 {
		t.Errorf("exit code %d, handled %v\n%s", code, handled(b.results), b.said())
	}
	if left, err := os.ReadDir(elsewhere); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, error %v", left, err)
	}
}

func TestRunPrintsTheFlagThatAdoptsStrandedJobs(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := postgrestest.Start(t)
	b := newBench(t, fmt.Sprintf(manifests, "PostgreSQL\n    postgreSQL: {connectionSecretRef: {name: db}}"))
	b.environ = []string{"DATABASE_URL=" + server.URL(server.Database(t))}
	const dsn = "--dsn=jobs=env:DATABASE_URL"
	b.leaveTwoJobs(dsn)
	if err := os.RemoveAll(filepath.Join(b.dir, "data")); err != nil {
		t.Fatal(err)
	}
	b.start(append(b.ourApp(appPosted), dsn, "--exit-when-empty=1ms")...)
	b.wait()
	advice := regexp.MustCompile(`2 jobs .* --queue-id "(.*)"`).FindStringSubmatch(b.said())
	if advice == nil {
		t.Fatalf("the run does not name the jobs:\n%s", b.said())
	}
	b.fails(`no queue with the id "typo"`, dsn, "--queue-id=jobs=typo")
	if uid, err := os.ReadFile(b.flowPath("uid")); err != nil || !strings.HasPrefix(string(uid), "standalone-") {
		t.Errorf("after a refused --queue-id, uid is %q, error %v", uid, err)
	}
	b.start(append(b.ourApp(appPosted), dsn, "--queue-id", advice[1])...)
	testkit.Eventually(t, "the adopted jobs run", func() bool { return len(handled(b.results)) == 2 })
}

func TestRunCountsTheJobsOfADeletedQueueAsLost(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := newBench(t, fmt.Sprintf(manifests, "Local"))
	b.leaveTwoJobs()
	if err := os.RemoveAll(filepath.Join(b.dir, "data", "flows", "default", "jobs", "queue")); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second run knows it from the record of the failure
		b.start(append(b.ourApp(appPosted), "-o", "json")...)
		for _, want := range []string{`"lost":2`, "sequences 1 to 2", "recoverNonce"} {
			b.says(want)
		}
		b.kill()
	}
	b.fails("jobs: an earlier run failed", "--exit-when-empty=1ms", "-o", "json")

	must(os.WriteFile(b.manifests, fmt.Appendf(nil, manifests, "Local\n  recoverNonce: 1"), 0o600))
	for range 2 { // the accepted loss stays on record
		b.start(append(b.ourApp(appPosted), "-o", "json")...)
		b.says(`"state":"Running"`)
		b.says(`"lost":2`)
		b.kill()
	}
}

func TestRunRefusesAQueueTypeThatStrandsJobs(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := newBench(t, fmt.Sprintf(manifests, "Local"))
	setType := func(name string) { must(os.WriteFile(b.manifests, fmt.Appendf(nil, manifests, name), 0o600)) }
	b.leaveTwoJobs()
	setType("Memory")
	b.fails("its Local queue may still hold jobs")
	setType("Local")
	b.finishes([]string{"a", "b"})
	b.kill()
	setType("Memory")
	b.start(b.ourApp(appPosted)...)
	b.says("is ready")
}

func TestRegressedQueueIsNotExported(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := newBench(t, fmt.Sprintf(manifests, "Local"))
	b.leaveTwoJobs()
	older := filepath.Join(b.dir, "older")
	must(os.CopyFS(older, os.DirFS(b.flowPath("queue"))))
	b.start(append(b.ourApp(appPosted), "--replicas", "jobs=0")...)
	b.submit("jobs", "c", "c")
	b.signal(syscall.SIGTERM)
	b.wait()
	must(errors.Join(os.RemoveAll(b.flowPath("queue")), os.Rename(older, b.flowPath("queue"))))
	b.queue("export FLOW", "", exitFailed, "sequences 3 to 3")
	b.queue("check --flow FLOW", "", exitFailed, "sequences 3 to 3")
	must(os.WriteFile(b.manifests, fmt.Appendf(nil, manifests, "Local\n  recoverNonce: 1"), 0o600))
	b.queue("export FLOW", "", 0, "2 pending")

	must(os.Truncate(b.flowPath("watermark"), 0))
	b.start(b.ourApp(appPosted)...)
	b.says("watermark is empty or damaged")
}

func TestRunOnPostgreSQLExplainsItself(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := postgrestest.Start(t)
	b := newBench(t, fmt.Sprintf(manifests, postgreSQLQueue))
	arguments := append(b.ourApp(appPosted), "--dsn=jobs=env:DB", "--replicas=jobs=1")

	b.environ = []string{"DB=" + strings.Replace(server.URL("typo"), "sslmode=disable", "sslmode=prefer", 1)}
	b.start(append(arguments, "--quiet")...)
	status, body := 0, []byte(nil)
	testkit.Eventually(t, "the intake blames the queue", func() bool {
		status, body, _ = b.call(t.Context(), http.MethodPost, "jobs/jobs", "a", "a")
		return status == http.StatusServiceUnavailable && strings.Contains(string(body), "cannot open or reach its queue")
	})
	if b.says(`database "typo" does not exist`); strings.Contains(b.said(), "TLS") {
		t.Errorf("the run blames TLS:\n%s", b.said())
	}
	b.kill()

	b.environ = []string{"DB=" + server.URL(server.Database(t))}
	b.start(arguments...)
	b.says("curl")
	if status, body, err := b.call(t.Context(), http.MethodPost, "jobs/jobs", "a", "wait"); status != http.StatusCreated {
		t.Errorf("right after the printed command: %d %s, error %v", status, body, err)
	}

	testkit.Eventually(t, "the job runs", func() bool { return !missing(filepath.Join(b.results, "waiting")) })

	twin := newBench(t, fmt.Sprintf(manifests, postgreSQLQueue))
	twin.environ = b.environ
	must(os.CopyFS(twin.flowPath(""), os.DirFS(b.flowPath(""))))
	must(os.WriteFile(filepath.Join(twin.dir, "data", "lock"), nil, 0o600))
	twin.start(arguments...)
	b.says("Stopping")
	must(os.WriteFile(filepath.Join(b.results, "go"), nil, 0o600))
	if b.says("another run has taken its PostgreSQL queue over"); b.wait() != exitFailed {
		t.Error("the replaced run did not fail")
	}
	twin.confirmed("jobs", "a")
}
