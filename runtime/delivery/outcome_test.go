package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func keepOutcomes(c *ControllerConfig) { c.MaxResultBytes, c.Callbacks = 8, true }

func textOutput(body string) *protocol.Output {
	return &protocol.Output{ContentType: "text/plain", Body: []byte(body), Size: int64(len(body))}
}

func (w *world) result(id string) queue.JobResult {
	w.t.Helper()
	result, ok, err := w.queue.ReadResult(w.t.Context(), id)
	if err != nil || !ok {
		w.t.Fatalf("reading the result of %s: found %t, %v", id, ok, err)
	}
	return result.JobResult
}

func (w *world) callbacks() (outcomes []string) {
	w.t.Helper()
	callbacks, _, err := w.queue.ListCallbacks(w.t.Context(), 0, 100)
	w.equal("listing callbacks", err, nil)
	for _, c := range callbacks {
		outcomes = append(outcomes, c.MessageID+" "+c.Status)
	}
	return outcomes
}

func TestResultIsStoredOnEveryPathThatConfirms(t *testing.T) {
	paths := map[string]struct {
		maxAttempts int
		around      func(w *world, a *testWorker, finish func())
	}{
		"settlement": {0, func(_ *world, _ *testWorker, finish func()) { finish() }},
		"failed write": {0, func(w *world, _ *testWorker, finish func()) {
			w.applyErr = failing(2, hasConfirms)
			finish()
		}},
		"lost answer": {0, func(w *world, _ *testWorker, finish func()) {
			w.lostReply = failing(1, hasConfirms)
			finish()
		}},
		"claim after a restart": {0, func(w *world, a *testWorker, finish func()) {
			w.holdApply = true
			finish()
			w.holdApply = false
			w.boot(keepOutcomes)
			a.connect()
		}},
		"claim of a job that is retried": {0, func(w *world, a *testWorker, finish func()) {
			a.disconnect()
			w.advance(20 * time.Second)
			finish()
			a.connect()
		}},
		"claim of a dead letter": {1, func(w *world, a *testWorker, finish func()) {
			a.disconnect()
			w.advance(20 * time.Second)
			finish()
			a.connect()
		}},
		"claim of a dead letter that is being written": {1, func(w *world, a *testWorker, finish func()) {
			a.disconnect()
			w.holdApply = true
			w.advance(20 * time.Second)
			finish()
			a.connect()
			w.release()
		}},
	}
	answers := map[string]struct {
		output *protocol.Output // nil if the handler omits its result
		want   queue.JobResult
	}{
		"fits":      {textOutput("12345678"), queue.JobResult{Output: *textOutput("12345678")}},
		"omitted":   {nil, queue.JobResult{Omitted: "by-handler: a set"}},
		"empty":     {textOutput(""), queue.JobResult{Output: *textOutput("")}},
		"too large": {textOutput("123456789"), queue.JobResult{ContentType: "text/plain", Size: 9, Omitted: queue.OmittedTooLarge}},
	}
	for path, p := range paths {
		for answer, tc := range answers {
			t.Run(path+", "+answer, func(t *testing.T) {
				w, a := runningJob(t, func(c *ControllerConfig) { keepOutcomes(c); c.MaxAttempts = p.maxAttempts })
				done := HandlerDone{Outcome: protocol.Confirmed, Output: tc.output, Reason: "a set", ResultOmitted: tc.output == nil}
				p.around(w, a, func() { a.answer("1", done) })
				w.advance(10 * time.Second)

				tc.want.JobRef = w.inspect("1").JobRef
				w.same("result", w.result("1"), tc.want)
				w.same("omitted", w.ctl.Stats().ResultsOmitted, uint64(oneIf(tc.want.Omitted != "")))
				w.same("starts", len(a.starts), 1)
				w.same("callbacks", w.callbacks(), []string{"1 " + queue.StatusDeadLettered, "1 " + queue.StatusConfirmed}[1-p.maxAttempts:])
				w.same("a result apart from its confirm", w.wrote(func(b queue.Batch) bool { return len(b.Results) != len(b.Confirms) }), false)
				w.idle()
			})
		}
	}
}

func TestSuccessWithoutAnAnswerIsReportedAsOmitted(t *testing.T) {
	w, a := runningJob(t, nil)
	cfg := w.ctl.cfg
	keepOutcomes(&cfg)
	w.step(Reconfigure{Config: cfg})
	a.answer("1", HandlerDone{Outcome: protocol.Confirmed, Output: textOutput("late")})
	w.same("omission", w.result("1").Omitted, queue.OmittedByWorker)
	w.same("omitted", w.ctl.Stats().ResultsOmitted, uint64(1))
}

func TestHandlerCanOnlyLowerTheLimitOfAttempts(t *testing.T) {
	for _, tc := range []struct{ flow, handler, want int }{{5, 2, 2}, {5, 1, 1}, {3, 9, 3}, {0, 4, 4}, {3, 0, 3}, {3, -1, 3}} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			w, a := runningJob(t, func(c *ControllerConfig) { c.MaxAttempts = tc.flow })
			for range 60 {
				if _, runs := a.running["1"]; runs {
					a.answer("1", HandlerDone{Outcome: protocol.Nacked, MaxAttempts: int32(tc.handler)})
				}
				w.advance(time.Second)
			}
			w.same("starts", len(a.starts), tc.want)
			w.same("state", w.inspect("1").Status, queue.StatusDeadLettered)
		})
	}
}

