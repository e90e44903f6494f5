//go:build compat

package compat

import (
	"bytes"
	"iter"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/internal/app/standalone"
	"github.com/workpulling/workpulling/runtime/backup"
	"github.com/workpulling/workpulling/runtime/queue"
)

// A sample is an archive of what a release left after SIGKILL, with one kind of queue. It holds these
// files. Those of a release are never recorded again, so the types below must go on reading them.
const (
	dataDir      = "data"         // the run's data directory, without its sockets, keys and output
	databaseFile = "database.sql" // the output of pg_dump
	runningFile  = "running-set"  // a worker's running set, beside Local queues
	flowsFile    = "flows.json"   // a list of flow
	exportSuffix = ".ndjson"      // follows a flow's name: the release's export, if it has that command
)

// flow is a flow of a sample, and what the release reported when it opened that sample.
type flow struct {
	Name string
	// Spec has fields of the flow's spec, in YAML. $RETENTION and $CALLBACK stand for seconds and a URL.
	Spec []string
	// Language names the SDK whose tasks the flow holds, if any.
	Language string
	// Submissions can be repeated.
	Submissions []*submission
	// Merges are unique calls that were never sent. Each has the ID of the waiting job of its name.
	Merges []*submission
	// Answers has the body of each GET, by path. One that is not a JSON document of the API is summarized.
	Answers map[string]any
	// Erased are the paths that have no content any longer.
	Erased    []string
	Schedules []schedule
	// Unfinished has the ids of the jobs that wait or were running. Ordered has some that must run in its order.
	Unfinished, Ordered []string
	// Deliveries are what the app received when the release ran the unfinished jobs.
	Deliveries []delivery
	// Outbox has the manifests of a JobSource, and OutboxJobs the ids that the SDK gave for the rows of its table.
	Outbox     string
	OutboxJobs []string
}

// submission is a request, and the id and sequence in its receipt.
type submission struct {
	Header http.Header
	// The request's body is Body, as many times as a positive Copies says.
	Body     []byte
	Copies   int
	ID       string
	Sequence int64
}

// schedule holds the fields of a schedule's status that come from stored data.
type schedule struct {
	Name, LastJob, LastState string
	LastAt, Next             time.Time
}

func samplePath(release, kind string) string {
	return filepath.Join("testdata", "samples", release+"-"+kind+".tar.gz")
}

// sample is an unpacked archive.
type sample struct {
	release, kind, dir string
	flows              []*flow
}

func unpack(t *testing.T, release, kind string) sample {
	archive := samplePath(release, kind)
	if _, err := os.Stat(archive); err != nil {
		t.Fatalf("%v; run `make compat-sample RELEASE=%s`, and commit its files", err, release)
	}
	s := sample{release: release, kind: kind, dir: t.TempDir()}
	outputOf(t, exec.CommandContext(t.Context(), "tar", "-xzf", archive, "-C", s.dir))
	s.flows = decode[[]*flow](t, tree(s.dir).read(t, flowsFile))
	return s
}

func (s sample) path(name string) string { return filepath.Join(s.dir, name) }

func (s sample) hasExports() bool {
	_, err := os.Stat(s.path(s.flows[0].Name + exportSuffix))
	return err == nil
}

const (
	// allowedRetention is the longest deduplication window that the CRD accepts.
	allowedRetention = 7 * 24 * time.Hour
	// longRetention outlasts the ten years for which a job can be delayed.
	longRetention = 20 * 365 * 24 * time.Hour
)

// restore gives this tree's program the sample's data.
func (s sample) restore(t *testing.T) *installation {
	i := install(t, testBinary(t), s.kind, longRetention, s.flows)
	must(t, os.Rename(s.path(dataDir), i.data()))
	if s.kind == postgreSQL {
		i.execute(string(tree(s.dir).read(t, databaseFile)))
	}
	return i
}

// importExports lets this tree import the sample's exports into new queues.
func (s sample) importExports(t *testing.T, kind string) *installation {
	i := install(t, testBinary(t), kind, longRetention, s.flows)
	for _, f := range s.flows {
		_, snapshot, err := backup.Read(bytes.NewReader(tree(s.dir).read(t, f.Name+exportSuffix)))
		must(t, err)
		must(t, i.findQueue(f).Import(t.Context(), snapshot))
	}
	return i
}

// findQueue returns what this tree's commands `queue export` and `queue import` work on. A process
// for each flow would spend most of its time compiling the CRDs' rules.
func (i *installation) findQueue(f *flow) *standalone.Queue {
	manifests := strings.NewReader(i.manifests(allowedRetention))
	q, err := standalone.FindQueue(i.t.Context(), f.Name, standalone.Options{Manifests: []string{"-"}, Stdin: manifests, Data: i.data()})
	must(i.t, err)
	return q
}

// execute runs statements in the installation's database.
func (i *installation) execute(sql string) {
	conn, err := pgx.Connect(i.t.Context(), i.dsn)
	must(i.t, err)
	defer conn.Close(i.t.Context())
	_, err = conn.Exec(i.t.Context(), sql)
	must(i.t, err)
}

// contents is what an export holds.
type contents struct {
	Cursor, LastCallback int64
	Audit                []queue.AuditLine
	Records              []queue.Record
	Metadata             []queue.Metadata
	Results              []queue.StoredResult
	Callbacks            []queue.Callback
}

func contentsOf(t *testing.T, export []byte) contents {
	_, s, err := backup.Read(bytes.NewReader(export))
	must(t, err)
	return collectSnapshot(t, s)
}

// exported returns the contents of the release's export of a flow.
func (s sample) exported(t *testing.T, f *flow) contents {
	return contentsOf(t, tree(s.dir).read(t, f.Name+exportSuffix))
}

func collectSnapshot(t *testing.T, s queue.Snapshot) contents {
	return contents{
		s.Cursor, s.LastCallback, append([]queue.AuditLine(nil), s.Audit...), // nil if empty
		collect(t, s.Records), collect(t, s.Metadata), collect(t, s.Results), collect(t, s.Callbacks),
	}
}

func collect[T any](t *testing.T, values iter.Seq2[T, error]) (all []T) {
	if values == nil { // a queue omits what it has never stored
		return nil
	}
	for value, err := range values {
		must(t, err)
		all = append(all, value)
	}
	return all
}
