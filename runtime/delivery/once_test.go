package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

var charge = protocol.Task{Name: "charge", Attempts: 1}

func (w *world) startsOf(id string) (n int) {
	for _, tw := range w.workers {
		for _, started := range tw.order {
			n += oneIf(started == id)
		}
	}
	return n
}

func TestAJobWithOneAttemptStartsOnceUnlessItIsGivenBack(t *testing.T) {
	answer := func(done HandlerDone) func(*world, *testWorker) {
		return func(_ *world, a *testWorker) { a.answer("1", done) }
	}
	for name, c := range map[string]struct {
		end    func(w *world, a *testWorker)
		starts int
		status string
	}{
		"its worker is lost at once": {func(_ *world, a *testWorker) { a.kill() }, 1, queue.StatusDeadLettered},
		"its worker is lost later": {func(w *world, a *testWorker) {
			w.advance(time.Second)
			a.kill()
		}, 1, queue.StatusDeadLettered},
		"its worker is lost in a drain": {func(w *world, a *testWorker) {
			a.step(Cordon{Force: true, Terminating: true})
			w.advance(time.Second)
			a.kill()
		}, 1, queue.StatusDeadLettered},
		"its worker and the producer are lost": {func(w *world, a *testWorker) {
			a.die()
			w.boot(nil)
		}, 1, queue.StatusDeadLettered},
		"the producer restarts": {func(w *world, a *testWorker) {
			w.boot(nil)
			w.taskWorker("early", charge)
			w.advance(time.Second)
			a.connect()
			a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
		}, 1, queue.StatusConfirmed},
		"the producer reloads": {func(w *world, a *testWorker) {
			w.reload()
			a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
		}, 1, queue.StatusConfirmed},
		"its app crashes":     {answer(HandlerDone{Outcome: protocol.Nacked, Interrupted: true}), 1, queue.StatusDeadLettered},
		"a drain cuts it off": {answer(HandlerDone{Outcome: protocol.Nacked, Drained: true}), 1, queue.StatusDeadLettered},
		"it delays itself":    {answer(HandlerDone{Outcome: protocol.Delayed, RetryAfter: time.Second}), 2, queue.StatusConfirmed},
		"it leaves a drain":   {answer(HandlerDone{Outcome: protocol.Delayed, Drained: true}), 2, queue.StatusConfirmed},
		"it misses its app":   {answer(HandlerDone{Outcome: protocol.HandedBack}), 2, queue.StatusConfirmed},
		"the producer restarts in its delay": {func(w *world, a *testWorker) {
			a.answer("1", HandlerDone{Outcome: protocol.Delayed, RetryAfter: time.Second})
			w.boot(nil)
		}, 2, queue.StatusConfirmed},
		"it delays itself without a producer": {func(w *world, a *testWorker) {
			w.boot(nil)
			a.answer("1", HandlerDone{Outcome: protocol.Delayed, RetryAfter: time.Second})
			a.connect()
		}, 2, queue.StatusConfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			a := w.taskWorker("a", charge)
			w.producer(10).submit(taskJob("1", "charge", "1"), taskJob("neighbour", "other", "1"))
			c.end(w, a)
			a.serve(confirmAll)
			w.taskWorker("b", charge).serve(confirmAll)
			w.advance(time.Minute)
			w.same("starts and status", []any{w.startsOf("1"), w.inspect("1").Status}, []any{c.starts, c.status})
			w.same("the neighbour", w.inspect("neighbour").Status, queue.StatusConfirmed)
			w.same("records in memory", len(w.ctl.jobs.startedOnce), 0)
			w.idle()
		})
	}
}

func TestARecordedStartEndsAJobOnlyUnderOneAttempt(t *testing.T) {
	w := newWorld(t, nil)
	a := w.taskWorker("a", charge)
	w.producer(10).submit(taskJob("1", "charge", "1"))
	a.die()
	w.boot(nil)
	w.taskWorker("b", protocol.Task{Name: "charge", Attempts: 3}).serve(confirmAll)
	w.advance(time.Minute)
	w.same("status", w.inspect("1").Status, queue.StatusConfirmed)
}

