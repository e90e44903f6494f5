package local_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
	"github.com/workpulling/workpulling/test/seeds"
)

var tomorrow = time.Now().Add(24 * time.Hour).UTC()

func refOf(seq int64) queue.JobRef {
	return queue.JobRef{MessageID: fmt.Sprint("job-", seq), StoreSeq: seq}
}

func apply(t testing.TB, q queue.WorkQueue, epoch queue.Epoch, b queue.Batch) {
	t.Helper()
	_, err := q.Apply(t.Context(), epoch, b)
	must(t, err)
}

func inspect(t *testing.T, q *local.Queue, seq int64) queue.JobDetails {
	t.Helper()
	details, _, err := q.Inspect(t.Context(), refOf(seq).MessageID)
	must(t, err)
	return details
}

// failedJobs returns a queue with what every flow writes: four jobs of a submitter have failed once.
func failedJobs(t *testing.T, dir string) (*local.Queue, queue.Epoch) {
	q, err := local.Open(t.Context(), local.Hasty(local.Options{Dir: dir, FlowUID: "uid-1"}, 100))
	must(t, err)
	t.Cleanup(func() { _ = q.Close() })
	_, _, epoch := load(t, q)
	var b queue.Batch
	for seq := int64(1); seq <= 4; seq++ {
		ref, store := refOf(seq), request(refOf(seq).MessageID, []byte("payload"))
		store.Submitter = "ann"
		b.Stores, b.Accepts = append(b.Stores, store), append(b.Accepts, ref)
		b.Attempts = append(b.Attempts, queue.AttemptRecord{JobRef: ref, Attempts: 1})
		b.History = append(b.History, queue.JobAttempt{JobRef: ref, Number: 1, Outcome: protocol.Nacked})
		b.Reschedules = append(b.Reschedules, queue.Reschedule{JobRef: ref, NotBefore: tomorrow})
	}
	apply(t, q, epoch, b)
	return q, epoch
}

func resultOf(ref queue.JobRef, bytes int) queue.JobResult {
	return queue.JobResult{JobRef: ref, Body: make([]byte, bytes), Size: int64(bytes)}
}

// everyFeature follows failedJobs.
var everyFeature = queue.Batch{
	Cursor: 4, Callbacks: true,
	Stores: []queue.StoreRequest{{
		Job: protocol.Job{MessageID: "job-5", Payload: []byte("x")}, Submitter: "bob", Schedule: &protocol.Schedule{Key: "k", Expires: tomorrow},
	}},
	Checkpoints: []queue.Checkpoint{{JobRef: refOf(1), Data: make([]byte, 5000)}},
	Confirms:    []queue.JobRef{refOf(2), refOf(3)},
	Results:     []queue.JobResult{resultOf(refOf(2), 5000), resultOf(refOf(3), 10)},
	Cancels:     []queue.Cancel{{JobRef: refOf(4), Final: true}, {JobRef: refOf(5)}},
}

func TestAnOlderFormatIsRaisedBeforeTheJournalIsWritten(t *testing.T) {
	for format := uint64(2); format < local.Format; format++ {
		dir := filled(t)
		edit(t, dir, func(tx *bolt.Tx) error { return local.SetFormat(tx, format) })
		open(t, dir)
		edit(t, readFileSet(dir).write(t), func(tx *bolt.Tx) error {
			if got := local.StoredFormat(tx); got != local.Format {
				t.Errorf("format %d became %d, want %d", format, got, local.Format)
			}
			return nil
		})
	}
}

func TestSubmittersInBlocksFollowTheirJobs(t *testing.T) {
	const jobs = 300
	random, dir := rand.New(rand.NewPCG(seeds.New(t), 4)), t.TempDir()
	q := hastyQueue(t, dir, 50)
	_, _, epoch := load(t, q)
	want, stores := make([]string, jobs), queue.Batch{}
	for i := range want {
		store := request(refOf(int64(i+1)).MessageID, []byte("x"))
		store.Submitter = []string{"", "ann", "ann", strings.Repeat("b", 900)}[random.IntN(4)]
		want[i], stores.Stores = store.Submitter, append(stores.Stores, store)
	}
	apply(t, q, epoch, stores)
	must(t, q.Close())
	edit(t, dir, local.MakeFormat2)
	q = hastyQueue(t, dir, 50)
	_, _, epoch = load(t, q)
	for chunk := range slices.Chunk(random.Perm(jobs), 100) {
		var b queue.Batch
		for _, i := range chunk {
			want[i], b.Confirms = "", append(b.Confirms, refOf(int64(i+1)))
		}
		for i := range want {
			if want[i] != "" && random.IntN(4) == 0 { // which moves the submitter into the entry
				b.Attempts = append(b.Attempts, queue.AttemptRecord{JobRef: refOf(int64(i + 1)), Attempts: 1})
			}
		}
		apply(t, q, epoch, b)
		must(t, local.Drain(q))
		for i := range want {
			if got := inspect(t, q, int64(i+1)).Submitter; got != want[i] {
				t.Fatalf("job %d has the submitter %.9q, want %.9q", i+1, got, want[i])
			}
		}
	}
	must(t, q.Close())
	edit(t, dir, local.Check)
}

