package delivery

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func hasCancels(b queue.Batch) bool { return len(b.Cancels) > 0 }

// runningJob returns a world in which the job "1" runs on a worker.
func runningJob(t *testing.T, edit func(*ControllerConfig)) (*world, *testWorker) {
	w := newWorld(t, edit)
	a := w.worker("a", func(c *ConsumerConfig) { c.HandlerTimeout = time.Minute })
	w.producer(10).submit(newJob("1"))
	w.advance(100 * time.Millisecond)
	return w, a
}

func TestCancelledJobEndsAsItsHandlerDecides(t *testing.T) {
	answer := func(outcome protocol.Outcome) func(*testWorker) {
		return func(a *testWorker) { a.answer("1", HandlerDone{Outcome: outcome, RetryAfter: time.Second}) }
	}
	for name, tc := range map[string]struct {
		end  func(*testWorker)
		want string
	}{
		"success":       {answer(protocol.Confirmed), queue.StatusConfirmed},
		"failure":       {answer(protocol.Nacked), queue.StatusCancelled},
		"reject":        {answer(protocol.Rejected), queue.StatusCancelled},
		"delay":         {answer(protocol.Delayed), queue.StatusCancelled},
		"hand-back":     {answer(protocol.HandedBack), queue.StatusCancelled},
		"deleted pod":   {(*testWorker).kill, queue.StatusCancelled},
		"silent worker": {(*testWorker).die, queue.StatusCancelled},
		"timeout":       {func(*testWorker) {}, queue.StatusCancelled},
	} {
		for _, durable := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, request durable: %t", name, durable), func(t *testing.T) {
				w, a := runningJob(t, func(c *ControllerConfig) { c.MaxAttempts = 1 })
				other := w.worker("other", nil)
				w.holdApply = !durable
				w.cancel("1")
				w.same("stored and told", []bool{w.inspect("1").CancelRequested, a.toldToCancel()}, []bool{durable, durable})
				tc.end(a)
				w.release()
				w.advance(2 * time.Minute)

				job, stats := w.inspect("1"), w.ctl.Stats()
				w.same("status", job.Status, tc.want)
				w.same("settled", w.settled, []JobSettled{{Ref: job.JobRef, Cancelled: tc.want == queue.StatusCancelled}})
				w.same("counted", stats.Cancelled, uint64(oneIf(tc.want == queue.StatusCancelled)))
				w.same("attempts and starts", []int{job.Attempts, len(a.starts), len(other.starts)}, []int{0, 1, 0})
				w.same("audit", w.auditTrail(), []string{"cancel: by test"})
				w.idle()
			})
		}
	}
}

func TestCancelEndsAJobThatHasNotStarted(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"waiting": func(w *world) { w.producer(10).submit(newJob("1")) },
		"packed": func(w *world) {
			w.producer(10).submit(newJob("1"))
			w.restart()
			w.equal("packed", w.job("1").Packed(), true)
		},
		"delayed": func(w *world) {
			a := w.worker("a", nil)
			w.producer(10).submit(newJob("1"))
			a.answer("1", HandlerDone{Outcome: protocol.Delayed, RetryAfter: 30 * time.Second})
		},
		"prefetched": func(w *world) {
			w.worker("a", nil)
			w.producer(10).submit(newJob("0"), newJob("1"))
			w.equal("in flight", w.ctl.Stats().InFlight, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			prepare(w)
			w.cancel("1")
			w.advance(10 * time.Millisecond)
			w.same("status", w.inspect("1").Status, queue.StatusCancelled)

			w.worker("late", nil)
			for _, tw := range w.workers {
				tw.order = nil
				tw.serve(confirmAll)
			}
			w.advance(time.Minute)
			for _, tw := range w.workers {
				w.same("started on "+tw.name, tw.order, []string{})
			}
			w.same("jobs held", w.holds(), 0)
			w.idle()
		})
	}
}

