package local_test

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/internal/summaries"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
)

const (
	// A day of the simulated clock has dayOfTasks jobs, so from then on one expires for each new one.
	dayOfTasks    = 1_000_000
	tasksPerGroup = 250
)

// BenchmarkFinishedTasks reports what a task with an ordered id costs from its store to its expiry, on an empty
// queue and on one that is a day old. Run it with -benchtime 1x.
func BenchmarkFinishedTasks(b *testing.B) {
	const measured = 200_000
	for _, age := range []int{0, dayOfTasks + measured} {
		b.Run(fmt.Sprint("after ", age), func(b *testing.B) {
			defer debug.SetGCPercent(debug.SetGCPercent(400)) // as in a sidecar with a small heap
			f := newTaskLife(b)
			f.play(age)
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
			b.ReportMetric(float64(file.Blocks*512)/float64(min(f.cursor, dayOfTasks)), "disk-B/job")
		})
	}
}

type processUsage struct {
	cpu          time.Duration
	allocations  uint64
	writtenBytes int64
}

func usedSoFar(b *testing.B) processUsage {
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
	b                    *testing.B
	dir                  string
	queue                *local.Queue
	epoch                queue.Epoch
	summaries            *summaries.Keeper
	cursor               int64
	stored, acknowledged []queue.JobRef
}

func newTaskLife(b *testing.B) *taskLife {
	b.Helper()
	f := &taskLife{b: b, dir: b.TempDir()}
	var err error
	f.queue, err = local.Open(b.Context(), local.Options{Dir: f.dir, FlowUID: "uid-1", DeduplicationWindow: 24 * time.Hour, Clock: f.now})
	f.must(err)
	b.Cleanup(func() { f.must(f.queue.Close()) })
	_, _, f.epoch = load(b, f.queue)
	f.summaries = summaries.NewKeeper(f.queue)
	return f
}

func (f *taskLife) must(err error) {
	if err != nil {
		f.b.Fatal(err)
	}
}

func (f *taskLife) now() time.Time {
	return time.Unix(1_800_000_000, 0).Add(time.Duration(f.cursor) * (24 * time.Hour / dayOfTasks))
}

func (f *taskLife) play(jobs int) {
	const perTrim, perSweep = 1000, 10_000
	ctx := f.b.Context()
	for end := f.cursor + int64(jobs); f.cursor < end; {
		f.commit()
		if f.cursor%perTrim == 0 {
			_, err := f.queue.Compact(ctx, f.epoch, perTrim)
			f.must(err)
			_, totals, err := f.queue.TrimResults(ctx, f.epoch, queue.ResultBounds{MaxAge: 24 * time.Hour, MaxBytes: 1 << 30}, perTrim)
			f.must(err)
			if want := min(f.cursor-2*tasksPerGroup, dayOfTasks); totals.Results < want-perTrim || totals.Results > want+perTrim {
				f.b.Fatalf("%d results are kept after %d jobs", totals.Results, f.cursor)
			}
		}
		if f.cursor%perSweep == 0 {
			f.must(f.summaries.Sweep(ctx, f.epoch))
		}
	}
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
		batch.History = append(batch.History, queue.JobAttempt{JobRef: ref, Number: 1, StartedAt: now, Worker: worker, Outcome: protocol.Confirmed})
		batch.Results = append(batch.Results, queue.JobResult{JobRef: ref, Output: result})
		at := summaries.TimeOf(now)
		f.summaries.Add(summaries.Summary{Seq: ref.StoreSeq, ID: ref.MessageID, Type: "send", Worker: worker, StartedAt: at, EndedAt: at}, true)
	}
	f.must(f.summaries.Write(f.b.Context(), f.epoch, batch.Confirms, func(ctx context.Context) error {
		_, err := f.queue.Apply(ctx, f.epoch, batch)
		return err
	}))
	f.cursor += tasksPerGroup
	f.stored, f.acknowledged = refs, f.stored
}
