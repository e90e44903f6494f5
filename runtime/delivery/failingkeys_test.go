package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// addKeys submits n jobs for each of some keys.
func (p *appPool) addKeys(prefix string, keys, n int) {
	for key := range keys {
		p.source.submit(optionJobs(fmt.Sprint(prefix, key, "-"), n, fmt.Sprint("key=", prefix, key))...)
	}
}

func TestFailingKeysHoldUpNoOtherKey(t *testing.T) {
	testkit.Long(t)
	for name, tc := range map[string]struct {
		keys, jobs int
		took       time.Duration
		pauses     uint64
	}{
		"one key":       {keys: 1, jobs: 300, took: 500 * time.Millisecond},
		"nine keys":     {keys: 9, jobs: 40, took: appStep},
		"slow failures": {keys: 2, jobs: 100, took: 5 * time.Second},
		"many keys":     {keys: 20, jobs: 20, took: appStep, pauses: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newAppPool(t, 2, nil, concurrency(4))
			p.took = tc.took
			p.addKeys("fail", tc.keys, tc.jobs)
			p.runFor(27 * time.Second)
			p.took = appStep
			for i := range uint64(5) {
				p.source.submit(optionJob(fmt.Sprint("good", i), fmt.Sprint("key=good", i)))
				p.confirms(i+1, 3*appStep+sampleSlow*time.Duration(tc.pauses))
				p.runFor(time.Second)
			}
			st := p.ctl.Stats()
			p.equal("pauses, failing keys, dead letters", []any{st.Pauses, st.FailingKeys, st.DeadLetters}, []any{tc.pauses, tc.keys, 0})
		})
	}
}

// servesPromptly fails the test if the job of a healthy key has to wait at any time in a period.
func (p *appPool) servesPromptly(period time.Duration) {
	p.t.Helper()
	slow := p.took
	for end := p.now + period; p.now < end; p.runFor(700 * time.Millisecond) {
		id := fmt.Sprint("good", p.now)
		p.took = appStep
		p.source.submit(optionJob(id, "key=good"))
		p.took = slow
		p.confirms(p.ctl.settler.confirmed+1, 3*appStep)
	}
}

func TestFailingStrictKeysHoldUpNoOtherKey(t *testing.T) {
	t.Parallel()
	p := newAppPool(t, 1, func(c *ControllerConfig) { c.StrictKeys, c.MaxAttempts = true, 6 }, concurrency(4))
	p.took = 10 * time.Second
	p.addKeys("fail", 6, 3)
	p.runFor(45 * time.Second)
	p.equal("failing keys, name", []any{p.ctl.Stats().FailingKeys, p.troubledKeys()}, []any{6, TroubledKeys{Failing: "fail0"}})
	p.servesPromptly(3 * time.Minute)
	st := p.ctl.Stats()
	p.equal("dead letters, blocked and failing keys", []any{st.DeadLetters, st.BlockedKeys, st.FailingKeys}, []any{6, 6, 0})
}

func TestAStrictKeyFailsWithItsSecondAttempt(t *testing.T) {
	w := newWorld(t, strictKeys)
	a := w.worker("a", nil)
	w.producer(10).submit(optionJobs("", 2, "key=k")...)
	var failing []int
	for _, outcome := range []protocol.Outcome{protocol.Nacked, protocol.Nacked, protocol.Confirmed} {
		a.finish("1", outcome)
		w.advance(3 * time.Second)
		failing = append(failing, w.ctl.Stats().FailingKeys)
	}
	w.equal("failing keys, starts", []any{failing, a.order}, []any{[]int{0, 1, 0}, []string{"1", "1", "1", "2"}})
}

func TestAnAbandonedHandlerDoesNotEndTheTrialsOfOtherKeys(t *testing.T) {
	w := newWorld(t, strictKeys)
	a := w.worker("a", func(c *ConsumerConfig) { c.Concurrency, c.HandlerTimeout = 2, time.Minute })
	p := w.producer(10)
	for _, key := range []string{"hangs", "recovers"} {
		p.submit(optionJob(key, "key="+key))
		for range 2 {
			a.finish(key, protocol.Nacked)
			w.advance(3 * time.Second)
		}
		if key == "hangs" {
			w.advance(5 * time.Minute)
		}
	}
	a.finish("recovers", protocol.Confirmed)
	w.advance(time.Second)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 1)
}

func restartAfter(timeout time.Duration) func(*ConsumerConfig) {
	return func(c *ConsumerConfig) {
		c.Concurrency, c.HandlerTimeout, c.HangPolicy, c.RestartHung = 4, timeout, protocol.HangRestart, true
	}
}

