package postgres_test

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
)

// everyFeature writes all that a job can have, and leaves done confirmed with a result.
func everyFeature(running, done queue.JobRef, result []byte) queue.Batch {
	return queue.Batch{
		History:     []queue.JobAttempt{{JobRef: running, Number: 1}, {JobRef: running, Number: 2}},
		Reschedules: []queue.Reschedule{{JobRef: running, NotBefore: time.Unix(2e9, 0)}},
		Checkpoints: []queue.Checkpoint{{JobRef: running, Data: []byte("half")}},
		Confirms:    []queue.JobRef{done}, Results: []queue.JobResult{{JobRef: done, Body: result}},
		Cancels: []queue.Cancel{{JobRef: running, Audit: "test"}}, Callbacks: true,
	}
}

func TestFeaturesTakeOneRoundTrip(t *testing.T) {
	server := sharedServer(t)
	q := opened(t, optionsAt(server.Address(), server.Database(t)))
	_, _, epoch := load(t, q)
	store(t, q, epoch, 0, "a", "b")
	apply(t, q, epoch, everyFeature(refTo(1, "a"), refTo(2, "b"), []byte("42")))
	_, _, err := q.ListResults(t.Context(), queue.ResultInfo{}, 10)
	must(t, err)
	must(t, postgres.Exec(t.Context(), q, `SELECT 1 / count(*) FROM workpulling.flows WHERE turn = 2 << 16`)) // listing wrote nothing
	must(t, q.RemoveCallbacks(t.Context(), epoch, []int64{1}))
	if n := postgres.Remembered(q); n != 3 {
		t.Errorf("%d of 3 transactions rested on what was remembered", n)
	}
}

// waitsForAdditions opens a flow whose schema cannot be extended.
func waitsForAdditions(t *testing.T, options postgres.Options, remedy string) *postgres.Queue {
	t.Helper()
	q := opened(t, options)
	_, _, loadErr := q.Load(t.Context(), "owner", func(queue.Row) error { return nil })
	_, readErr := q.ReadMetadata(t.Context(), []string{"a"})
	for _, err := range []error{loadErr, readErr} {
		if err == nil || queue.Terminal(err) || !strings.Contains(err.Error(), remedy) {
			t.Fatalf("error %v, want a retriable one with %q", err, remedy)
		}
	}
	if owner, err := q.Owner(t.Context()); err != nil || owner.Epoch != 0 {
		t.Fatalf("owner %v, error %v", owner, err)
	}
	return q
}

func usesFeatures(t *testing.T, q *postgres.Queue) {
	t.Helper()
	_, _, epoch := load(t, q)
	store(t, q, epoch, 0, "x", "y")
	apply(t, q, epoch, everyFeature(refTo(1, "x"), refTo(2, "y"), make([]byte, 2000)))
	must(t, q.RemoveCallbacks(t.Context(), epoch, []int64{1}))
	writeMetadata(t, q, epoch, "key")
}

// A role that has only grants waits until a member of the owner has added the features. Afterwards it
// and the owner can use the new tables.
func TestFeaturesKeepTheOwnerAndTheGrants(t *testing.T) {
	server := sharedServer(t)
	database := server.Database(t)
	owner := optionsAt(server.Address(), database)
	must(t, postgres.FirstReleaseSchema(t.Context(), owner))
	must(t, server.Exec(t.Context(), database, fmt.Sprintf(`
		CREATE ROLE %[1]s_member LOGIN PASSWORD '%[2]s' IN ROLE %[3]s; CREATE ROLE %[1]s_guest LOGIN PASSWORD '%[2]s';
		GRANT USAGE, CREATE ON SCHEMA workpulling TO %[1]s_guest;
		GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA workpulling TO %[1]s_guest`, database, postgrestest.Password, postgrestest.User)))
	as := func(role string) postgres.Options {
		return postgres.Options{FlowUID: role, ConnString: strings.Replace(owner.ConnString, postgrestest.User, database+"_"+role, 1)}
	}
	guest := waitsForAdditions(t, as("guest"), "a role that owns them")
	usesFeatures(t, opened(t, as("member")))
	usesFeatures(t, guest)
	usesFeatures(t, opened(t, owner))
}

