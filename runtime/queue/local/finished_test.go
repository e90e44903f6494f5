package local_test

import (
	"fmt"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
)

const (
	day           = 24 * time.Hour
	tasksPerGroup = 250
	jobsPerTrim   = 1000
)

// BenchmarkFinishedTasks reports what a task with an ordered id costs from its store to its expiry, on an empty
// queue and on one that is a day old. Run it with -benchtime 1x.
func BenchmarkFinishedTasks(b *testing.B) {
	const tasksPerDay, measured = 1_000_000, 200_000
	for _, c := range []struct {
		name     string
		age      int
		window   time.Duration
		logBytes int
	}{
		{"empty", 0, day, 0},
		{"a day old", tasksPerDay + measured, day, 0},
		{"with logs", tasksPerDay + measured, day, 1000},
		{"with a window of an hour", tasksPerDay + measured, time.Hour, 0},
	} {
		b.Run(c.name, func(b *testing.B) {
			defer debug.SetGCPercent(debug.SetGCPercent(400)) // as in a sidecar with a small heap
			f := newTaskLife(b, tasksPerDay, c.window)
			f.log = make([]byte, c.logBytes)
			f.play(c.age)
			before := usedSoFar(b)
			for b.Loop() {
				f.play(measured)
			}
			after, jobs := usedSoFar(b), float64(b.N*measured)
			b.ReportMetric((after.cpu-before.cpu).Seconds()*1e6/jobs, "cpu-µs/job")
			b.ReportMetric(float64(after.allocations-before.allocations)/jobs, "allocs/job")
			b.ReportMetric(float64(after.writtenBytes-before.writtenBytes)/jobs, "written-B/job")
			var file syscall.Stat_t
			f.must(syscall.Stat(filepath.Join(f.dir, local.FileName), &file))
			b.ReportMetric(float64(file.Blocks*512)/float64(min(f.cursor, tasksPerDay)), "disk-B/job")
		})
	}
}

// A count holds on a busy machine, unlike a time.
func TestATaskTakesFewAllocationsFromItsStoreToItsExpiry(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	const tasksPerDay, measured = 100_000, 100_000
	f := newTaskLife(t, tasksPerDay, day)
	f.play(tasksPerDay)
	before := usedSoFar(t)
	f.play(measured)
	if perJob := (usedSoFar(t).allocations - before.allocations) / measured; perJob > 55 {
		t.Errorf("%d allocations for each job, want at most 55", perJob)
	}
}

type processUsage struct {
	cpu          time.Duration
	allocations  uint64
	writtenBytes int64
}

func usedSoFar(b testing.TB) processUsage {
	b.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	return processUsage{time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), heap.Mallocs, usage.Oublock * 512}
}

// taskLife makes the writes of a producer that keeps results. Each commit stores one group of jobs, acknowledges
// the previous one and confirms the one before.
type taskLife struct {
	b                    testing.TB
	tasksPerDay          int64
	window               time.Duration
	dir                  string
	queue                *local.Queue
	epoch                queue.Epoch
	log                  []byte
	cursor               int64
	stored, acknowledged []queue.JobRef
}

// newTaskLife simulates a clock on which a day has so many jobs. From then on, one expires for each new one.
func newTaskLife(b testing.TB, tasksPerDay int64, window time.Duration) *taskLife {
	b.Helper()
	f := &taskLife{b: b, dir: b.TempDir(), tasksPerDay: tasksPerDay, window: window}
	var err error
	f.queue, err = local.Open(b.Context(), local.Options{Dir: f.dir, FlowUID: "uid-1", DeduplicationWindow: window, Clock: f.now})
	f.must(err)
	b.Cleanup(func() { f.must(f.queue.Close()) })
	_, _, f.epoch = load(b, f.queue)
	return f
}

func (f *taskLife) must(err error) {
	if err != nil {
		f.b.Fatal(err)
	}
}

func (f *taskLife) now() time.Time {
	return time.Unix(1_800_000_000, 0).Add(time.Duration(f.cursor) * (day / time.Duration(f.tasksPerDay)))
}

func (f *taskLife) play(jobs int) {
	for end := f.cursor + int64(jobs); f.cursor < end; {
		f.commit()
		if f.cursor%jobsPerTrim == 0 {
			f.trim()
		}
	}
}

// trim removes the jobs that are older than a day.
func (f *taskLife) trim() {
	ctx := f.b.Context()
	oldest, totals, err := f.queue.ListResults(ctx, queue.ResultInfo{}, 1)
	f.must(err)
	if want := min(f.cursor-2*tasksPerGroup, f.tasksPerDay); totals.Results < want-jobsPerTrim || totals.Results > want+2*jobsPerTrim {
		f.b.Fatalf("%d results are kept after %d jobs", totals.Results, f.cursor)
	}
	if f.now().Sub(oldest[0].StoredAt) >= day {
		oldest, _, err = f.queue.ListResults(ctx, queue.ResultInfo{}, jobsPerTrim)
		f.must(err)
	}
	var due []queue.JobRef
	for _, r := range oldest {
		if f.now().Sub(r.StoredAt) >= day {
			due = append(due, r.JobRef)
		}
	}
	f.must(f.queue.Evict(ctx, f.epoch, due, queue.Eviction{Result: true, ForgetAfter: f.window}))
	_, err = f.queue.Compact(ctx, f.epoch, jobsPerTrim)
	f.must(err)
}

func (f *taskLife) commit() {
	const worker = "shop-7d9f8c6b5-x2x4z"
	batch := queue.Batch{Cursor: f.cursor, Accepts: f.stored, Confirms: f.acknowledged}
	payload, headers := make([]byte, 256), map[string]string{"content-type": "application/json", "ce-type": "send"}
	result := protocol.Output{ContentType: "application/json", Body: []byte(`{"sent":true}`)}
	schedule := &protocol.Schedule{Key: "send"}
	refs := make([]queue.JobRef, tasksPerGroup)
	for i := range refs {
		refs[i].StoreSeq = f.cursor + int64(i) + 1
		refs[i].MessageID = fmt.Sprintf("%032x", refs[i].StoreSeq)
		store := request(refs[i].MessageID, payload)
		store.Job.Headers = headers
		store.Schedule = schedule
		batch.Stores = append(batch.Stores, store)
	}
	now := f.now()
	for _, ref := range batch.Confirms {
		attempt := queue.JobAttempt{JobRef: ref, Number: 1, StartedAt: now, Worker: worker, Outcome: protocol.Confirmed}
		attempt.Log.Data = f.log
		batch.History = append(batch.History, attempt)
		batch.Results = append(batch.Results, queue.JobResult{JobRef: ref, Output: result})
	}
	_, err := f.queue.Apply(f.b.Context(), f.epoch, batch)
	f.must(err)
	f.cursor += tasksPerGroup
	f.stored, f.acknowledged = refs, f.stored
}