func TestCancelLeavesASettlingJobAlone(t *testing.T) {
	for outcome, want := range map[protocol.Outcome]string{
		protocol.Confirmed: queue.StatusConfirmed, protocol.Rejected: queue.StatusDeadLettered,
	} {
		w, a := runningJob(t, nil)
		w.holdApply = true
		a.answer("1", HandlerDone{Outcome: outcome})
		w.cancel("1")
		w.release()
		w.same("status", w.inspect("1").Status, want)
		w.same("audit", w.auditTrail(), []string{})
	}
}

func TestCancellationSurvivesTheEndOfASession(t *testing.T) {
	interruptions := map[string]func(*world, *testWorker){
		"restart": func(w *world, _ *testWorker) { w.restart() },
		"reload":  func(w *world, a *testWorker) { a.disconnect(); w.reloadQueue() },
		"reload after another writer": func(w *world, a *testWorker) {
			_, _, err := w.queue.Load(w.t.Context(), "other", func(queue.Row) error { return nil })
			w.equal("load", err, nil)
			a.disconnect()
			w.reloadQueue()
		},
	}
	workers := map[string]struct {
		then func(*testWorker)
		want string
	}{
		"succeeded meanwhile": {func(a *testWorker) {
			a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
			a.connect()
		}, queue.StatusConfirmed},
		"failed meanwhile": {func(a *testWorker) {
			a.answer("1", HandlerDone{Outcome: protocol.Nacked})
			a.connect()
		}, queue.StatusCancelled},
		"still runs and is told": {func(a *testWorker) {
			a.received = nil
			a.connect()
			a.w.same("told", a.toldToCancel(), true)
			a.answer("1", HandlerDone{Outcome: protocol.Nacked})
		}, queue.StatusCancelled},
		"still runs and succeeds": {func(a *testWorker) {
			a.connect()
			a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
		}, queue.StatusConfirmed},
		"never returns": {(*testWorker).die, queue.StatusCancelled},
	}
	for interruption, interrupt := range interruptions {
		for worker, tc := range workers {
			for _, before := range []bool{true, false} {
				t.Run(fmt.Sprintf("%s, %s, cancelled before: %t", interruption, worker, before), func(t *testing.T) {
					w, a := runningJob(t, nil)
					if before {
						w.cancel("1")
					}
					interrupt(w, a)
					if !before {
						w.cancel("1")
					}
					other := w.worker("other", nil)
					w.advance(time.Second)
					job := w.inspect("1")
					w.same("while the worker is away", w.ctl.Requests(job.JobRef), RequestState{Held: true, CancelStored: true})
					w.same("stored request", job.CancelRequested, true)

					tc.then(a)
					w.advance(time.Minute)
					w.same("status", w.inspect("1").Status, tc.want)
					w.same("starts", []int{len(a.starts), len(other.starts)}, []int{1, 0})
					w.same("audit", w.auditTrail(), []string{"cancel: by test"})
					w.idle()
				})
			}
		}
	}
}

func TestCancellationIsRepeatedUntilTheJobIsSettled(t *testing.T) {
	w, a := runningJob(t, nil)
	w.toWorker = func(_ *testWorker, m protocol.ToWorker) bool { _, cancel := m.(protocol.CancelJobs); return !cancel }
	w.cancel("1")
	w.toWorker = nil
	w.advance(w.ctl.cfg.Heartbeat)
	w.same("told", a.toldToCancel(), true)

	a.answer("1", HandlerDone{Outcome: protocol.Nacked})
	a.received = nil
	w.advance(time.Minute)
	w.same("told after the end", a.toldToCancel(), false)
}

func TestBulkCancellationHasFewCommitsAndOneAuditLine(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"no fault":     func(*world) {},
		"failed write": func(w *world) { w.applyErr = failing(2, hasCancels) },
		"lost answer":  func(w *world) { w.lostReply = failing(2, hasCancels) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(c *ControllerConfig) { c.MaxBatch = 100 })
			w.submit(w.producer(100), "j", 250)
			w.advance(acceptDelay)
			var ids []string
			for i := range 250 {
				ids = append(ids, fmt.Sprint("j", i+1))
			}
			fault(w)
			w.batches = nil
			w.cancel(ids...)
			w.advance(5 * time.Second)
			w.same("cancelled", w.ctl.Stats().Cancelled, uint64(250))
			w.same("at most three commits and the repeats", len(w.batches) <= 5, true)
			w.same("audit", w.auditTrail(), []string{"cancel: 250 jobs in bulk: by test"})
			w.idle()
		})
	}
}

