package delivery

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// These tests check the promises about retries for a flow in which other jobs succeed.

// taskApp has the retries of `workpulling init --tasks`.
var taskApp = retrySetup{attempts: 150, backoffMax: 15 * time.Minute, heartbeat: 10 * time.Minute}

// whileDown calls do once in each period of the outage.
func (r *retryRun) whileDown(period time.Duration, do func()) {
	r.after(period, func() {
		if r.down {
			do()
			r.whileDown(period, do)
		}
	})
}

func (r *retryRun) healthyTask(period time.Duration) {
	r.whileDown(period, func() { r.store("cached", 1) })
}

func TestRetriesOfATaskAppOutlastAnOutage(t *testing.T) {
	testkit.Long(t)
	for name, load := range map[string]struct {
		backlog, arrivals, strictKeys int
		healthyEvery                  time.Duration
		tenants, cacheHits, restart   bool
	}{
		"one task":         {backlog: 200},
		"healthy schedule": {backlog: 200, healthyEvery: 20 * time.Second},
		"healthy task":     {backlog: 200, healthyEvery: 5 * time.Second},
		"arrivals":         {arrivals: 200, healthyEvery: 20 * time.Second},
		"lone job":         {backlog: 1, healthyEvery: 20 * time.Second},
		"restart":          {backlog: 200, healthyEvery: 20 * time.Second, restart: true},
		"strict keys":      {backlog: 200, strictKeys: 20},
		"one tenant":       {tenants: true},
		"cache hits":       {cacheHits: true},
	} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, []retrySetup{taskApp}, func(t *testing.T, s retrySetup) {
				t.Helper()
				outage := []time.Duration{8 * time.Hour, 25 * time.Minute, time.Minute}[s.seed%3]
				s.keys = load.strictKeys
				s.strict = s.keys > 0
				s.keyByType = !s.strict && s.seed%2 == 0
				r := startRetryRun(t, s)
				r.down = true
				r.store("mail", load.backlog)
				if load.healthyEvery > 0 {
					r.healthyTask(load.healthyEvery)
				}
				switch {
				case load.arrivals > 0:
					r.whileDown(outage/time.Duration(load.arrivals), func() { r.store("mail", 1) })
				case load.tenants:
					r.storeAs("mail", "mail", "key=broken", 200)
					r.whileDown(20*time.Second, func() { r.storeAs("cached", "mail", fmt.Sprint("key=k", r.rng.IntN(4)), 1) })
				case load.cacheHits:
					for range 300 {
						r.storeAs([]string{"mail", "cached"}[oneIf(r.rng.Float64() < 0.3)], "mail", "", 1)
					}
					r.whileDown(time.Minute, func() { r.storeAs("cached", "mail", "", 1) })
				}
				r.wait(outage - 10*time.Second)
				if load.restart {
					r.restartProducer()
				}
				r.wait(10 * time.Second)
				atMost(t, "time to finish", r.finish(time.Hour), 15*time.Minute)
				atMost(t, "dead letters", r.deadLetters, 0)
			})
		})
	}
}

func TestRetriesOfOneTaskDoNotHoldUpAnother(t *testing.T) {
	testkit.Long(t)
	for _, failsAfter := range []time.Duration{quickCall, 5 * time.Second} {
		for _, period := range []time.Duration{time.Second, time.Minute} {
			t.Run(fmt.Sprint(failsAfter, "/", period), func(t *testing.T) {
				longestWait := func(plainQueue bool) time.Duration {
					s := taskApp
					s.never = plainQueue
					s.keyByType = !plainQueue
					r := startRetryRun(t, s)
					r.app = func(task string, _ protocol.Delivery) (time.Duration, bool) {
						if task == "bad" {
							return failsAfter, false
						}
						return quickCall, true
					}
					r.store("bad", 200)
					var waits []time.Duration
					for r.now < 20*time.Minute {
						r.wait(period)
						r.store("good", 1)
						waits = append(waits, r.until(time.Hour, func() bool { return r.succeeded == r.stored-200 }))
					}
					return slices.Max(waits)
				}
				atMost(t, "longest wait", longestWait(false), min(longestWait(true), failsAfter)+time.Second)
			})
		}
	}
}

func TestRetriesOfAFailingTaskTakeOnlyTheirOwnTurns(t *testing.T) {
	const failsAfter = 5 * time.Second
	for name, c := range map[string]struct{ jobs, failures int }{
		"too few jobs to count as failing": {2, 2},
		"before it counts as failing":      {3, 3},
		"once it counts as failing":        {200, 24},
	} {
		t.Run(name, func(t *testing.T) {
			s := taskApp
			s.keyByType = true
			s.workers = 1
			s.slots = 2
			r := startRetryRun(t, s)
			r.app = func(task string, _ protocol.Delivery) (time.Duration, bool) {
				return map[string]time.Duration{"long": time.Hour, "short": quickCall, "bad": failsAfter}[task], task != "bad"
			}
			r.storeAs("long", "export", "", 1) // it holds the task's share of the slots
			r.store("bad", c.jobs)
			r.wait(time.Duration(c.failures) * failsAfter)
			r.storeAs("short", "export", "", 1)
			// A failing call has just begun, and the job may have to yield to one more.
			atMost(t, "wait", r.until(time.Hour, func() bool { return r.succeeded == 2 }), 2*failsAfter+quickCall)
		})
	}
}

