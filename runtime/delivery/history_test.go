package delivery

import (
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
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
		parts := job.History[0].Parts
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
	w.equal("the reported loss", w.ctl.Stats().HistoryLoss, history.NoMemory)
}

func TestAttemptsBetweenTheFirstAndTheFinalGetHalfOfTheAllowance(t *testing.T) {
	const nack, delay = protocol.Nacked, protocol.Delayed
	type outcomes = []protocol.Outcome
	for name, tc := range map[string]struct {
		outcomes  outcomes
		taskLimit int32
		cancelled bool // during the last attempt
		used      float64
		want      string
	}{
		"below half":         {outcomes: outcomes{nack, nack, nack, nack}, used: 0.49, want: "++++"},
		"the flow's limit":   {outcomes: outcomes{nack, nack, nack, nack}, used: 0.51, want: "+--+"},
		"the task's limit":   {outcomes: outcomes{nack, nack, nack}, taskLimit: 3, used: 0.99, want: "+-+"},
		"a rejection":        {outcomes: outcomes{nack, nack, protocol.Rejected}, used: 0.51, want: "+-+"},
		"a success":          {outcomes: outcomes{nack, nack, protocol.Confirmed}, used: 0.51, want: "+-+"},
		"a cancellation":     {outcomes: outcomes{nack, nack, nack}, cancelled: true, used: 0.51, want: "+-+"},
		"delays":             {outcomes: outcomes{delay, delay, nack, delay}, used: 0.51, want: "+-+-"},
		"a delay at the end": {outcomes: outcomes{nack, delay, nack}, taskLimit: 2, used: 0.51, want: "+-+"},
		"all is used":        {outcomes: outcomes{nack, protocol.Rejected}, used: 1.01, want: "--"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(c *ControllerConfig) {
				c.History.Logs = true
				c.DeduplicationWindow = day
				c.MaxAttempts = 4
				c.NeverPause = true
			})
			tw := w.worker("a", nil)
			w.ctl.settler.failureAllowance = allowance{used: tc.used * allowanceBytes, at: w.now}
			w.producer(1).submit(newJob("j"))
			for i, outcome := range tc.outcomes {
				w.advance(10 * time.Second)
				if tc.cancelled && i == len(tc.outcomes)-1 {
					w.cancel("j")
				}
				_, _ = tw.running["j"].Log.Write([]byte("line"))
				tw.step(HandlerDone{Run: tw.running["j"].Run, Outcome: outcome, MaxAttempts: tc.taskLimit})
				delete(tw.running, "j")
				w.run()
			}
			w.advance(time.Second)
			job, _, _ := w.queue.Inspect(t.Context(), "j")
			var got string
			for _, attempt := range job.History {
				parts := attempt.Parts
				got += map[history.Loss]string{0: "+", history.OverAllowance: "-"}[parts.Log.Loss]
			}
			w.equal("kept logs", got, tc.want)
			w.equal("a loss is reported", w.ctl.Stats().HistoryLoss == history.OverAllowance, strings.Contains(tc.want, "-"))
			w.advance(reportLossFor)
			w.equal("the loss a minute later", w.ctl.Stats().HistoryLoss, history.Loss(0))
		})
	}
}

func TestAnAttemptWithoutALogIsNoLoss(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.History.Logs = true })
	tw := w.worker("a", nil)
	w.ctl.settler.successAllowance = allowance{used: 2 * allowanceBytes, at: w.now}
	w.producer(1).submit(newJob("j"))
	w.advance(time.Second)
	tw.finish("j", protocol.Confirmed)
	w.advance(time.Second)
	w.equal("the reported loss", w.ctl.Stats().HistoryLoss, history.Loss(0))
}

func TestAnExtendedWindowLimitsOnlyFailuresForAllOfItsTime(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) {
		c.History.Logs = true
		c.ExtendedWindow = queue.ResultBounds{MaxAge: day, MaxBytes: 4 * allowanceBytes}
	})
	p, tw := w.producer(10), w.worker("a", nil)
	loss := func(id string, outcome protocol.Outcome) history.Loss {
		p.submit(newJob(id))
		w.advance(100 * time.Millisecond)
		_, _ = tw.running[id].Log.Write([]byte("line"))
		tw.finish(id, outcome)
		w.advance(10 * time.Millisecond)
		job, _, _ := w.queue.Inspect(t.Context(), id)
		parts := job.History[0].Parts
		return parts.Log.Loss
	}
	w.ctl.settler.successAllowance = allowance{used: 2.2 * allowanceBytes, at: w.now}
	w.ctl.settler.failureAllowance = allowance{used: 1.1 * allowanceBytes, at: w.now}
	w.equal("a success beyond half of the bound", loss("a", protocol.Confirmed), history.OverAllowance)
	w.advance(time.Minute)
	w.equal("a success a minute later", loss("b", protocol.Confirmed), history.Loss(0))
	w.equal("a failure a minute later", loss("c", protocol.Rejected), history.OverAllowance)
}
