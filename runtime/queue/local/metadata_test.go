package local_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/internal/summaries"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
)

func metadataOf(key, value string) queue.Metadata {
	return queue.Metadata{Key: key, Value: []byte(value)}
}

func TestMetadataSurvivesACrashInEveryReader(t *testing.T) {
	want := []queue.Metadata{metadataOf("a", strings.Repeat("x", 5000)), metadataOf("a\x00", "2"), metadataOf("b", "new")}
	writes := [][]queue.Metadata{
		{want[0], metadataOf("b", strings.Repeat("old", 2000)), metadataOf("c", "removed")},
		{want[1], want[2], metadataOf("c", "")},
	}
	for drainAfter := range len(writes) + 1 {
		dir := t.TempDir()
		q, epoch := failedJobs(t, dir)
		for i, changes := range writes {
			must(t, q.WriteMetadata(t.Context(), epoch, changes, nil))
			if i == drainAfter {
				must(t, local.Drain(q))
			}
		}
		var exported, reopened everything
		crashed := readFileSet(dir).write(t)
		salvaged, report := salvageEverything(t, crashed)
		must(t, local.Export(t.Context(), local.Options{Dir: crashed}, exported.read))
		q = open(t, crashed)
		must(t, q.Export(t.Context(), reopened.read))
		for name, got := range map[string]everything{"Salvage": salvaged, "Export": exported, "Open": reopened} {
			if diff := cmp.Diff(want, got.Metadata); diff != "" || report != "" || len(got.Records) != 4 {
				t.Errorf("%s, drained after write %d: %d jobs, report %q (-want +got):\n%s", name, drainAfter, len(got.Records), report, diff)
			}
		}
	}
}

func TestACallbackWithMetadataSurvivesACrash(t *testing.T) {
	dir := t.TempDir()
	q, epoch := failedJobs(t, dir)
	callback := queue.Callback{JobRef: refOf(1), Status: queue.StatusBatchCompleted, At: tomorrow}
	must(t, q.WriteMetadata(t.Context(), epoch, []queue.Metadata{metadataOf("a", "1")}, []queue.Callback{callback}))
	q = open(t, readFileSet(dir).write(t))
	var got everything
	must(t, q.Export(t.Context(), got.read))
	if len(got.Callbacks) != 1 || len(got.Metadata) != 1 {
		t.Errorf("after a crash: callbacks %v, metadata %v", got.Callbacks, got.Metadata)
	}
}

// withSummaries offers a summary for each of the first jobs of a spaceFlow.
func withSummaries(ctx context.Context, jobs int64) (_ context.Context, refs []queue.JobRef) {
	var offered []summaries.Summary
	for i := range jobs {
		refs = append(refs, randomRef(i+1))
		offered = append(offered, summaries.Summary{Seq: i + 1, ID: refs[i].MessageID, Type: strings.Repeat("t", 256)})
	}
	ctx, _ = summaries.With(ctx, offered)
	return ctx, refs
}

func TestSummariesOfEndedJobsSurviveACrash(t *testing.T) {
	testkit.Long(t)
	dir := t.TempDir()
	f := newSpaceFlow(t, local.Options{Dir: dir})
	must(t, f.store(3, 100))
	ctx, refs := withSummaries(t.Context(), 3)
	_, err := f.q.Apply(ctx, f.epoch, queue.Batch{Confirms: refs[:1], DeadLetters: []queue.DeadLetterRequest{{JobRef: refs[1]}, {JobRef: refs[2]}}})
	must(t, err)
	must(t, f.q.Drop(ctx, f.epoch, refs[1], "test"))
	q := open(t, readFileSet(dir).write(t))
	if stored, err := q.ListMetadata(t.Context(), "", "z", 10); len(stored) != 2 {
		t.Errorf("%d summaries, want 2; error %v", len(stored), err)
	}
}

func TestSummariesLargerThanTheJournalAreDroppedOnAFullDisk(t *testing.T) {
	const jobs = 1200
	f := newSpaceFlow(t, local.Hasty(local.Options{Dir: t.TempDir()}, 10_000))
	must(t, f.store(jobs, 10))
	must(t, local.Drain(f.q))
	local.SetTreeGate(f.q, func() error { return syscall.ENOSPC })
	ctx, refs := withSummaries(t.Context(), jobs)
	_, err := f.q.Apply(ctx, f.epoch, queue.Batch{Confirms: refs})
	local.SetTreeGate(f.q, nil)
	must(t, err)
	if state, _, err := f.q.Lookup(t.Context(), refs[0].MessageID); state.Status != queue.StatusConfirmed {
		t.Errorf("the job is %q, want it confirmed; error %v", state.Status, err)
	}
	if stored, err := f.q.ListMetadata(t.Context(), "", "z", 10); len(stored) != 0 || err != nil {
		t.Errorf("%d summaries, want none; error %v", len(stored), err)
	}
}