func TestAHangingKeyLeavesAWorkerToOthers(t *testing.T) {
	testkit.Long(t)
	for name, tc := range map[string]struct {
		workers, keys int
		flow          func(*ControllerConfig)
	}{
		"one key":      {workers: 2, keys: 1},
		"more workers": {workers: 4, keys: 1},
		"strict keys":  {workers: 2, keys: 6, flow: strictKeys},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newAppPool(t, tc.workers, tc.flow, restartAfter(2*time.Second))
			p.restartTakes = 5 * time.Second
			p.addKeys("hang", tc.keys, 50)
			p.runFor(40 * time.Second)
			before := p.ctl.Stats().Abandoned
			p.servesPromptly(time.Minute)
			p.equal("the trials go on", p.ctl.Stats().Abandoned >= before+5, true)
		})
	}
}

func TestAHangingKeyRestartsTheOnlyWorkerOnceAMinute(t *testing.T) {
	t.Parallel()
	p := newAppPool(t, 1, func(c *ControllerConfig) { c.StrictKeys, c.MaxAttempts = true, 4 }, restartAfter(2*time.Second))
	p.addKeys("hang", 1, 1)
	p.restartTakes = time.Second
	p.runFor(time.Minute)
	p.equal("calls", p.calls, 2)
	for range 180 {
		if p.ctl.Stats().DeadLetters == 0 {
			p.equal("keys", p.troubledKeys(), TroubledKeys{Failing: "hang0"})
		}
		p.runFor(time.Second / 2)
	}
	p.equal("calls, dead letters", []any{p.calls, p.ctl.Stats().DeadLetters}, []any{4, 1})
}

func TestAKeyWhoseHandlersStopAtTheirTimeoutDoesNotHang(t *testing.T) {
	const timeout, killAfter = 5 * time.Second, 2 * time.Second
	forSeeds(t, []retrySetup{taskApp}, func(t *testing.T, s retrySetup) {
		t.Helper()
		s.keyByType = true
		s.workers = 1
		s.limits.Timeout = timeout
		r := startRetryRun(t, s)
		r.app = func(task string, _ protocol.Delivery) (time.Duration, bool) {
			if task == "slow" {
				return timeout + killAfter, false
			}
			return quickCall, true
		}
		r.storeAs("slow", "fetch", "", 4)
		r.wait(30 * time.Second)
		r.equal("failing keys", r.ctl.Stats().FailingKeys, 1)
		r.storeAs("good", "fetch", "", 1)
		atMost(t, "wait", r.until(time.Hour, func() bool { return r.succeeded == 2 }), timeout+killAfter)
	})
}

func TestAFailingKeyIsVisibleAndRecovers(t *testing.T) {
	p := newAppPool(t, 2, nil, concurrency(4))
	p.outage = true
	p.addKeys("tenant", 1, 200)
	p.runFor(10 * appStep)
	st := p.ctl.Stats()
	p.equal("keys, reason, stall", []any{st.FailingKeys, st.KeyFailure, st.Stall}, []any{1, "nacked", ""})
	p.equal("the key is listed as failing", p.ctl.BusiestKeys(1)[0].Failing, true)
	blocked, _ := p.ctl.ListJobs(JobFilter{Phase: JobBlocked}, 150, 1)
	p.equal("cause", blocked[0].Wait, waits.KeyFailing)
	p.equal("slots used and wanted for 200 jobs", []int{st.InFlight, st.WantedSlots}, []int{6, 7})

	p.outage = false
	p.confirms(100, time.Second)
	p.equal("failing keys", p.ctl.Stats().FailingKeys, 0)
}

func TestAFailingKeyLeavesAQuarterOfTheSlotsAndWantsNoMoreWorkers(t *testing.T) {
	for slots, want := range map[int]int{1: 1, 2: 1, 3: 2, 4: 3, 5: 4, 7: 6, 8: 6, 40: 30} {
		t.Run(fmt.Sprint(slots), func(t *testing.T) {
			r := startRetryRun(t, retrySetup{attempts: 20, workers: 1, slots: slots, keyByType: true})
			r.setLengths(quickCall, time.Second)
			r.store("bad", 1000)
			r.wait(15 * time.Second)
			st := r.ctl.Stats()
			r.equal("failing keys, slots used and wanted", []int{st.FailingKeys, st.InFlight, st.WantedSlots}, []int{1, want, want + 1})
		})
	}
}