func TestAuditLineIsWrittenThoughTheFirstJobSucceeds(t *testing.T) {
	w, a := runningJob(t, nil)
	p := w.producer(10)
	p.submit(newJob("2"))
	w.holdApply = true
	p.submit(newJob("3")) // its store keeps the cancellation waiting
	w.cancel("1", "2")
	a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
	w.release()
	w.same("status", w.inspect("1").Status, queue.StatusConfirmed)
	w.same("audit", w.auditTrail(), []string{"cancel: 2 jobs in bulk: by test"})
}

func TestIsolatedCancellationHoldsUpNoOtherAndNeverRuns(t *testing.T) {
	w := newWorld(t, nil)
	w.submit(w.producer(10), "j", 4)
	w.applyErr = failing(1000, func(b queue.Batch) bool {
		return slices.ContainsFunc(b.Cancels, func(c queue.Cancel) bool { return c.MessageID == "j1" })
	})
	w.cancel("j1", "j2", "j3")
	a := w.worker("a", nil).serve(confirmAll)
	w.advance(2 * time.Minute)
	stats := w.ctl.Stats()
	w.equal("cancelled, confirmed, isolated", []any{stats.Cancelled, stats.Confirmed, stats.IsolatedConfirms}, []int{2, 1, 1})
	w.applyErr = nil
	w.advance(time.Minute)
	w.same("status", w.inspect("j1").Status, queue.StatusCancelled)
	w.same("started", a.order, []string{"j4"})
	w.same("audit", w.auditTrail(), []string{"cancel: 3 jobs in bulk: by test"})
	w.idle()
}

func TestCancelledJobsOpenNoCircuitBreaker(t *testing.T) {
	const jobs = 2 * breakerFailures
	w := newWorld(t, nil)
	a := w.worker("a", func(c *ConsumerConfig) { c.Concurrency = jobs })
	w.submit(w.producer(jobs), "j", jobs)
	ids := slices.Clone(a.order)
	w.holdApply = true // the worker is not told, so it reports crashes
	w.cancel(ids...)
	for _, id := range ids {
		a.answer(id, HandlerDone{Outcome: protocol.Nacked, Interrupted: true})
	}
	w.release()
	stats := w.ctl.Stats()
	w.same("cancelled, nacked, pauses", []uint64{stats.Cancelled, stats.Nacked, stats.Pauses}, []uint64{jobs, 0, 0})
	pause, _ := w.ctl.roster.ring[0].health().Revision().Paused()
	w.same("failures of the revision", pause.Failures, 0)
}

func TestDelaySurvivesARestartAndRunNowEndsIt(t *testing.T) {
	for name, outcome := range map[string]HandlerDone{
		"Retry-After": {Outcome: protocol.Delayed, RetryAfter: 45 * time.Second},
		"back-off":    {Outcome: protocol.Nacked, Reason: "broken"},
	} {
		t.Run(name, func(t *testing.T) {
			w, a := runningJob(t, func(c *ControllerConfig) { c.BackoffInitial = time.Minute })
			due := w.ctl.wall(w.now + 45*time.Second)
			a.answer("1", outcome)
			w.same("stored time", w.inspect("1").Schedule.NotBefore.UTC(), due.UTC())
			w.same("still in memory", w.job("1").unwritten != nil, false)

			w.restart()
			a.connect()
			w.advance(20 * time.Second)
			w.same("starts after a restart", len(a.starts), 1)

			job := w.inspect("1")
			for range 2 {
				w.step(RunNowRequested{Ref: job.JobRef, Audit: "by test"})
				w.run()
			}
			w.same("starts after run-now", len(a.starts), 2)
			w.same("stored time after run-now", w.inspect("1").Schedule.NotBefore.UTC(), w.ctl.wall(w.now).UTC())
			w.same("the last reason", w.inspect("1").Reason, outcome.Reason)
			w.same("audit", w.auditTrail(), []string{"run-now: by test"})
		})
	}
}