func TestAWorkerThatHasNotAnnouncedItsTasksLeavesARecordedStart(t *testing.T) {
	w := newWorld(t, nil)
	a := w.taskWorker("a", charge)
	w.producer(10).submit(taskJob("1", "charge", "1"))
	a.die()
	w.boot(nil)
	b := w.worker("b", nil)
	w.advance(w.ctl.cfg.Deadline + time.Second)
	b.step(AnnounceTasks{Tasks: &protocol.TaskTable{Tasks: []protocol.Task{charge}}}) // as an SDK does in place of the task
	b.answer("1", HandlerDone{Outcome: protocol.Delayed, RetryAfter: time.Second})
	w.advance(time.Minute)
	w.same("the dead letter", []string{w.inspect("1").Status, w.inspect("1").Reason}, []string{queue.StatusDeadLettered, reasonMayHaveRun})
}

func TestTheDeadLetterOfACrashSaysThatTheWorkMayBeDone(t *testing.T) {
	w := newWorld(t, nil)
	a := w.taskWorker("a", charge)
	w.producer(10).submit(taskJob("1", "charge", "1"))
	a.answer("1", HandlerDone{Outcome: protocol.Nacked, Reason: "the connection to the handler broke", Interrupted: true})
	w.advance(time.Minute)
	w.same("the reason", w.inspect("1").Reason, reasonMayHaveRun+": the connection to the handler broke")
}

func TestALostWorkerCountsAgainstATasksAttempts(t *testing.T) {
	w := newWorld(t, nil)
	w.producer(10).submit(taskJob("1", "charge", "1"))
	for n := range 3 {
		a := w.taskWorker(fmt.Sprint("worker", n), protocol.Task{Name: "charge", Attempts: 2})
		w.advance(30 * time.Second)
		a.kill()
	}
	w.same("starts and status", []any{w.startsOf("1"), w.inspect("1").Status}, []any{2, queue.StatusDeadLettered})
}

func TestAJobWithOneAttemptIsNotPrefetchedAndKeepsItsTurn(t *testing.T) {
	w := newWorld(t, nil)
	a := w.taskWorker("a", charge)
	p := w.producer(10)
	w.submit(p, "plain", 4)
	p.submit(taskJob("1", "charge", "1"), newJob("later"))
	w.same("in flight", w.ctl.Stats().InFlight, 4)
	a.answer("plain1", HandlerDone{Outcome: protocol.Confirmed})
	w.same("running", w.runningJobs(), []string{"1", "plain2", "plain3", "plain4"})
}

func TestAJobWithOneAttemptIsSentOnlyAfterItsRecord(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(w *world, a *testWorker)
		starts    int
		status    string
	}{
		"nothing happens":    {func(*world, *testWorker) {}, 1, queue.StatusConfirmed},
		"its worker is lost": {func(_ *world, a *testWorker) { a.kill() }, 1, queue.StatusConfirmed},
		"its worker drains":  {func(_ *world, a *testWorker) { a.beginDrain() }, 1, queue.StatusConfirmed},
		"the queue reloads":  {func(w *world, _ *testWorker) { w.reload() }, 1, queue.StatusConfirmed},
		"it is cancelled":    {func(w *world, _ *testWorker) { w.cancel("1") }, 0, queue.StatusCancelled},
		"the record is stuck": {func(w *world, a *testWorker) {
			w.advance(w.ctl.cfg.Deadline + 5*time.Second)
			w.same("the job behind it", a.order, []string{"behind"})
		}, 1, queue.StatusConfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.producer(10).submit(taskJob("1", "charge", "1"), newJob("behind"))
			w.applyErr = func(b queue.Batch) error {
				if len(b.Starts) > 0 {
					return errFlaky
				}
				return nil
			}
			a := w.taskWorker("a", charge).serve(confirmAll)
			w.advance(time.Second)
			w.same("starts without the record", len(a.order), 0)
			c.meanwhile(w, a)
			w.applyErr = nil
			w.taskWorker("b", charge).serve(confirmAll)
			w.advance(5 * time.Minute)
			w.same("starts and status", []any{w.startsOf("1"), w.startsOf("behind"), w.inspect("1").Status}, []any{c.starts, 1, c.status})
			w.idle()
		})
	}
}
