package endpoint_test

import (
	"context"
	"flag"
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/waits"
)

var restartJobs = flag.Int("restart-jobs", 100_000, "how many jobs wait in BenchmarkRestart")

// BenchmarkRestart opens a queue of waiting jobs with 32-byte payloads and starts a producer on it. The
// jobs are plain, or all but one belong to a limited task. It reports the seconds until the load has
// ended, until a job without limits could start, and until no job waits for the recovery.
// peak-MiB is the most memory that the Go runtime held meanwhile. It excludes a Local queue's mapped file,
// whose pages the kernel can reclaim.
func BenchmarkRestart(b *testing.B) {
	for _, kind := range []string{"Local", "PostgreSQL"} {
		for _, backlog := range []struct {
			name string
			task protocol.Task
		}{
			{name: "plain"},
			{name: "limited", task: protocol.Task{Name: "book", Concurrency: 1}},
			{name: "per", task: protocol.Task{Name: "book", Concurrency: 1, Per: "account"}},
		} {
			b.Run(kind+"/"+backlog.name, func(b *testing.B) { benchmarkRestart(b, queueOpener(b, kind), backlog.task) })
		}
	}
}

func benchmarkRestart(b *testing.B, open opener, task protocol.Task) {
	b.Helper()
	withQueue(b, open, func(q queue.FeatureQueue) { storeJobs(b, q, *restartJobs, task) })
	var peak uint64
	seconds := map[string]float64{}
	for b.Loop() {
		peak = max(peak, peakMemory(func() {
			began := time.Now()
			withQueue(b, open, func(q queue.FeatureQueue) {
				stats := runUntilLoaded(b, q, *restartJobs, func(stage string) { seconds[stage] += time.Since(began).Seconds() })
				if task.Limited() && len(stats.LimitedTasks) == 0 {
					b.Error("the producer has not read the stored table of tasks")
				}
			})
		}))
	}
	b.ReportMetric(float64(peak)/(1<<20), "peak-MiB")
	for stage, sum := range seconds {
		b.ReportMetric(sum/float64(b.N), stage+"-s")
	}
}

// The bound leaves room for the ids that the queue makes, which take more under the race detector.
// Collecting the rows in a slice takes over 400 bytes for each.
func TestALoadDoesNotCollectItsRows(t *testing.T) {
	const jobs = 500_000
	back, err := memory.New(memory.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer back.Close()
	before := allocatedBytes()
	runUntilLoaded(t, longQueue{FeatureQueue: back, thousands: jobs / 1000}, jobs, func(string) {})
	if perJob := (allocatedBytes() - before) / jobs; perJob > 150 {
		t.Errorf("the load allocated %d bytes for each job, want at most 150", perJob)
	}
}

// opener opens the same queue each time.
type opener func() (queue.FeatureQueue, error)

func queueOpener(b *testing.B, kind string) opener {
	b.Helper()
	if kind == "Local" {
		options := local.Options{Dir: b.TempDir(), FlowUID: "restart"}
		return func() (queue.FeatureQueue, error) { return local.Open(b.Context(), options) }
	}
	server := postgrestest.Start(b)
	options := postgres.Options{ConnString: server.URL(server.Database(b)), FlowUID: "restart"}
	return func() (queue.FeatureQueue, error) { return postgres.New(b.Context(), options) }
}

func withQueue(b *testing.B, open opener, use func(queue.FeatureQueue)) {
	b.Helper()
	q, err := open()
	if err != nil {
		b.Fatal(err)
	}
	use(q)
	if err := q.Close(); err != nil {
		b.Fatal(err)
	}
}

// storeJobs gives all jobs but the last to task, if that is limited. Each has an account of its own.
func storeJobs(b *testing.B, q queue.FeatureQueue, jobs int, task protocol.Task) {
	b.Helper()
	_, epoch, err := q.Load(b.Context(), "fill", func(queue.Row) error { return nil })
	if err != nil {
		b.Fatal(err)
	}
	if task.Limited() {
		table := &protocol.TaskTable{Tasks: []protocol.Task{task}, Others: true}
		if err := q.WriteMetadata(b.Context(), epoch, []queue.Metadata{{Key: "tasks", Value: table.JSON()}}, nil); err != nil {
			b.Fatal(err)
		}
	}
	for stored := 0; stored < jobs; {
		batch := queue.Batch{Cursor: int64(stored)}
		for ; stored < jobs && len(batch.Stores) < 1024; stored++ {
			job := protocol.Job{MessageID: fmt.Sprintf("job-%032d", stored), Payload: fmt.Appendf(nil, `{"account":"%018d"}`, stored)}
			if task.Limited() && stored < jobs-1 {
				job.Headers = map[string]string{cloudevents.TypeHeader: task.Name}
			}
			batch.Stores = append(batch.Stores, queue.StoreRequest{Job: job})
		}
		if _, err := q.Apply(b.Context(), epoch, batch); err != nil {
			b.Fatal(err)
		}
	}
}

// runUntilLoaded runs a producer until no job waits for its recovery, and calls reached at each stage.
func runUntilLoaded(tb testing.TB, q queue.FeatureQueue, jobs int, reached func(stage string)) endpoint.ProducerStats {
	tb.Helper()
	producer := endpoint.NewProducer(endpoint.ProducerOptions{
		Config: delivery.DefaultControllerConfig(), Queue: q, Owner: "test", Log: logr.Discard(),
	})
	ctx, stop := context.WithTimeout(tb.Context(), 10*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = producer.Run(ctx) })
	var stats endpoint.ProducerStats
	await := func(stage string, done func() bool) {
		for tick := time.Tick(10 * time.Millisecond); !done(); <-tick {
			var err error
			if stats, err = producer.Stats(ctx); err != nil {
				tb.Fatalf("before the stage %s: %v", stage, err)
			}
		}
		reached(stage)
	}
	await("loaded", func() bool { return stats.Phase == delivery.PhaseRunning })
	await("unlimited", func() bool { return stats.Waits[waits.Slot] > 0 })
	await("recovered", func() bool { return stats.Waits[waits.Recovery] == 0 })
	if stats.BacklogJobs != jobs {
		tb.Fatalf("%d jobs wait, want %d", stats.BacklogJobs, jobs)
	}
	return stats
}

// peakMemory samples the memory of the Go runtime while f runs.
func peakMemory(f func()) uint64 {
	var peak uint64
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	debug.FreeOSMemory()
	done := make(chan struct{})
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for tick := time.Tick(time.Millisecond); ; {
			metrics.Read(samples)
			peak = max(peak, samples[0].Value.Uint64()-samples[1].Value.Uint64())
			select {
			case <-tick:
			case <-done:
				return
			}
		}
	})
	f()
	close(done)
	sampling.Wait()
	return peak
}

func allocatedBytes() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