func TestLoadWaitsWhileADumpPreventsTheFeatures(t *testing.T) {
	t.Parallel() // it waits for locks
	server := sharedServer(t)
	options := optionsAt(server.Address(), server.Database(t))
	must(t, postgres.FirstReleaseSchema(t.Context(), options))
	dump, err := pgx.Connect(t.Context(), options.ConnString)
	must(t, err)
	defer dump.Close(t.Context())
	_, err = dump.Exec(t.Context(), "BEGIN; LOCK TABLE workpulling.jobs IN ACCESS SHARE MODE")
	must(t, err)
	q := waitsForAdditions(t, options, "no dump")
	_, err = dump.Exec(t.Context(), "COMMIT")
	must(t, err)
	usesFeatures(t, q)
}

func TestExportAndRemoveReadASchemaWithoutAdditions(t *testing.T) {
	server := sharedServer(t)
	database := server.Database(t)
	options := optionsAt(server.Address(), database)
	q := opened(t, options)
	_, _, epoch := load(t, q)
	store(t, q, epoch, 0, "a", "b")
	apply(t, q, epoch, queue.Batch{Confirms: []queue.JobRef{refTo(2, "b")}})
	must(t, q.Close())
	must(t, server.Exec(t.Context(), database, `DROP TABLE workpulling.results, workpulling.callbacks, workpulling.metadata;
		ALTER TABLE workpulling.flows DROP results, DROP result_bytes, DROP callbacks, DROP last_callback;
		ALTER TABLE workpulling.ids DROP details, DROP history; ALTER TABLE workpulling.jobs DROP details, DROP checkpoint;
		UPDATE workpulling.flows SET secret = substring(secret FOR 32)`))
	var got []any
	must(t, postgres.Export(t.Context(), options, func(s queue.Snapshot) error {
		for r, err := range s.Records {
			got = append(got, r.MessageID, r.Status, len(r.Payload) > 0, err)
		}
		return nil
	}))
	if diff := cmp.Diff([]any{"a", queue.StatusStored, true, nil, "b", queue.StatusConfirmed, false, nil}, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	if found, err := postgres.Remove(t.Context(), options); !found || err != nil {
		t.Errorf("removed: %t, error %v", found, err)
	}
	must(t, server.Exec(t.Context(), database, `SELECT 1 / (to_regclass('workpulling.results') IS NULL)::integer`)) // nothing was added
}

// Damage to what a handler wrote hides no job and stops no export.
func TestDamagedOutputs(t *testing.T) {
	server := sharedServer(t)
	q := opened(t, optionsAt(server.Address(), server.Database(t)))
	usesFeatures(t, q)
	must(t, postgres.Exec(t.Context(), q, `UPDATE workpulling.jobs SET checkpoint = set_byte(checkpoint, 0, 0);
		UPDATE workpulling.ids SET history[1] = set_byte(history[1], 13, 1) WHERE seq = 1; UPDATE workpulling.done SET body = set_byte(body, 0, 1)`))
	var got []any
	must(t, q.Export(t.Context(), func(s queue.Snapshot) error {
		for r, err := range s.Records {
			got = append(got, r.Status, len(r.Checkpoint), len(r.History), err)
		}
		for r, err := range s.Results {
			got = append(got, r.Omitted, len(r.Body), err)
		}
		return nil
	}))
	if diff := cmp.Diff([]any{queue.StatusStored, 0, 1, nil, queue.StatusConfirmed, 0, 0, nil, queue.OmittedDamaged, 0, nil}, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	must(t, postgres.Exec(t.Context(), q, `UPDATE workpulling.jobs SET details = set_byte(details, 5, get_byte(details, 5) # 1)`))
	if _, _, err := q.Load(t.Context(), "owner", func(queue.Row) error { return nil }); !errors.Is(err, queue.ErrConflict) {
		t.Errorf("loading a damaged schedule: error %v", err)
	}
}

func TestJobFinishesOnAFullDiskWithoutItsResult(t *testing.T) {
	t.Parallel()
	server, volume, database := smallDatabase(t)
	q := opened(t, optionsAt(server.Address(), database))
	usesFeatures(t, q)
	_, _, epoch := load(t, q)
	store(t, q, epoch, 2, "a")
	defer queuetest.Fill(t, volume)()
	a, large := refTo(3, "a"), bytes.Repeat([]byte("x"), 1<<20)
	_, err := q.Apply(t.Context(), epoch, queue.Batch{Checkpoints: []queue.Checkpoint{{JobRef: a, Data: large[:protocol.MaxCheckpointBytes]}}})
	full(t, "a checkpoint", err, "No space left on device")
	applied := apply(t, q, epoch, queue.Batch{Confirms: []queue.JobRef{a}, Results: []queue.JobResult{{JobRef: a, Body: large}}})
	if applied.OmittedResults != 1 {
		t.Errorf("%d omitted results are counted, want 1", applied.OmittedResults)
	}
	got, _, err := q.ReadResult(t.Context(), "a")
	must(t, err)
	want := queue.JobResult{JobRef: a, Size: 1 << 20, Omitted: queue.OmittedQueueFull}
	if diff := cmp.Diff(want, got.JobResult); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

// manyJobs returns a queue with jobs of one status. Only the last has the key "last".
func manyJobs(t testing.TB, jobs int64, status string) *postgres.Queue {
	server := sharedServer(t)
	q := opened(t, optionsAt(server.Address(), server.Database(t)))
	must(t, q.Import(t.Context(), queue.Snapshot{Cursor: jobs, Records: func(yield func(queue.Record, error) bool) {
		for seq := int64(1); seq <= jobs; seq++ {
			r := queue.Record{JobRef: refTo(seq, strconv.FormatInt(seq, 10)), Status: status, StoredAt: time.Unix(1, 0)}
			if r.Schedule.Key = "tenant-" + strconv.FormatInt(seq%10_000, 10); seq == jobs {
				r.Schedule.Key = "last"
			}
			if !r.Settled() {
				r.Payload = make([]byte, 256)
			}
			if !yield(r, nil) {
				return
			}
		}
	}}, nil))
	return q
}

func TestScanExaminesABoundedNumberOfJobs(t *testing.T) {
	q := manyJobs(t, queue.MaxScan+1, queue.StatusConfirmed)
	for after, want := range map[int64][2]int64{0: {0, queue.MaxScan}, queue.MaxScan: {1, 0}} {
		jobs, next, err := q.ScanJobs(t.Context(), queue.JobScan{Key: "last", After: after, Limit: 100})
		if got := [2]int64{int64(len(jobs)), next}; got != want || err != nil {
			t.Errorf("after %d: jobs and next %v, want %v; error %v", after, got, want, err)
		}
	}
}

// BenchmarkScanJobs lists one page of a million stored jobs. All but the first examine queue.MaxScan.
func BenchmarkScanJobs(b *testing.B) {
	q := manyJobs(b, 1_000_000, queue.StatusStored)
	for _, scan := range []queue.JobScan{
		{}, {Key: "tenant-7"}, {Status: queue.StatusStored, Key: "tenant-7"}, {Status: queue.StatusConfirmed}, {Status: queue.StatusCancelled},
	} {
		scan.After, scan.Limit = 500_000, 1000
		b.Run(fmt.Sprintf("status=%s,key=%s", scan.Status, scan.Key), func(b *testing.B) {
			for b.Loop() {
				_, _, err := q.ScanJobs(b.Context(), scan)
				must(b, err)
			}
		})
	}
}
