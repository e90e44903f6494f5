package delivery

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestHistoryBoundsCostOnlyTheLog(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) {
		c.History = history.Settings{Logs: true, Inputs: true}
		c.DeduplicationWindow = day
	})
	p := w.producer(10)
	tw := w.worker("a", nil)
	expect := func(id string, outcome protocol.Outcome, loss history.Loss, bytes int) {
		t.Helper()
		p.submit(newJob(id))
		w.advance(100 * time.Millisecond)
		_, _ = tw.running[id].Log.Write(make([]byte, 5000))
		tw.finish(id, outcome)
		w.advance(10 * time.Millisecond)
		job, _, _ := w.queue.Inspect(t.Context(), id)
		_, parts := history.Split(history.Output(job.History[0].Output))
		w.equal(id, []any{job.History[0].Outcome, parts.Log.Loss, len(parts.Log.Data), parts.Input.Exists()},
			[]any{outcome, loss, bytes, outcome == protocol.Confirmed})
		w.equal("bytes that the worker holds", tw.cons.sub.outputBytes, 0)
	}
	w.ctl.settler.successAllowance = allowance{used: allowanceBytes, at: w.now}
	expect("overdraws", protocol.Confirmed, 0, 4096)
	expect("exceeds", protocol.Confirmed, history.OverAllowance, 0)
	expect("fails", protocol.Rejected, 0, 4096)
	w.advance(2 * time.Second) // a day's allowance regains 3 KiB a second
	expect("refilled", protocol.Confirmed, 0, 4096)
	expect("delayed", protocol.Delayed, 0, 4096)
}

func TestHistoryDelaysNoFailureWhileTheQueueIsSlow(t *testing.T) {
	const jobs = 300 // their logs exceed minResultsBytes
	w := newWorld(t, func(c *ControllerConfig) {
		c.History.Logs = true
		c.MaxMemoryBytes = minResultsBytes
		c.NeverPause = true
	})
	tw := w.worker("a", func(c *ConsumerConfig) {
		c.Concurrency = jobs
		c.Window = jobs
	})
	w.submit(w.producer(jobs), "j", jobs)
	w.advance(time.Second)
	w.holdApply = true
	for _, id := range tw.order {
		_, _ = tw.running[id].Log.Write(make([]byte, history.MaxLogBytes))
		tw.finish(id, protocol.Nacked)
	}
	w.advance(10 * time.Millisecond)
	w.equal("failures that were taken over", w.ctl.settler.nacked, uint64(jobs))
}