// withOption returns a job with one scheduling header.
func withOption(id, header, value string) protocol.Job {
	j := newJob(id)
	j.Headers = map[string]string{header: value}
	return j
}

func TestScheduledJobsCanBeCancelledAndRunNow(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"in memory": func(*world) {},
		"swept":     func(w *world) { w.advance(time.Minute) },
		"reloaded":  (*world).restart,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.producer(10).submit(withOption("1", protocol.HeaderDelay, "2h"), withOption("2", protocol.HeaderDelay, "2h"))
			prepare(w)
			w.cancel("1")
			w.applyErr = failing(5, func(b queue.Batch) bool { return len(b.Reschedules) > 0 })
			w.step(RunNowRequested{Ref: w.inspect("2").JobRef, Audit: "by test"})
			w.advance(time.Minute)

			w.restart()
			a := w.worker("a", nil).serve(confirmAll)
			w.same("started", a.order, []string{"2"})
			w.same("status", w.inspect("1").Status, queue.StatusCancelled)
			w.same("audit", w.auditTrail(), []string{"cancel: by test", "run-now: by test"})
		})
	}
}

func TestCancelledJobHoldsItsStrictKeyUntilItEnds(t *testing.T) {
	strict := func(c *ControllerConfig) { c.StrictKeys = true }
	w := newWorld(t, strict)
	a := w.worker("a", nil)
	p := w.producer(10)
	for _, id := range []string{"1", "2", "3"} {
		p.submit(withOption(id, protocol.HeaderKey, "k"))
	}
	w.cancel("1", "2")
	w.boot(strict)
	b := w.worker("b", nil)
	w.advance(time.Second)
	a.connect()
	w.advance(time.Second)
	w.same("started while the cancelled job runs", slices.Concat(a.order, b.order), []string{"1"})
	a.answer("1", HandlerDone{Outcome: protocol.Rejected})
	w.same("started", slices.Concat(a.order, b.order), []string{"1", "3"})
}

func TestSuccessOfACancelledJobStandsPastItsExpiry(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.producer(10).submit(withOption("1", protocol.HeaderExpires, "5s"))
	w.advance(10 * time.Second)
	w.cancel("1")
	w.restart()
	w.advance(time.Second)
	a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
	a.connect()
	w.same("status", w.inspect("1").Status, queue.StatusConfirmed)
}

func TestAKeyKeepsItsTurnWhileTheEndOfAWaitingJobIsWritten(t *testing.T) {
	const busyKeys = 5
	for limit, edit := range map[string]func(*ControllerConfig){
		"one per key": func(c *ControllerConfig) { c.KeyConcurrency = 1 },
		"strict":      strictKeys,
	} {
		for name, end := range map[string]func(*world){
			"cancelled": func(w *world) { w.cancel("ending") },
			"expired":   func(w *world) { w.advance(100 * time.Millisecond) },
		} {
			t.Run(limit+", "+name, func(t *testing.T) {
				w := newWorld(t, func(c *ControllerConfig) {
					edit(c)
					c.StartsPerSecond = 1
				})
				p := w.producer(10)
				for n := range 2 * busyKeys {
					p.submit(optionJob(fmt.Sprint("busy", n), fmt.Sprint("key=busy", n%busyKeys)))
				}
				p.submit(optionJob("due", "key=k"), optionJob("ending", "key=k expires=4500ms"))
				a := w.worker("a", nil).serve(confirmAll)
				w.advance(4400 * time.Millisecond)
				w.equal("starts before the turn of k", len(a.order), busyKeys)

				w.holdApply = true
				end(w)
				w.advance(100 * time.Millisecond)
				w.equal("ends that are being written", w.ctl.settler.settling, 1)
				w.release()
				w.advance(time.Second)
				w.equal("the next start", a.order[busyKeys:], []string{"due"})
			})
		}
	}
}