func TestAKeyFailsAgainWhenOnlyItsRetriesAreLeft(t *testing.T) {
	for bad, wantFailing := range map[int]int{2: 0, 100: 1} {
		t.Run(fmt.Sprint(bad), func(t *testing.T) {
			s := taskApp
			s.keyByType = true
			r := startRetryRun(t, s)
			r.storeAs("bad", "task", "", bad)
			r.storeAs("good", "task", "", 20)
			r.until(time.Hour, func() bool { return r.succeeded == 21 })
			r.wait(10 * time.Minute)
			r.equal("failing keys", r.ctl.Stats().FailingKeys, wantFailing)
		})
	}
}

func TestTheReportedJobHasTheLatestError(t *testing.T) {
	r := startRetryRun(t, taskApp)
	r.store("bad", 1)
	r.wait(time.Hour)
	reported := func() string { return r.ctl.Stats().FailingJobFailure.Type }
	r.equal("an old bad job", reported(), "bad")
	r.down = true
	r.store("mail", 2)
	r.wait(10 * time.Second)
	r.equal("in another task's outage", reported(), "mail")
	r.down = false
	r.until(time.Hour, func() bool { return r.succeeded == 3 })
	r.equal("after the outage", reported(), "bad")
}

func TestOutageWithKeysCostsFewCallsAndNoDeadLetter(t *testing.T) {
	testkit.Long(t)
	for name, tc := range map[string]struct {
		keys, jobs int
		strict     bool
	}{
		"one key":            {keys: 1, jobs: 500},
		"a few keys":         {keys: 9, jobs: 50},
		"a few strict keys":  {keys: 9, jobs: 50, strict: true},
		"many strict keys":   {keys: 200, jobs: 3, strict: true},
		"a few single jobs":  {keys: 9, jobs: 1},
		"many keys":          {keys: 50, jobs: 10},
		"a key for each job": {keys: 500, jobs: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newAppPool(t, 3, func(c *ControllerConfig) { c.MaxAttempts, c.StrictKeys = 3, tc.strict }, concurrency(4))
			p.addKeys("before", 1, 5)
			p.confirms(5, time.Second)
			p.outage, p.calls = true, 0
			p.addKeys("good", tc.keys, tc.jobs)
			p.runFor(20 * time.Second)
			limit := 250 + min(tc.keys, breakerKeys)*(breakerFailures+4)
			if tc.keys < breakerKeys && !tc.strict { // they pause no worker, so only the back-off limits their calls
				limit = 6 * tc.keys * tc.jobs
			}
			if p.calls > limit {
				t.Errorf("%d calls during the outage", p.calls)
			}
			if st := p.ctl.Stats(); st.Stall == "" && st.FailingKeys == 0 {
				t.Error("the outage is not reported")
			}
			p.outage = false
			p.confirms(uint64(5+tc.keys*tc.jobs), 35*time.Second)
			st := p.ctl.Stats()
			p.equal("stall and failing keys", []any{st.Stall, st.FailingKeys}, []any{"", 0})
		})
	}
}

func TestHopelessJobsOfAKeyEnd(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 5 })
	w.worker("a", nil).serve(nackAll)
	w.producer(10).submit(optionJobs("", 5, "key=k")...)
	w.advance(time.Hour)
	st := w.ctl.Stats()
	w.equal("dead letters, failing keys", []any{st.DeadLetters, st.FailingKeys}, []any{5, 0})
}

func TestAGoodJobBehindFailingOnesOfItsKeyRuns(t *testing.T) {
	t.Parallel()
	p := newAppPool(t, 1, nil, concurrency(4))
	p.source.submit(optionJobs("fail", 600, "key=k")...)
	p.source.submit(optionJob("good", "key=k"))
	p.confirms(1, 35*time.Second)
}

func TestAPausedPoolSamplesByPriority(t *testing.T) {
	p := newAppPool(t, 1, nil, concurrency(4))
	p.source.submit(optionJobs("fail", 200, "priority=low")...)
	p.runFor(time.Second)
	p.equal("paused", len(paused(p.world)), 1)
	p.source.submit(optionJob("good", "priority=high"))
	p.source.submit(optionJobs("fail-later", 200, "priority=low")...)
	p.confirms(1, sampleFast+2*appStep)
}

func TestABrokenRevisionIsPausedDespiteFewKeys(t *testing.T) {
	for name, workedBefore := range map[string]bool{"a new revision": false, "one that has worked": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			source := w.producer(10)
			w.revised("old", "r1", nil).serve(confirmAll)
			source.submit(optionJob("before", "key=k"))
			broken := w.revised("new", "r2", nil)
			if workedBefore {
				broken.serve(confirmAll)
				source.submit(optionJobs("before", 4, "key=k")...)
			}
			broken.serve(nackAll)
			for i := range 100 {
				source.submit(optionJob(fmt.Sprint(i), "key=k"))
				w.advance(100 * time.Millisecond)
			}
			st := w.ctl.Stats()
			w.equal("paused, failing keys", []any{len(st.Paused), st.FailingKeys}, []any{1, 0})
			w.equal("revision", st.Paused[0].Revision, "r2")
		})
	}
}

