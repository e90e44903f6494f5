package cli

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/backup"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

const postgreSQLQueue = "PostgreSQL\n    postgreSQL: {connectionSecretRef: {name: elsewhere}}"

// queueProcess is "workpulling queue" in dir. FLOW in line stands for the flow of m.yaml.
func queueProcess(dir string, environ []string, line string) *exec.Cmd {
	self, err := os.Executable()
	must(err)
	cmd := exec.Command(self, strings.Fields("queue "+strings.Replace(line, "FLOW", "jobs -f m.yaml --data data", 1))...)
	cmd.Dir, cmd.Env = dir, append(append(os.Environ(), asWorkpulling+"=1"), environ...)
	return cmd
}

// queue runs a command, checks its exit code and messages, and returns its standard output.
func (b *bench) queue(line, stdin string, code int, message string) string {
	b.t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := queueProcess(b.dir, b.environ, line)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != code || !strings.Contains(stderr.String(), message) {
		b.t.Fatalf("queue %s: %v, want exit code %d and %q in:\n%s", line, err, code, message, &stderr)
	}
	return stdout.String()
}

// startBacklog starts a Local flow without workers, and stores three jobs.
func startBacklog(t *testing.T) (b *bench, ids []string) {
	b = newBench(t, fmt.Sprintf(manifests, "Local"))
	b.start(append(b.ourApp(appPosted), "--replicas", "jobs=0")...)
	for _, key := range []string{"1", "2", "3"} {
		ids = append(ids, b.submit("jobs", key, "payload"))
	}
	return b, ids
}

// finishes checks that a run handles exactly the given jobs.
func (b *bench) finishes(ids []string, arguments ...string) {
	b.t.Helper()
	b.start(append(b.ourApp(appPosted), arguments...)...)
	for _, id := range ids {
		b.confirmed("jobs", strings.ReplaceAll(id, "|", "%7C"))
	}
	if diff := cmp.Diff(ids, handled(b.results)); diff != "" {
		b.t.Errorf("handled jobs (-want +got):\n%s", diff)
	}
}

func TestRestoreOfAnOlderExportEndsInARunningFlow(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b, ids := startBacklog(t)
	export := b.queue("export FLOW", "", 0, "Exported: 3 pending")
	b.submit("jobs", "after the export", "payload")
	b.queue("import FLOW -", export, exitFailed, "another run uses")
	b.queue("check "+b.flowPath(""), "", exitFailed, "there is one in "+b.flowPath("queue"))
	b.queue("check "+b.flowPath("queue"), "", exitFailed, "--flow FLOW")
	b.signal(syscall.SIGTERM)
	b.wait()
	b.queue("import FLOW -", export, exitFailed, "stored jobs before")
	b.queue("check --flow FLOW", "", 0, "intact: 4 pending")
	must(os.RemoveAll(filepath.Join(b.dir, "data", "flows", "default", "jobs", "queue")))
	b.queue("import FLOW -", export, 0, "Imported: 3 pending")
	b.finishes(ids)
}

func TestQueueMovesFromLocalToPostgreSQL(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := postgrestest.Start(t)
	b, ids := startBacklog(t)
	b.kill()
	b.queue("export FLOW -o export", "", 0, "3 pending")
	must(os.WriteFile(b.manifests, fmt.Appendf(nil, manifests, postgreSQLQueue), 0o600))
	b.environ = []string{"DB=" + server.URL(server.Database(t))}
	b.queue("export FLOW --dsn jobs=env:DB -o export", "", exitFailed, "its Local queue may still hold jobs") // and keeps the file
	must(os.Rename(b.flowPath(""), filepath.Join(b.dir, "old")))
	b.queue("import FLOW export --dsn jobs=env:DB", "", 0, "Imported: 3 pending")
	b.finishes(ids, "--dsn", "jobs=env:DB")
	b.queue("check --flow FLOW --dsn jobs=env:DB", "", 0, "0 pending, 0 dead-lettered, 3 remembered")
	must(os.WriteFile(b.manifests, fmt.Appendf(nil, manifests, "Local"), 0o600))
	b.queue("export FLOW", "", exitFailed, "its PostgreSQL queue may still hold jobs")
}

func TestSalvagedJournalRuns(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b, ids := startBacklog(t)
	b.kill()
	must(os.Rename(filepath.Join(b.dir, "data", "flows", "default", "jobs"), filepath.Join(b.dir, "old")))
	b.queue("salvage old/queue", "", 0, "3 pending")
	must(os.Remove(filepath.Join(b.dir, "old", "queue", "queue.db")))
	b.queue("check old/queue", "", exitFailed, "queue salvage")
	b.queue("salvage old/queue -o old/queue/queue.log", "", exitUsage, "outside")
	b.queue("salvage old/queue -o export", "", exitDataLost, "queue.db is missing")
	b.queue("import FLOW export", "", 0, "3 pending")
	b.finishes(ids)
}

func TestDamagedExportCreatesNothing(t *testing.T) {
	t.Parallel()
	b := newBench(t, fmt.Sprintf(manifests, "Local"))
	var export strings.Builder
	must(backup.Write(&export, backup.Origin{}, generatedSnapshot(100, 10)))
	b.queue("check -", export.String(), 0, "intact: 100 pending")
	for message, text := range map[string]string{
		"cut off": export.String()[:export.Len()/2], "checksum": strings.Replace(export.String(), "AAAA", "AAAB", 1),
	} {
		must(os.WriteFile(filepath.Join(b.dir, "export"), []byte(text), 0o600))
		b.queue("import FLOW export", "", exitFailed, message)
		b.queue("import FLOW -", text, exitFailed, message)
	}
	if !missing(filepath.Join(b.dir, "data")) {
		t.Error("a refused import created the data directory")
	}
}

