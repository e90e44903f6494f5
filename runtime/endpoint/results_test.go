package endpoint

import (
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/store"
)

func TestEvictionsAreReportedForAWhile(t *testing.T) {
	const day = 24 * time.Hour
	roomForOne := func(age time.Duration) queue.ResultBounds {
		return queue.ResultBounds{MaxAge: age, MaxBytes: queue.ResultOverhead}
	}
	for name, c := range map[string]struct {
		bounds, later queue.ResultBounds
		waited        time.Duration
		first, then   int64
	}{
		"lately":               {roomForOne(day), roomForOne(day), evictionMemory - time.Second, 2, 2},
		"long ago":             {roomForOne(day), roomForOne(day), evictionMemory, 2, 0},
		"beyond the retention": {roomForOne(time.Minute), roomForOne(time.Minute), time.Minute, 2, 0},
		"with a raised limit":  {roomForOne(day), queue.ResultBounds{MaxAge: day, MaxBytes: 1 << 20}, 0, 2, 0},
		"expired anyway":       {roomForOne(time.Nanosecond), roomForOne(time.Nanosecond), 0, 0, 0},
		"results turned off":   {},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			q, err := memory.New(memory.Options{DeduplicationWindow: time.Hour})
			must(err)
			_, epoch, err := q.Load(t.Context(), "test", func(queue.Row) error { return nil })
			must(err)
			var stores, confirms queue.Batch
			for i, id := range []string{"a", "b", "c"} {
				ref := queue.JobRef{MessageID: id, StoreSeq: int64(i + 1)}
				stores.Stores = append(stores.Stores, queue.StoreRequest{Job: protocol.Job{MessageID: id, Payload: []byte("x")}})
				confirms.Confirms, confirms.Results = append(confirms.Confirms, ref), append(confirms.Results, queue.JobResult{JobRef: ref})
			}
			for _, write := range []queue.Batch{stores, confirms} {
				_, err = q.Apply(t.Context(), epoch, write)
				must(err)
			}
			clock := clocktesting.NewFakeClock(time.Now())
			k := resultKeeper{queue: &flowQueue{Adapter: store.From(q)}, clock: clock, bounds: c.bounds}
			k.queue.tasks = newTaskRecorder(k.maintenance)
			k.queue.window = &windowKeeper{maintenance: k.maintenance}
			k.queue.epoch.Store(uint64(epoch))
			k.queue.batches = batches.New(batches.Options{Queue: k.queue, Epoch: k.queue.currentEpoch, SweepEvery: day, Clock: clock})
			go k.queue.batches.Run(t.Context())
			must(k.trimAll(t.Context()))
			first := k.recentlyEvicted()
			clock.Step(c.waited)
			k.setBounds(c.later)
			if then := k.recentlyEvicted(); first != c.first || then != c.then {
				t.Errorf("%d evictions and then %d, want %d and %d", first, then, c.first, c.then)
			}
			if total := k.evictedTotal.Load(); total != uint64(c.first) {
				t.Errorf("%d evictions in total, want %d", total, c.first)
			}
		})
	}
}