func TestAFullKeyRefusesOnlyItsOwnJobs(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.KeyMaxJobs = 3 })
	a, p := w.worker("a", nil), w.producer(4)
	p.submit(optionJobs("k", 20, "key=k")...)
	w.equal("stored, refused, full keys", []int{len(p.stored), len(p.refused), w.ctl.Stats().FullKeys}, []int{3, 17, 1})
	w.equal("refusal", []any{p.refused[0].Code, p.refused[0].Key}, []any{protocol.RefusedQueueFull, "k"})

	p.submit(optionJob("k1", "key=k"), optionJob("other", "key=other"), newJob("plain"))
	w.equal("a repeat and jobs of other keys", len(p.stored), 6)
	w.reload()
	p.submit(optionJob("k4", "key=k"))
	w.equal("full after a load", w.ctl.Stats().FullKeys, 1)
	w.advance(time.Second)
	a.serve(confirmAll)
	w.advance(time.Minute)
	before := len(p.stored)
	p.submit(optionJob("k21", "key=k"))
	w.equal("stored once the key has room", len(p.stored), before+1)
}

func TestExpiryOfAJobThatHasStarted(t *testing.T) {
	fail := func(w *world, a *testWorker) { a.finish("1", protocol.Nacked); w.advance(10 * time.Millisecond) }
	for name, tc := range map[string]struct {
		expireRetries bool
		interrupt     func(*world, *testWorker)
		reason        string // empty if the job runs again
	}{
		"failed":                  {false, fail, ""},
		"failed, and may not run": {true, fail, "the job expired before its retry; last failure: nacked"},
		"failed before a restart": {true, func(w *world, a *testWorker) {
			fail(w, a)
			w.boot(func(c *ControllerConfig) { c.ExpireRetries = true })
			a.connect()
		}, "the job expired before its retry"},
		"lost its worker after the expiry": {true, func(w *world, a *testWorker) {
			w.advance(2 * time.Second)
			a.kill()
			w.worker("b", nil)
		}, "the job expired before its retry; last failure: the worker was lost while it ran the job"},
		"delayed": {false, func(_ *world, a *testWorker) { a.finish("1", protocol.Delayed) }, "the job expired while it waited, and may have started before"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(c *ControllerConfig) { c.ExpireRetries, c.BackoffInitial = tc.expireRetries, 10*time.Second })
			a := w.worker("a", nil)
			w.producer(1).submit(optionJob("1", "expires=1s"))
			tc.interrupt(w, a)
			w.advance(time.Minute)
			if tc.reason == "" {
				w.equal("starts", a.order, []string{"1", "1"})
				return
			}
			w.equal("starts and reason", []any{len(a.order), w.settled[0].Reason}, []any{1, tc.reason})
		})
	}
}

func TestAJobThatKeepsFailingIsReportedUntilItEnds(t *testing.T) {
	for name, end := range map[string]protocol.Outcome{"succeeds": protocol.Confirmed, "is rejected": protocol.Rejected, "runs out of attempts": protocol.Nacked} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 6 })
			outcome, tries := protocol.Nacked, 0
			w.worker("a", nil).serve(func(protocol.Delivery) protocol.Outcome {
				tries++
				return outcome
			})
			w.producer(1).submit(newJob("bad"))
			for tries < 3 {
				w.equal("before its third failure", w.ctl.Stats().FailingJob, "")
				w.advance(100 * time.Millisecond)
			}
			w.equal("after it", w.ctl.Stats().FailingJob, "bad")
			outcome = end
			w.advance(5 * time.Minute)
			w.equal("after its end", w.ctl.Stats().FailingJob, "")
		})
	}
}

func TestAJobThatKeepsTimingOutIsReported(t *testing.T) {
	w := newWorld(t, nil)
	outcome := protocol.Abandoned
	w.worker("a", nil).serve(func(protocol.Delivery) protocol.Outcome { return outcome })
	w.producer(1).submit(newJob("slow"))
	w.equal("after one timeout", w.ctl.Stats().TimingOutJob, "")
	w.advance(2 * time.Second)
	st := w.ctl.Stats()
	w.equal("after two", st.TimingOutJob+" in "+st.TimingOutPool, "slow in pool")
	outcome = protocol.Confirmed
	w.advance(time.Minute)
	w.equal("after its success", w.ctl.Stats().TimingOutJob, "")
}