func TestWhatTheFirstReleaseLeavesBehindIsIgnored(t *testing.T) {
	dir := t.TempDir()
	q, epoch := failedJobs(t, dir)
	apply(t, q, epoch, queue.Batch{Confirms: []queue.JobRef{refOf(3), refOf(4)}})
	must(t, q.Close())
	kept := map[string][][2][]byte{}
	other := t.TempDir()
	q, _ = failedJobs(t, other)
	must(t, q.Close())
	edit(t, other, func(tx *bolt.Tx) error {
		must(t, local.MakeFormat2(tx))
		for _, name := range []string{"details", "history"} {
			must(t, tx.Bucket([]byte(name)).ForEach(func(key, value []byte) error {
				kept[name] = append(kept[name], [2][]byte{bytes.Clone(key), bytes.Clone(value)})
				return nil
			}))
		}
		return nil
	})
	q = open(t, dir)
	_, _, epoch = load(t, q)
	if n, err := q.Compact(t.Context(), epoch, 1); n != 1 || errors.Join(err, q.Close()) != nil {
		t.Fatalf("forgot %d ids, error %v", n, err)
	}
	// That release has run job 2 again, forgotten job 3 and confirmed job 4, and removed no attachment.
	edit(t, dir, func(tx *bolt.Tx) error {
		must(t, local.MakeFormat2(tx))
		for name, records := range kept {
			for _, record := range records {
				must(t, tx.Bucket([]byte(name)).Put(record[0], record[1]))
			}
		}
		must(t, local.SpoilEntry(tx, 2, func(e *ledger.Entry) { e.Attempts++ }))
		if local.Check(tx) == nil {
			t.Error("nothing was left behind")
		}
		return nil
	})

	q = open(t, dir)
	type seen struct {
		Submitter string
		NotBefore time.Time
		Attempts  int
	}
	var got []seen
	for seq := int64(1); seq <= 4; seq++ {
		d := inspect(t, q, seq)
		got = append(got, seen{d.Submitter, d.Schedule.NotBefore, len(d.History)})
	}
	if diff := cmp.Diff([]seen{{"ann", tomorrow, 1}, {Submitter: "ann", Attempts: 1}, {}, {Attempts: 1}}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// everything is the content of a snapshot.
type everything struct {
	Records      []queue.Record
	Metadata     []queue.Metadata
	Results      []queue.StoredResult
	Callbacks    []queue.Callback
	LastCallback int64
}

func (e *everything) read(s queue.Snapshot) error {
	if err := collectInto(&e.Records)(s); err != nil {
		return err
	}
	for m, err := range s.Metadata {
		e.Metadata = append(e.Metadata, m)
		if err != nil {
			return err
		}
	}
	for r, err := range s.Results {
		if e.Results = append(e.Results, r); err != nil {
			return err
		}
	}
	for c, err := range s.Callbacks {
		if e.Callbacks = append(e.Callbacks, c); err != nil {
			return err
		}
	}
	e.LastCallback = s.LastCallback
	return nil
}

func salvageEverything(t *testing.T, dir string) (got everything, report string) {
	options := local.SalvageOptions{Dir: dir, Digest: payloadDigest, Report: func(s string) { report += s + "\n" }}
	must(t, local.Salvage(t.Context(), options, got.read))
	return got, report
}

func TestJobFeaturesSurviveACrashInEveryReader(t *testing.T) {
	for _, drain := range []string{"never", "between", "last"} {
		dir := t.TempDir()
		q, epoch := failedJobs(t, dir)
		if drain == "between" {
			must(t, local.Drain(q))
		}
		apply(t, q, epoch, everyFeature)
		must(t, q.RemoveCallbacks(t.Context(), epoch, []int64{2}))
		if drain == "last" {
			must(t, local.Drain(q))
		}
		var want, exported, reopened everything
		must(t, q.Export(t.Context(), want.read))
		if len(want.Results) != 2 || len(want.Callbacks) != 2 || len(want.Records[0].Checkpoint) != 5000 || want.Records[0].Submitter != "ann" {
			t.Fatalf("the running queue exports %+v", want)
		}
		crashed := readFileSet(dir).write(t)
		salvaged, report := salvageEverything(t, crashed)
		must(t, local.Export(t.Context(), local.Options{Dir: crashed}, exported.read))
		must(t, open(t, crashed).Export(t.Context(), reopened.read))
		for name, got := range map[string]everything{"Salvage": salvaged, "Export": exported, "Open": reopened} {
			if diff := cmp.Diff(want, got, cmp.Comparer(bytes.Equal)); diff != "" || report != "" {
				t.Errorf("%s, drained %s: report %q (-want +got):\n%s", name, drain, report, diff)
			}
		}
	}
}

func TestADamagedAttachmentHarmsNoJob(t *testing.T) {
	dir := t.TempDir()
	q, _ := failedJobs(t, dir)
	must(t, q.Close())
	edit(t, dir, local.MakeFormat2)
	q = open(t, dir)
	_, _, epoch := load(t, q)
	apply(t, q, epoch, everyFeature)
	must(t, q.Close())
	sound := readFileSet(dir)
	for _, bucket := range []string{"details", "history", "checkpoints", "result-bodies", "callbacks"} {
		t.Run(bucket, func(t *testing.T) {
			dir := sound.write(t)
			edit(t, dir, func(tx *bolt.Tx) error { return local.SpoilBucket(tx, bucket) })
			salvaged, report := salvageEverything(t, dir)
			if len(pendingJobs(salvaged.Records)) != 2 || !strings.Contains(report, bucket) {
				t.Errorf("salvaged %+v with the report %q", salvaged.Records, report)
			}

			q := open(t, dir)
			rows, _, epoch := load(t, q)
			jobs, err := q.ReadJobs(t.Context(), []int64{1})
			must(t, err)
			if len(rows) != 2 || string(jobs[0].Payload) != "payload" || (jobs[0].Checkpoint == nil) != (bucket == "checkpoints") {
				t.Errorf("loaded %+v and read %+v", rows, jobs)
			}
			if history := inspect(t, q, 1).History; (history == nil) != (bucket == "history") {
				t.Errorf("the history is %+v", history)
			}
			result, found, err := q.ReadResult(t.Context(), "job-2")
			if err != nil || !found || (result.Omitted == queue.OmittedDamaged) != (bucket == "result-bodies") {
				t.Errorf("the result is found: %v, omitted: %q, error %v", found, result.Omitted, err)
			}
			head := result
			head.Body, head.Omitted = nil, "" // only a read of the body would find its damage
			for maxBytes, want := range map[int64]queue.StoredResult{queue.WithoutBodies: head, 1 << 20: result} {
				got, err := q.ReadResults(t.Context(), []string{"unknown", "job-2"}, maxBytes)
				if diff := cmp.Diff([]queue.StoredResult{{}, want}, got); diff != "" || err != nil {
					t.Errorf("the results within %d bytes: error %v (-want +got):\n%s", maxBytes, err, diff)
				}
			}
			if err := q.Export(t.Context(), new(everything).read); errors.Is(err, queue.ErrConflict) != (bucket == "callbacks") {
				t.Errorf("exporting: %v", err)
			}

			history := []queue.JobAttempt{{JobRef: refOf(1), Number: 2}}
			apply(t, q, epoch, queue.Batch{History: history, Confirms: []queue.JobRef{refOf(1)}})
			must(t, q.Evict(t.Context(), epoch, []queue.JobRef{refOf(2), refOf(3)}, queue.Eviction{Result: true}))
			if _, left, err := q.ListResults(t.Context(), queue.ResultInfo{}, 1); left != (queue.ResultTotals{}) || err != nil {
				t.Errorf("%+v are left, error %v", left, err)
			}
			must(t, q.Close())
			edit(t, dir, local.Check)
		})
	}
}

func TestFullVolumeIsWorkedOffWithJobFeatures(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	t.Parallel()
	random := rand.New(rand.NewPCG(seeds.New(t), 3))
	dir := smallVolume(t, 12)
	v := openVolume(t, filepath.Join(dir, "queue"), random)
	v.storeUntilFull(1)
	defer queuetest.Fill(t, dir)()

	checkpoint := queue.Checkpoint{JobRef: v.ref(1), Data: make([]byte, protocol.MaxCheckpointBytes)}
	if _, err := v.q.Apply(t.Context(), v.epoch, queue.Batch{Checkpoints: []queue.Checkpoint{checkpoint}}); !errors.Is(err, queue.ErrFull) {
		t.Errorf("a checkpoint: error %v, want %v", err, queue.ErrFull)
	}
	failure := queue.Attempt{Number: 1, Output: protocol.Output{Body: make([]byte, protocol.MaxFailureOutputBytes)}}
	var confirmed []queue.JobRef
	counted := 0
	for chunk := range slices.Chunk(random.Perm(int(v.cursor)), 200) {
		b := queue.Batch{Callbacks: true}
		for n, i := range chunk {
			ref := v.ref(int64(i) + 1)
			b.Accepts, b.History = append(b.Accepts, ref), append(b.History, queue.JobAttempt{JobRef: ref, Attempt: failure})
			if n%4 == 0 {
				b.Cancels = append(b.Cancels, queue.Cancel{JobRef: ref, Final: true, Audit: "ann"})
			} else {
				b.Confirms, b.Results = append(b.Confirms, ref), append(b.Results, resultOf(ref, 4000))
			}
		}
		counted += v.apply("ending jobs", b).OmittedResults
		confirmed = append(confirmed, b.Confirms...)
	}
	omitted := 0
	for _, ref := range confirmed {
		result, ok, err := v.q.ReadResult(t.Context(), ref.MessageID)
		if result.Omitted == queue.OmittedQueueFull {
			omitted++
		} else if !ok || len(result.Body) != 4000 {
			t.Fatalf("the result of %v is found: %v, error %v", ref, ok, err)
		}
	}
	if counted != omitted {
		t.Errorf("%d omitted results are counted, want %d", counted, omitted)
	}
	callbacks, pending, err := v.q.ListCallbacks(t.Context(), 0, int(v.cursor))
	if omitted == 0 || pending != v.cursor || len(callbacks) != int(pending) || err != nil {
		t.Fatalf("%d jobs left %d omitted results and %d of %d callbacks, error %v", v.cursor, omitted, len(callbacks), pending, err)
	}

	var numbers []int64
	for _, c := range callbacks {
		numbers = append(numbers, c.Number)
	}
	must(t, v.q.RemoveCallbacks(t.Context(), v.epoch, numbers))
	must(t, v.q.Evict(t.Context(), v.epoch, confirmed, queue.Eviction{Result: true, ForgetAfter: math.MaxInt64}))
	v.workOff(nil)
	v.storeAgain(1)
}

func TestLargeResultsDoNotStayInMemory(t *testing.T) {
	q, epoch := failedJobs(t, t.TempDir())
	apply(t, q, epoch, queue.Batch{Confirms: []queue.JobRef{refOf(1)}, Results: []queue.JobResult{resultOf(refOf(1), protocol.MaxResultBytes)}})
	result, _, err := q.ReadResult(t.Context(), "job-1")
	if held := local.LayeredBytes(q); held > 0 || len(result.Body) != protocol.MaxResultBytes || err != nil {
		t.Errorf("the layers hold %d bytes, and the result has %d; error %v", held, len(result.Body), err)
	}
}

// BenchmarkBacklog stores a million jobs, then loads, scans and confirms them.
func BenchmarkBacklog(b *testing.B) {
	const jobs, size = 1_000_000, 500
	for name, submitter := range map[string]string{"anonymous": "", "submitter": "system:serviceaccount:shop:checkout"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				q := open(b, b.TempDir())
				_, _, epoch := load(b, q)
				measure := func(unit string, per float64, do func()) {
					start := time.Now()
					do()
					must(b, local.Drain(q))
					b.ReportMetric(float64(time.Since(start))/per, unit)
				}
				batches := func(add func(*queue.Batch, queue.JobRef)) {
					for cursor := int64(0); cursor < jobs; cursor += size {
						batch := queue.Batch{Cursor: cursor}
						for i := range int64(size) {
							add(&batch, refOf(cursor+i+1))
						}
						apply(b, q, epoch, batch)
					}
				}
				payload := make([]byte, 256)
				measure("ns/store", jobs, func() {
					batches(func(batch *queue.Batch, ref queue.JobRef) {
						batch.Stores = append(batch.Stores, queue.StoreRequest{Job: protocol.Job{MessageID: ref.MessageID, Payload: payload}, Submitter: submitter})
					})
				})
				measure("ns/load", jobs, func() {
					var err error
					_, epoch, err = q.Load(b.Context(), "owner", func(queue.Row) error { return nil })
					must(b, err)
				})
				measure("ms/scan", 1e6, func() {
					_, _, err := q.ScanJobs(b.Context(), queue.JobScan{Key: "none", After: jobs / 2, Limit: 100})
					must(b, err)
				})
				measure("ns/confirm", jobs, func() {
					batches(func(batch *queue.Batch, ref queue.JobRef) { batch.Confirms = append(batch.Confirms, ref) })
				})
				must(b, q.Close())
			}
		})
	}
}
