package delivery

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// BenchmarkScheduling drains a whole backlog of jobs with options. It reports the heap that a waiting
// job takes, and the time for a job from the load to its durable confirm.
func BenchmarkScheduling(b *testing.B) {
	rng, start := rand.New(rand.NewPCG(1, 0)), time.Unix(0, 0)
	for _, kind := range []struct {
		name     string
		schedule func(i int) protocol.Schedule
	}{
		{"plain", func(int) protocol.Schedule { return protocol.Schedule{} }},
		{"priorities-10000-keys", func(i int) protocol.Schedule {
			return protocol.Schedule{Key: fmt.Sprint(i % 10_000), Priority: protocol.Priority(i % 3)}
		}},
		{"distinct-keys", func(i int) protocol.Schedule { return protocol.Schedule{Key: fmt.Sprint(i)} }},
		{"due-at-random", func(int) protocol.Schedule {
			return protocol.Schedule{NotBefore: start.Add(time.Hour - time.Duration(rng.Int64N(int64(time.Minute))))}
		}},
		{"due-at-once", func(int) protocol.Schedule { return protocol.Schedule{NotBefore: start.Add(time.Hour)} }},
	} {
		for _, jobs := range []int{100_000, 1_000_000} {
			b.Run(fmt.Sprint(kind.name, "/jobs=", jobs), func(b *testing.B) {
				for range b.N {
					drainScheduled(b, jobs, kind.schedule)
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*jobs), "ns/job")
			})
		}
	}
}

func drainScheduled(b *testing.B, jobs int, schedule func(i int) protocol.Schedule) {
	b.Helper()
	heap := func() float64 {
		b.StopTimer()
		defer b.StartTimer()
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	before := heap()
	c := &benchController{ctl: NewController(DefaultControllerConfig(), &testRandom{})}
	c.step(Start{})
	loaded := c.todo[0].(Loaded)
	loaded.Packed, loaded.State.Cursor, loaded.Epoch, c.todo = c.ctl.NewPackedRows(), int64(jobs), 1, nil
	for i := range jobs {
		ref := queue.JobRef{MessageID: fmt.Sprintf("job-%08d", i), StoreSeq: int64(i + 1)}
		loaded.Packed.Add(queue.Row{JobRef: ref, PayloadBytes: len(benchPayload), Schedule: schedule(i)})
	}
	c.step(loaded)
	b.ReportMetric((heap()-before)/float64(jobs), "heap-B/job")
	c.now = time.Hour
	c.bind(b226Window)
	c.run(jobs)
}
