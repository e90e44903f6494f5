package local_test

import (
	"bytes"
	"context"
	"errors"
	"math"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/migrationtest"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
	progress "github.com/workpulling/workpulling/runtime/store"
)

func openHasty(t *testing.T, dir string) *local.Queue {
	t.Helper()
	q, err := local.Open(t.Context(), local.Hasty(local.Options{Dir: dir, FlowUID: "uid-1"}, 1000))
	must(t, err)
	t.Cleanup(func() { _ = q.Close() })
	return q
}

// writeFormat5 leaves the files of release 0.7 in dir.
func writeFormat5(t *testing.T, dir string, contents migrationtest.Contents) {
	t.Helper()
	q := openHasty(t, dir)
	load(t, q)
	must(t, q.Import(t.Context(), contents.Snapshot(), nil))
	must(t, q.Close())
	edit(t, dir, local.MakeFormat5)
}

func exports(t *testing.T, q *local.Queue, want migrationtest.Contents) {
	t.Helper()
	var got migrationtest.Contents
	must(t, q.Export(t.Context(), got.Read))
	if diff := cmp.Diff(want, got, cmp.Comparer(bytes.Equal)); diff != "" {
		t.Fatalf("the export (-want +got):\n%.3000s", diff)
	}
}

// worksOff loads a queue, and ends and expires all its jobs.
func worksOff(t *testing.T, q *local.Queue, dir string, want migrationtest.Contents) {
	t.Helper()
	rows, _, epoch := load(t, q)
	exports(t, q, want)
	for chunk := range slices.Chunk(rows, 200) {
		var batch queue.Batch
		for _, row := range chunk {
			if row.Type != migrationtest.Type {
				t.Fatalf("job %d has the type %q", row.StoreSeq, row.Type)
			}
			batch.Confirms = append(batch.Confirms, row.JobRef)
		}
		apply(t, q, epoch, batch)
	}
	results, _, err := q.ListResults(t.Context(), queue.ResultInfo{}, math.MaxInt)
	must(t, err)
	for chunk := range slices.Chunk(results, 200) {
		var refs []queue.JobRef
		for _, r := range chunk {
			refs = append(refs, r.JobRef)
		}
		must(t, q.Evict(t.Context(), epoch, refs, queue.Eviction{Result: true}))
	}
	for removed := 1; removed > 0; {
		removed, err = q.Compact(t.Context(), epoch, 200)
		must(t, err)
	}
	var left migrationtest.Contents
	must(t, q.Export(t.Context(), left.Read))
	if unfinished := func(r queue.Record) bool { return !r.Settled() }; len(left.Results) > 0 || len(slices.DeleteFunc(left.Records, unfinished)) > 0 {
		t.Errorf("finished jobs are left, with %d results", len(left.Results))
	}
	must(t, q.Close())
	edit(t, dir, local.Check)
}

func TestAMigrationSurvivesACrashBeforeEachCommit(t *testing.T) {
	t.Parallel()
	before, after := migrationtest.Jobs(1600)
	dir := t.TempDir()
	writeFormat5(t, dir, before)
	var unchanged migrationtest.Contents
	must(t, local.Export(t.Context(), local.Options{Dir: dir}, unchanged.Read))
	if diff := cmp.Diff(before, unchanged, cmp.Comparer(bytes.Equal)); diff != "" {
		t.Fatalf("the export before the migration (-want +got):\n%.3000s", diff)
	}

	// Each memtable is flushed before the next commit, so that no file changes while it is copied.
	q := openHasty(t, dir)
	var crashes []fileSet
	local.SetTreeGate(q, func() error {
		crashes = append(crashes, readFileSet(dir))
		return nil
	})
	var reports []string
	ctx := progress.WithProgress(t.Context(), func(text string) {
		reports = append(reports, text)
		must(t, local.Drain(q))
	})
	_, _, err := q.Load(ctx, "owner", func(queue.Row) error { return nil })
	must(t, err)
	local.SetTreeGate(q, nil)
	if !slices.Contains(reports, "800 results migrated to format 7") || len(crashes) < 6 {
		t.Fatalf("%d commits with the progress %q", len(crashes), reports)
	}
	worksOff(t, q, dir, after)

	for _, files := range crashes {
		dir := files.write(t)
		var exported, salvaged migrationtest.Contents
		must(t, local.Export(t.Context(), local.Options{Dir: dir}, exported.Read))
		must(t, local.Salvage(t.Context(), local.SalvageOptions{Dir: dir, Report: func(text string) { t.Error(text) }}, salvaged.Read))
		for _, halfway := range []migrationtest.Contents{exported, salvaged} {
			restored := openHasty(t, t.TempDir())
			must(t, restored.Import(t.Context(), halfway.Snapshot(), nil))
			load(t, restored)
			exports(t, restored, after)
			must(t, restored.Close())
		}
		worksOff(t, openHasty(t, dir), dir, after)
	}
}

func TestAMigrationEndsWithItsContextAndContinues(t *testing.T) {
	t.Parallel()
	before, after := migrationtest.Jobs(80)
	dir := t.TempDir()
	writeFormat5(t, dir, before)
	q := openHasty(t, dir)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, _, err := q.Load(progress.WithProgress(ctx, func(string) { cancel() }), "owner", func(queue.Row) error { return nil })
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("error %v", err)
	}
	worksOff(t, q, dir, after)
}

func TestAFullVolumeIsMigratedAndWorkedOff(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	t.Parallel()
	before, after := migrationtest.Jobs(24_000)
	volume := smallVolume(t, 96)
	dir := filepath.Join(volume, "queue")
	writeFormat5(t, dir, before)
	q := openHasty(t, dir)
	must(t, local.Drain(q))
	local.LeaveRoom(q, 1<<20)
	release := queuetest.Fill(t, volume)
	defer release()
	worksOff(t, q, dir, after)
}

func TestTypesThatFindNoRoomAreAddedByALaterLoad(t *testing.T) {
	t.Parallel()
	before, after := migrationtest.Jobs(400)
	volume := smallVolume(t, 24)
	dir := filepath.Join(volume, "queue")
	writeFormat5(t, dir, before)
	q := openHasty(t, dir)
	must(t, local.Drain(q))
	local.LeaveRoom(q, 350<<10)
	release := queuetest.Fill(t, volume)
	load(t, q)
	var tight migrationtest.Contents
	must(t, q.Export(t.Context(), tight.Read))
	if !slices.ContainsFunc(tight.Callbacks, func(c queue.Callback) bool { return c.Type == "" }) {
		t.Fatal("every type has found room: this test tests nothing")
	}
	must(t, q.Close())
	release()
	worksOff(t, openHasty(t, dir), dir, after)
}

// BenchmarkMigration reports how long a million finished tasks keep a flow from loading. Run it with -benchtime 1x.
func BenchmarkMigration(b *testing.B) {
	dir := b.TempDir()
	q := open(b, dir)
	load(b, q)
	before, _ := migrationtest.FinishedTasks(1_000_000)
	must(b, q.Import(b.Context(), before.Snapshot(), nil))
	must(b, q.Close())
	edit(b, dir, local.MakeFormat5)
	runtime.GC()
	used := usedSoFar(b)
	for b.Loop() {
		load(b, open(b, dir))
	}
	b.ReportMetric(float64(usedSoFar(b).writtenBytes-used.writtenBytes)/1e6, "written-MB")
}
