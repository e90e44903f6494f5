package delivery

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// crashApp ends the worker's app, which stays away until loadApp.
func (tw *testWorker) crashApp() {
	clear(tw.running)
	tw.step(AppReady{false})
	tw.step(AppRestarted{})
	tw.w.run()
}

func (tw *testWorker) loadApp() {
	tw.step(AppReady{true})
	tw.w.run()
}

func TestSuspectStaysOffTheLastSoundWorker(t *testing.T) {
	for name, until := range map[string]func(*world, *testWorker){
		"the app is back":  func(_ *world, a *testWorker) { a.loadApp() },
		"a worker joins":   func(w *world, _ *testWorker) { w.worker("c", nil) },
		"the time is over": func(w *world, _ *testWorker) { w.advance(time.Minute) },
		"a person says so": func(w *world, _ *testWorker) { w.step(RunNowRequested{Ref: w.job("bad1").Ref()}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			a, source := w.worker("a", concurrency(1)), w.producer(2)
			w.submit(source, "bad", 1)
			b := w.worker("b", concurrency(1))
			a.crashApp()
			w.advance(restartLimit - time.Minute)
			w.submit(source, "good", 1)
			w.same("running", w.runningJobs(), []string{"good1"})
			b.finish("good1", protocol.Confirmed)
			w.same("shown", w.ctl.Stats().WaitingSuspect, "bad1")
			w.same("wanted slots", w.ctl.Stats().WantedSlots, 2)
			until(w, a)
			w.advance(time.Second)
			w.same("running", w.runningJobs(), []string{"bad1"})
			w.same("shown", w.ctl.Stats().WaitingSuspect, "")
		})
	}
}

func TestEachHeldBackSuspectSaysSo(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", concurrency(2))
	w.submit(w.producer(2), "bad", 2)
	w.worker("b", concurrency(2))
	a.crashApp()
	w.advance(restartLimit - time.Minute)
	for _, id := range []string{"bad1", "bad2"} {
		listed, _ := w.ctl.Describe(w.job(id).Ref())
		w.same(id, listed.BlockedBy, waits.Suspect.Meaning().Text)
	}
}

func TestWorkerIsNotSoundBeforeItNoticesACrash(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.submit(w.producer(1), "bad", 1)
	b := w.worker("b", nil)
	a.answer("bad1", HandlerDone{Outcome: protocol.Nacked, Interrupted: true})
	w.advance(2 * time.Second)
	w.same("running jobs", len(a.running)+len(b.running), 0)
	w.advance(2 * time.Second)
	w.same("jobs on the other worker", len(b.running), 1)
}

func TestOnlyWorkerServesOtherJobsBetweenCrashes(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 3 })
	a, source := w.worker("a", concurrency(1)), w.producer(100)
	w.submit(source, "bad", 1)
	a.crashApp()
	w.submit(source, "good", 30)
	for range 2 {
		w.advance(time.Minute)
		a.loadApp()
		for w.ctl.Stats().Confirmed < 30 {
			a.finishSlowly(1)
		}
		w.advance(time.Second)
		w.same("running", w.runningJobs(), []string{"bad1"})
		a.crashApp()
	}
	w.equal("dead letters", w.ctl.Stats().DeadLetters, 1)
}

func TestSeveralCrashingJobsLeaveAWorker(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 3 })
	a := w.worker("a", concurrency(3))
	w.submit(w.producer(3), "bad", 3)
	b := w.worker("b", concurrency(3))
	for range 7 { // once together, and then twice each
		if len(a.running) == 0 {
			a, b = b, a
		}
		a.crashApp()
		w.advance(6 * time.Minute)
		w.same("jobs on the other worker", len(b.running), 0)
		a.loadApp()
		w.advance(time.Second)
	}
	w.equal("dead letters", w.ctl.Stats().DeadLetters, 3)
}

func TestAHandBackEndsTheSuspicion(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.submit(w.producer(1), "", 1)
	a.crashApp()
	a.loadApp()
	w.advance(time.Minute)
	a.step(Cordon{Force: true})
	a.answer("1", HandlerDone{Outcome: protocol.Delayed, Drained: true})
	w.same("suspect", w.job("1").isSuspect(), false)
}

func TestShortSuspectsDoNotTakeARetryPeriodEach(t *testing.T) {
	const jobs = slotsPerSuspect // so that one runs at a time
	w := newWorld(t, nil)
	a := w.worker("a", concurrency(jobs))
	w.submit(w.producer(jobs), "", jobs)
	a.crashApp()
	w.advance(time.Minute) // all of them are due at once
	a.loadApp()
	for range 2 * placementRetry / time.Millisecond {
		w.advance(time.Millisecond)
		for _, id := range w.runningJobs() {
			a.finish(id, protocol.Confirmed)
		}
	}
	w.equal("confirmed", w.ctl.Stats().Confirmed, jobs)
}

func TestAWorkerAwaitsItsReplacementOnlyWhileItIsIdle(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", func(c *ConsumerConfig) { c.MaxJobs = 1 })
	awaited := func() time.Duration { return w.ctl.Stats().Bindings[0].AwaitsReplacementFor.Round(time.Minute) }
	w.advance(time.Minute)
	w.same("unused", awaited(), time.Duration(0))
	w.submit(w.producer(2), "j", 2)
	w.advance(2 * time.Minute)
	w.same("during its job", awaited(), time.Duration(0))
	a.finish("j1", protocol.Confirmed)
	w.advance(time.Minute)
	w.same("after it", awaited(), time.Minute)
}
