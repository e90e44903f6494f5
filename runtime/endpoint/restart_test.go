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

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/queue/memory"
)

var restartJobs = flag.Int("restart-jobs", 100_000, "how many jobs wait in BenchmarkRestart")

// BenchmarkRestart opens a Local queue of waiting jobs with 32-byte payloads and starts a producer
// on it. peak-MiB is the most memory that the Go runtime held until the producer ran. It excludes
// the queue's mapped file, whose pages the kernel can reclaim.
func BenchmarkRestart(b *testing.B) {
	options := local.Options{Dir: b.TempDir(), FlowUID: "restart"}
	withLocalQueue(b, options, func(q queue.FeatureQueue) { storeJobs(b, q, *restartJobs) })
	var peak uint64
	for b.Loop() {
		peak = max(peak, peakMemory(func() {
			withLocalQueue(b, options, func(q queue.FeatureQueue) { runUntilLoaded(b, q, *restartJobs) })
		}))
	}
	b.ReportMetric(float64(peak)/(1<<20), "peak-MiB")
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
	runUntilLoaded(t, longQueue{FeatureQueue: back, thousands: jobs / 1000}, jobs)
	if perJob := (allocatedBytes() - before) / jobs; perJob > 150 {
		t.Errorf("the load allocated %d bytes for each job, want at most 150", perJob)
	}
}

func withLocalQueue(b *testing.B, options local.Options, use func(queue.FeatureQueue)) {
	b.Helper()
	q, err := local.Open(b.Context(), options)
	if err != nil {
		b.Fatal(err)
	}
	use(q)
	if err := q.Close(); err != nil {
		b.Fatal(err)
	}
}

func storeJobs(b *testing.B, q queue.FeatureQueue, jobs int) {
	b.Helper()
	_, epoch, err := q.Load(b.Context(), "fill", func(queue.Row) error { return nil })
	if err != nil {
		b.Fatal(err)
	}
	payload := make([]byte, 32)
	for stored := 0; stored < jobs; {
		batch := queue.Batch{Cursor: int64(stored)}
		for ; stored < jobs && len(batch.Stores) < 1024; stored++ {
			job := protocol.Job{MessageID: fmt.Sprintf("job-%032d", stored), Payload: payload}
			batch.Stores = append(batch.Stores, queue.StoreRequest{Job: job})
		}
		if _, err := q.Apply(b.Context(), epoch, batch); err != nil {
			b.Fatal(err)
		}
	}
}

// runUntilLoaded runs a producer until it has loaded the jobs.
func runUntilLoaded(tb testing.TB, q queue.FeatureQueue, jobs int) {
	tb.Helper()
	loaded := make(chan struct{})
	producer := endpoint.NewProducer(endpoint.ProducerOptions{
		Config: delivery.DefaultControllerConfig(), Queue: q, Owner: "test", Log: logr.Discard(),
		OnWaiting: sync.OnceFunc(func() { close(loaded) }),
	})
	ctx, stop := context.WithTimeout(tb.Context(), 5*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = producer.Run(ctx) })
	select {
	case <-loaded:
	case <-ctx.Done():
	}
	if stats, err := producer.Stats(ctx); err != nil || stats.BacklogJobs != jobs {
		tb.Fatalf("%d jobs wait (%v), want %d", stats.BacklogJobs, err, jobs)
	}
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