func TestIntakeTokenCannotExport(t *testing.T) {
	t.Parallel()
	b, _ := startBacklog(t)
	b.says("curl http://")
	token, err := os.ReadFile(filepath.Join(b.dir, "data", "run", "token"))
	must(err)
	address := regexp.MustCompile(`curl (http://127\.0\.0\.1:\d+)`).FindStringSubmatch(b.said())[1]
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address+"/v1/flows/jobs/export", http.NoBody)
	must(err)
	request.Close = true
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	response, err := http.DefaultClient.Do(request)
	must(err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusForbidden {
		t.Errorf("status %s, want 403", response.Status)
	}
}

func TestProgressIsReportedAtIntervals(t *testing.T) {
	var out strings.Builder
	var now time.Time
	p := &progress{out: &out, now: func() time.Time { now = now.Add(time.Second); return now }, action: "Exporting"}
	must(p.finish("Exported", backup.Verify(p.track(generatedSnapshot(5, 1)))))
	want := "Exporting: 2 jobs (40%)\nExporting: 4 jobs (80%)\nExported: 5 pending, 0 dead-lettered, 0 remembered.\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// generatedSnapshot has pending jobs whose ids are in random order.
func generatedSnapshot(jobs int64, payloadBytes int) queue.Snapshot {
	return queue.Snapshot{Cursor: jobs, Records: func(yield func(queue.Record, error) bool) {
		r := queue.Record{
			Status: queue.StatusStored, Accepted: true, StoredAt: time.Now(),
			Headers: map[string]string{"content-type": "application/octet-stream"}, Payload: make([]byte, payloadBytes),
		}
		for r.StoreSeq = 1; r.StoreSeq <= jobs; r.StoreSeq++ {
			r.Digest = sha256.Sum256(fmt.Append(nil, r.StoreSeq))
			if r.MessageID = fmt.Sprintf("%x", r.Digest); !yield(r, nil) {
				return
			}
		}
	}}
}

// BenchmarkQueueBackup reports the time and the peak resident memory of each command's process.
func BenchmarkQueueBackup(b *testing.B) {
	for _, size := range []struct {
		jobs  int64
		bytes int
	}{{1_000_000, 1 << 10}, {32, 16 << 20}} {
		b.Run(fmt.Sprintf("%dx%d", size.jobs, size.bytes), func(b *testing.B) {
			export, err := os.Create(filepath.Join(b.TempDir(), "export"))
			must(err)
			must(errors.Join(backup.Write(export, backup.Origin{}, generatedSnapshot(size.jobs, size.bytes)), export.Close()))
			b.Run("Local", func(b *testing.B) {
				for b.Loop() {
					measureQueue(b, "Local", "", "import FLOW "+export.Name(), "export FLOW", "salvage data/flows/default/jobs/queue")
				}
			})
			b.Run("PostgreSQL", func(b *testing.B) {
				server := postgrestest.Start(b)
				for b.Loop() {
					measureQueue(b, postgreSQLQueue, server.URL(server.Database(b)),
						"import FLOW --dsn jobs=env:DB "+export.Name(), "export FLOW --dsn jobs=env:DB")
				}
			})
		})
	}
}

func measureQueue(b *testing.B, queueType, dsn string, lines ...string) {
	b.Helper()
	dir := b.TempDir()
	must(os.WriteFile(filepath.Join(dir, "m.yaml"), fmt.Appendf(nil, manifests, queueType), 0o600))
	for _, line := range lines {
		// On Linux a child starts with its parent's peak, so that is reset first.
		debug.FreeOSMemory()
		if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil {
			b.Skipf("peak memory is measured on Linux only: %v", err)
		}
		var stderr bytes.Buffer
		cmd, start := queueProcess(dir, []string{"DB=" + dsn, "GOGC="}, line), time.Now()
		cmd.Stdout, cmd.Stderr = io.Discard, &stderr
		if err := cmd.Run(); err != nil {
			b.Fatalf("%s: %v\n%s", line, err, &stderr)
		}
		name := strings.Fields(line)[0]
		b.ReportMetric(time.Since(start).Seconds(), name+"-s")
		b.ReportMetric((cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), name+"-cpu-s")
		b.ReportMetric(float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)/1024, name+"-MiB")
	}
}

func TestDamagedMetadataIsReportedByTheCheckAndTheExport(t *testing.T) {
	t.Parallel()
	var export bytes.Buffer
	must(backup.Write(&export, backup.Origin{}, queue.Snapshot{Cursor: 1, Metadata: func(yield func(queue.Metadata, error) bool) {
		_ = yield(queue.Metadata{Key: "t/ann|may", Damaged: true}, nil) && yield(queue.Metadata{Key: "t/\xff", Damaged: true}, nil)
	}}))
	const report = "2 of the records of batches, schedules and tasks are lost to damage"
	b := newBench(t, fmt.Sprintf(manifests, "Local"))
	b.queue("import FLOW -", export.String(), 0, report)
	b.queue("check --flow FLOW", "", exitFailed, report)
	b.queue("export FLOW", "", 0, report)
}
