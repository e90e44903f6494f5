package local_test

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/testkit"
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

func TestDamagedMetadataIsReported(t *testing.T) {
	dir, want := t.TempDir(), []queue.Metadata{{Key: "a", Damaged: true}, metadataOf("b", "sound")}
	q, epoch := failedJobs(t, dir)
	for _, value := range []string{"old", "new"} { // salvage must not bring back the old one
		must(t, q.WriteMetadata(t.Context(), epoch, []queue.Metadata{metadataOf("a", strings.Repeat(value, 1000)), want[1]}, nil))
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
	listed, err := q.ListMetadata(t.Context(), "", "z", 2)
	if keys, _ := queue.DamagedKeys(err); !slices.Equal(keys, []string{"a"}) {
		t.Errorf("the list has the error %v", err)
	}
	if n := len(salvaged.Metadata); n == 0 || salvaged.Metadata[n-1].Key != "b" || n > 1 && !salvaged.Metadata[0].Damaged {
		t.Errorf("salvaged the metadata %+v", salvaged.Metadata)
	}
	for name, got := range map[string][]queue.Metadata{"Export": exported.Metadata, "List": listed} {
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	values, err := q.ReadMetadata(t.Context(), []string{"a", "b"})
	keys, _ := queue.DamagedKeys(err)
	if diff := cmp.Diff([][]byte{nil, want[1].Value}, values) + cmp.Diff([]string{"a"}, keys); diff != "" {
		t.Errorf("error %v (-want +got):\n%s", err, diff)
	}
}

func TestMetadataWithADamagedPartNumberIsReported(t *testing.T) {
	dir := t.TempDir()
	q, epoch := failedJobs(t, dir)
	must(t, q.WriteMetadata(t.Context(), epoch, []queue.Metadata{metadataOf("a", "value")}, nil))
	must(t, local.Drain(q))
	must(t, q.Close())
	edit(t, dir, func(tx *bolt.Tx) error {
		b := tx.Bucket([]byte("metadata"))
		key, record := b.Cursor().First()
		flipped, record := slices.Clone(key), slices.Clone(record)
		flipped[len(flipped)-1] ^= 4
		must(t, b.Delete(key))
		return b.Put(flipped, record)
	})
	listed, err := open(t, dir).ListMetadata(t.Context(), "", "z", 2)
	if diff := cmp.Diff([]queue.Metadata{{Key: "a", Damaged: true}}, listed); diff != "" || err == nil {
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