func TestAFullVolumeDropsSummariesAndEndsJobs(t *testing.T) {
	t.Parallel()
	const jobs = 2000
	dir := smallVolume(t, 20)
	f := newSpaceFlow(t, local.Hasty(local.Options{Dir: filepath.Join(dir, "queue")}, 10_000))
	must(t, f.store(jobs, 100))
	defer queuetest.Fill(t, dir)()
	var err error
	for err == nil {
		err = f.store(50, 1000)
	}
	ctx, refs := withSummaries(t.Context(), jobs)
	_, err = f.q.Apply(ctx, f.epoch, queue.Batch{Confirms: refs})
	must(t, err)
	if stored, err := f.q.ListMetadata(t.Context(), "", "z", jobs); len(stored) == jobs || err != nil {
		t.Errorf("%d summaries are stored, want fewer; error %v", len(stored), err)
	}
}

func TestDamagedMetadataIsAbsent(t *testing.T) {
	dir, want := t.TempDir(), []queue.Metadata{metadataOf("b", "sound")}
	q, epoch := failedJobs(t, dir)
	for _, value := range []string{"old", "new"} { // salvage must not bring back the old one
		must(t, q.WriteMetadata(t.Context(), epoch, []queue.Metadata{metadataOf("a", strings.Repeat(value, 1000)), want[0]}, nil))
		must(t, local.Drain(q))
	}
	must(t, q.Close())
	edit(t, dir, func(tx *bolt.Tx) error { return local.SpoilBucket(tx, "metadata") })

	salvaged, report := salvageEverything(t, dir)
	if len(pendingJobs(salvaged.Records)) != 4 || !strings.Contains(report, "metadata") {
		t.Errorf("salvaged %+v with the report %q", salvaged.Records, report)
	}
	q = open(t, dir)
	var exported everything
	must(t, q.Export(t.Context(), exported.read))
	listed, err := q.ListMetadata(t.Context(), "", "z", 1)
	must(t, err)
	for name, got := range map[string][]queue.Metadata{"Salvage": salvaged.Metadata, "Export": exported.Metadata, "List": listed} {
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	values, err := q.ReadMetadata(t.Context(), []string{"a", "b"})
	if diff := cmp.Diff([][]byte{nil, want[0].Value}, values); diff != "" || err != nil {
		t.Errorf("error %v (-want +got):\n%s", err, diff)
	}
}

func TestMetadataLeavesTheReserveOfAFullVolume(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const jobs, perRemoval = 2000, 5000
	long := strings.Repeat("j", 100)
	for name, test := range map[string]struct {
		prefix   string
		perWrite int
	}{
		"all fit the journal":         {"j/", 5000},
		"none fits the journal":       {long, 5000},
		"removals exceed the reserve": {long, 200},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := smallVolume(t, 20)
			f := newSpaceFlow(t, local.Hasty(local.Options{Dir: filepath.Join(dir, "queue")}, 10_000))
			must(t, f.store(jobs, 100))
			write := func(first, n int, value string) error {
				changes := make([]queue.Metadata, n)
				for i := range changes {
					changes[i] = metadataOf(test.prefix+randomRef(int64(first+i)).MessageID, value)
				}
				return f.q.WriteMetadata(t.Context(), f.epoch, changes, nil)
			}
			var err error
			keys := 0
			for ; err == nil; keys += test.perWrite {
				err = write(keys, test.perWrite, "v")
			}
			if !errors.Is(err, queue.ErrFull) || keys < 3*perRemoval {
				t.Fatalf("after %d keys: %v", keys, err)
			}
			defer queuetest.Fill(t, dir)()

			f.confirm(every(jobs, 3))
			for first := 0; first < keys; first += perRemoval {
				must(t, write(first, perRemoval, ""))
			}
			if left, err := f.q.ListMetadata(t.Context(), "", "z", 1); len(left) > 0 || err != nil {
				t.Errorf("%v is left, error %v", left, err)
			}
			must(t, write(0, test.perWrite, "v"))
		})
	}
}