func TestRetriesKeepADeclaredBackoff(t *testing.T) {
	testkit.Long(t)
	var setups []retrySetup
	for _, initial := range []time.Duration{10 * time.Second, 10 * time.Minute} {
		for _, attempts := range []int32{3, 12} {
			s := taskApp
			s.limits = TaskLimits{MaxAttempts: attempts, Backoff: protocol.Backoff{Initial: initial, Max: 16 * initial}}
			setups = append(setups, s)
		}
	}
	for name, c := range map[string]struct {
		interrupt func(*retryRun)
		survive   bool
	}{
		"healthy task": {func(r *retryRun) { r.healthyTask(r.setup.limits.Backoff.Initial / 10) }, false},
		"lone success": {func(r *retryRun) { r.store("cached", 1) }, true},
		"restart":      {(*retryRun).restartProducer, true},
	} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, setups, func(t *testing.T, s retrySetup) {
				t.Helper()
				s.keyByType = s.seed%2 == 0
				r := startRetryRun(t, s)
				declared := s.limits.Backoff
				notBefore := map[string]Now{}
				r.app = func(_ string, d protocol.Delivery) (time.Duration, bool) {
					if early := notBefore[d.Job.MessageID] - r.now; early > 0 {
						t.Fatalf("attempt %d of %s starts %v early", d.Attempt, d.Job.MessageID, early)
					}
					notBefore[d.Job.MessageID] = r.now + min(declared.Initial<<(d.Attempt-1), declared.Max)/2
					return quickCall, true
				}
				r.down = true
				r.store("charge", 60)
				r.wait(5 * declared.Initial)
				c.interrupt(r)
				r.wait(5 * declared.Initial)
				atMost(t, "time to finish", r.finish(24*time.Hour), declared.Max+time.Minute)
				if c.survive {
					atMost(t, "dead letters", r.deadLetters, 0)
				}
			})
		})
	}
}

func TestRetriesOnRequestEndADeclaredBackoff(t *testing.T) {
	limits := TaskLimits{MaxAttempts: 3, Backoff: protocol.Backoff{Initial: time.Hour}}
	r := outageOver(t, retrySetup{attempts: 20, limits: limits}, 60, time.Minute)
	j := r.job("good-61")
	r.equal("spared", r.ctl.jobs.parked[waits.Spared][j], true)
	r.step(RunNowRequested{Ref: j.Ref()})
	r.wait(quickCall)
	r.equal("runs", r.runs["good-61"], 2)
}

func TestRetriesEndAboutWhenEstimated(t *testing.T) {
	declares := taskApp
	declares.limits = TaskLimits{MaxAttempts: 30, Backoff: protocol.Backoff{Initial: time.Minute, Max: time.Hour}}
	forSeeds(t, []retrySetup{{attempts: 20}, taskApp, declares}, func(t *testing.T, s retrySetup) {
		t.Helper()
		r := startRetryRun(t, s)
		length := []time.Duration{quickCall, 10 * time.Minute}[s.seed%2]
		r.app = func(string, protocol.Delivery) (time.Duration, bool) { return length, false }
		r.store("bad", 1)
		r.until(time.Hour, func() bool { return r.ctl.Stats().FailingJob != "" })
		estimate := r.ctl.Stats().FailingJobRetriedFor
		r.equal("the job's own estimate", r.ctl.Progress(r.job("bad-2").Ref()).RetriesEnd, r.now+estimate)
		atMost(t, "error", (r.finish(100*time.Hour) - estimate).Abs(), estimate/6)
	})
}

func TestRetriesEndIsEstimatedForAnyLimit(t *testing.T) {
	for attempts, want := range map[int]bool{0: false, math.MaxInt: true} {
		r := outageOver(t, retrySetup{attempts: attempts}, 1, time.Minute)
		r.equal("has an end", r.ctl.Stats().FailingJobRetriedFor > time.Hour, want)
	}
}

func TestReasonsSayThatTheFlowCutsATasksAttempts(t *testing.T) {
	for declared, want := range map[int32]string{
		2:  "failed; response: text",
		15: "failed (the task declares 15 attempts, but the flow's maxAttempts allows only 2); response: text",
	} {
		w, a := runningJob(t, func(c *ControllerConfig) { c.MaxAttempts = 2 })
		failure := HandlerDone{Outcome: protocol.Nacked, Reason: "failed; response: text", MaxAttempts: declared}
		a.answer("1", failure)
		w.advance(time.Second)
		w.same("first failure", w.ctl.Progress(w.job("1").Ref()).LastFailure.Reason, want)
		a.answer("1", failure)
		w.advance(time.Second)
		w.same("dead letter", w.settled[0].Reason, want)
	}
}