func TestUnwrittenResultsAreBounded(t *testing.T) {
	const size, jobs = 4 << 20, maxUnwrittenBytes/(4<<20) + 4
	w := newWorld(t, func(c *ControllerConfig) { c.MaxResultBytes = size })
	a := w.worker("a", func(c *ConsumerConfig) { c.Concurrency = jobs })
	w.submit(w.producer(jobs), "j", jobs)
	w.holdApply = true
	output := &protocol.Output{Body: make([]byte, size)}
	for _, id := range a.order {
		a.answer(id, HandlerDone{Outcome: protocol.Confirmed, Output: output})
	}
	w.same("within the bound", w.ctl.writes.unwrittenBytes <= maxUnwrittenBytes, true)
	w.release()
	w.advance(time.Minute)
	stats := w.ctl.Stats()
	w.same("confirmed, omitted, repeated", []uint64{stats.Confirmed, stats.ResultsOmitted, stats.Redelivered}, []uint64{jobs, 0, 0})
	w.same("a batch above its bound", w.wrote(func(b queue.Batch) bool { return len(b.Results)*size > maxSettleBytes }), false)
	w.idle()
}

func TestEveryEndHasACallback(t *testing.T) {
	w := newWorld(t, keepOutcomes)
	w.submit(w.producer(10), "j", 3)
	w.cancel("j3")
	a := w.worker("a", nil)
	a.answer("j1", HandlerDone{Outcome: protocol.Confirmed})
	a.answer("j2", HandlerDone{Outcome: protocol.Rejected})
	w.same("callbacks", w.callbacks(), []string{"j3 " + queue.StatusCancelled, "j1 " + queue.StatusConfirmed, "j2 " + queue.StatusDeadLettered})
}

func TestHistoryHasEachAttempt(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.BackoffInitial, c.BackoffMax = time.Second, time.Second })
	w.advance(time.Second)
	a := w.worker("a", nil)
	w.producer(10).submit(newJob("1"))
	var want []queue.Attempt
	run := func(worker string, attempt queue.Attempt, end func()) {
		attempt.StartedAt, attempt.Duration, attempt.Worker = w.ctl.wall(w.now), 3*time.Second, worker
		w.advance(attempt.Duration)
		end()
		want = append(want, attempt)
		if j := w.job("1"); j != nil && j.Delayed() {
			w.advance(j.Due() - w.now)
		}
	}
	long := textOutput(strings.Repeat("x", 2000))
	start := protocol.Output{ContentType: "text/plain", Body: long.Body[:protocol.MaxFailureOutputBytes], Size: 2000}
	run("a", queue.Attempt{Number: 1, Outcome: protocol.Nacked, Reason: "500", Output: start}, func() {
		a.answer("1", HandlerDone{Outcome: protocol.Nacked, Reason: "500", Output: long})
	})
	run("a", queue.Attempt{Number: 2, Outcome: protocol.Delayed}, func() {
		a.answer("1", HandlerDone{Outcome: protocol.Delayed, RetryAfter: time.Second})
	})
	b := w.worker("b", nil)
	run("a", queue.Attempt{Number: 2, Outcome: protocol.Nacked, Reason: "the worker was lost while it ran the job"}, a.kill)
	run("b", queue.Attempt{Number: 3, Outcome: protocol.Confirmed}, func() { b.answer("1", HandlerDone{Outcome: protocol.Confirmed}) })
	w.same("history", w.inspect("1").History, want)
	w.idle()
}

func TestHistoryKeepsTheLatestAttemptsWhileWritesWait(t *testing.T) {
	w, a := runningJob(t, nil)
	w.holdApply = true
	var want []string
	for i := range queue.MaxHistory + 3 {
		want = append(want, fmt.Sprint("busy ", i))
		a.answer("1", HandlerDone{Outcome: protocol.Delayed, Reason: want[i], RetryAfter: time.Second})
		w.advance(2 * time.Second)
	}
	w.release()
	var got []string
	for _, attempt := range w.inspect("1").History {
		got = append(got, attempt.Reason)
	}
	w.same("reasons", got, want[3:])
	w.idle()
}

func TestPlainSuccessWritesOnlyItsConfirm(t *testing.T) {
	w, a := runningJob(t, nil)
	w.batches = nil
	a.answer("1", HandlerDone{Outcome: protocol.Confirmed, Output: textOutput("ignored")})
	w.same("batches", w.batches, []queue.Batch{{Cursor: 1, Confirms: []queue.JobRef{{MessageID: "1", StoreSeq: 1}}}})
}

func TestQueueWithoutCapabilitiesGetsNoOptionalPart(t *testing.T) {
	w := newWorld(t, keepOutcomes)
	w.ctl.hasFeatures = false
	a := w.worker("a", nil)
	w.producer(10).submit(newJob("1"))
	w.cancel("1")
	a.checkpoint(1, "state")
	w.same("answer", a.checkpointAcks(), []string{"1 unsupported"})
	a.answer("1", HandlerDone{Outcome: protocol.Nacked})
	w.advance(5 * time.Second)
	a.answer("1", HandlerDone{Outcome: protocol.Confirmed, Output: textOutput("ok")})
	w.same("status", w.inspect("1").Status, queue.StatusConfirmed)
	w.same("optional parts", w.wrote(func(b queue.Batch) bool {
		return b.Callbacks || len(b.History)+len(b.Reschedules)+len(b.Checkpoints)+len(b.Results)+len(b.Cancels) > 0
	}), false)
	w.same("asked for a result", a.starts[1].MaxResultBytes, 0)
}
