package delivery

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func (tw *testWorker) declare(id string, limits TaskLimits) {
	tw.cons.group.DeclareLimits(tw.w.now, tw.running[id].Run, limits)
}

func TestTaskLimitsDecideWhetherAFailureEndsAJob(t *testing.T) {
	const timedOut = "the handler ran past its task's timeout of 5s"
	// The steps end the task's last attempt. The value is the dead letter's reason, or "" for a retry.
	for steps, want := range map[string]string{
		"fail": "failed", "crash": "crashed", "wait": timedOut,
		"neighbour fail": "failed", "neighbour replace": "replaced", "neighbour wait": timedOut,
		"neighbour crash": "", "kill": "",
		"move fail connect": "failed", "move crash connect": "crashed", "neighbour move crash connect": "",
		"move wait connect": timedOut, "move connect wait": timedOut, "move wait fail connect": timedOut, "drop wait move connect": timedOut,
	} {
		for _, attempts := range []int32{1, 2} {
			t.Run(fmt.Sprint(steps, "/", attempts), func(t *testing.T) {
				w := newWorld(t, nil)
				a := w.worker("a", concurrency(2))
				p := w.producer(10)
				p.submit(newJob("1"))
				limits := TaskLimits{MaxAttempts: attempts, Timeout: 5 * time.Second}
				for range attempts - 1 {
					a.declare("1", limits)
					a.finish("1", protocol.Nacked)
					w.advance(time.Second)
				}
				a.declare("1", limits)
				w.advance(time.Second)
				for step := range strings.FieldsSeq(steps) {
					map[string]func(){
						"fail":  func() { a.answer("1", HandlerDone{Outcome: protocol.Nacked, Reason: "failed"}) },
						"crash": func() { a.answer("1", HandlerDone{Outcome: protocol.Nacked, Reason: "crashed", Interrupted: true}) },
						"replace": func() {
							a.answer("1", HandlerDone{Outcome: protocol.Nacked, Reason: "replaced", AskedReplacement: true})
						},
						"wait":      func() { w.advance(5 * time.Second) },
						"neighbour": func() { p.submit(newJob("2")) },
						"drop":      func() { w.fromWorker = func(*testWorker, protocol.FromWorker) bool { return false } },
						"move": func() {
							w.fromWorker = nil
							w.move(time.Second)
						},
						"connect": a.connect,
						"kill":    a.kill,
					}[step]()
				}
				w.advance(100 * time.Millisecond)
				if want == "" {
					w.same("ended", len(w.settled), 0)
					w.same("attempts", w.job("1").Attempts, attempts)
					return
				}
				w.equal("dead letters", w.ctl.Stats().DeadLettered, 1)
				w.same("reason", w.settled[0].Reason, want)
			})
		}
	}
}

func TestTaskLimitsCoverOnlyTheCrashOfAJobThatRanAlone(t *testing.T) {
	// The neighbour belongs to another flow, and the steps end, crash and hang are its own.
	for steps, alone := range map[string]bool{
		"start": true, "start restart": true, "neighbour start end": true, "neighbour crash start": true, "orphan gone start": true,
		"neighbour start": false, "neighbour start crash": false, "start neighbour crash": false, "neighbour start restart": false,
		"neighbour hang start": false, "neighbour hang start crash": false, "orphan start": false, "orphan start gone": false,
	} {
		t.Run(steps, func(t *testing.T) {
			r := featureRig{newGroupRig(t, concurrency(2), "f", "g").up("f", "g")}
			crash := HandlerDone{Outcome: protocol.Nacked, Interrupted: true}
			limits := TaskLimits{MaxAttempts: 2, Backoff: protocol.Backoff{Max: time.Hour}}
			for step := range strings.FieldsSeq(steps) {
				map[string]func(){
					"start": func() {
						r.deliver("f", "job")
						r.group.DeclareLimits(r.now, r.running["job"].Run, limits)
					},
					"neighbour": func() { r.deliver("g", "other") },
					"end":       func() { r.finish("other") },
					"crash":     func() { r.answer("other", crash) },
					"hang":      func() { r.beat(61*time.Second, "f", "g") },
					"restart":   func() { r.step(AppRestarted{}) },
					"orphan":    func() { r.step(HoldClaims{Flow: "g", Claims: []protocol.Claim{{MessageID: "other"}}}) },
					"gone":      func() { r.step(OrphansGone{}) },
				}[step]()
			}
			r.answer("job", crash)
			want := protocol.Settlement{SharedCrash: true}
			if alone {
				want = protocol.Settlement{MaxAttempts: 2, Backoff: &limits.Backoff}
			}
			got := r.flows["f"].acks[0]
			r.want("limits", want, protocol.Settlement{SharedCrash: got.SharedCrash, MaxAttempts: got.MaxAttempts, Backoff: got.Backoff})
		})
	}
}

func TestTaskLimitsSetOnlyTheFirstDeadline(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		pool, task, extendBefore, extendAfter, hungAt time.Duration
		reason                                        string
	}{
		"lower":           {pool: 20 * s, task: 8 * s, hungAt: 16 * s, reason: "task's timeout of 8s"},
		"passed":          {pool: 20 * s, task: s / 2, hungAt: 6 * s, reason: "task's timeout of 1s"},
		"only the pool's": {pool: 20 * s, hungAt: 40 * s, reason: "timeout of 20s"},
		"only the task's": {task: 2 * s, hungAt: 7 * s, reason: "task's timeout of 2s"},
		"extended after":  {pool: 20 * s, task: 2 * s, extendAfter: 29 * s, hungAt: 35 * s, reason: "task's timeout of 30s"},
		"extended before": {pool: 20 * s, task: 2 * s, extendBefore: 29 * s, hungAt: 50 * s, reason: "timeout of 30s"},
		"higher":          {pool: 20 * s, task: 30 * s, hungAt: 50 * s, reason: "task's timeout of 30s"},
	} {
		t.Run(name, func(t *testing.T) {
			r := featureRig{newGroupRig(t, func(cfg *ConsumerConfig) { cfg.HandlerTimeout = c.pool }, "f").up("f")}
			r.deliver("f", "job")
			start := r.now
			r.beat(s, "f")
			if c.extendBefore > 0 {
				r.step(ExtendTimeout{Run: 1, By: c.extendBefore})
			}
			r.group.DeclareLimits(r.now, 1, TaskLimits{Timeout: c.task})
			r.step(ExtendTimeout{Run: 1, By: c.extendAfter})
			for r.now < time.Hour && len(r.flows["f"].acks) == 0 {
				r.beat(s, "f")
			}
			r.want("hung at", c.hungAt, r.group.run(1).timeout.at-start)
			r.want("reason", "the handler ran past its "+c.reason, r.flows["f"].acks[0].Reason)
			_, ok := r.group.DeclareLimits(r.now, 1, TaskLimits{})
			r.want("declared after the timeout", false, ok)
		})
	}
}

func TestATimeoutRestartsOnlyBeforeTheJobHasBegun(t *testing.T) {
	const waited = 5 * time.Second
	declare := func(r featureRig) { r.group.DeclareLimits(r.now, 1, TaskLimits{Timeout: 10 * time.Second}) }
	for name, c := range map[string]struct {
		before, after func(featureRig)
		want          time.Duration
	}{
		"the pool's":     {want: waited + time.Minute},
		"the task's":     {after: declare, want: waited + 10*time.Second},
		"once declared":  {before: declare, want: 10 * time.Second},
		"once extended":  {before: func(r featureRig) { r.step(ExtendTimeout{Run: 1, By: time.Hour}) }, want: time.Hour},
		"once cancelled": {before: func(r featureRig) { r.group.run(1).cancelled = true }, want: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			r := featureRig{newGroupRig(t, concurrency(1), "f").up("f")}
			r.deliver("f", "job")
			start := r.now
			if c.before != nil {
				c.before(r)
			}
			for r.now < start+waited {
				r.beat(time.Second, "f")
			}
			r.step(RestartTimeout{Run: 1})
			if c.after != nil {
				c.after(r)
			}
			r.want("deadline", c.want, r.group.run(1).timeout.at-start)
		})
	}
}

func TestALongerTaskTimeoutIsAnExtension(t *testing.T) {
	for name, c := range map[string]struct {
		declared  []time.Duration
		cancelled bool
		want      time.Duration
	}{
		"counts from the start":    {declared: []time.Duration{time.Hour}, want: time.Hour},
		"lasts a day at most":      {declared: []time.Duration{math.MaxInt64}, want: maxExtension},
		"cannot be raised again":   {declared: []time.Duration{time.Hour, 2 * time.Hour}, want: time.Hour},
		"not after a cancellation": {declared: []time.Duration{time.Hour}, cancelled: true, want: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			r := featureRig{newGroupRig(t, concurrency(1), "f").up("f")}
			r.deliver("f", "job")
			r.beat(time.Second, "f")
			run := r.group.run(1)
			run.cancelled = c.cancelled
			for _, timeout := range c.declared {
				warning, _ := r.group.DeclareLimits(r.now, 1, TaskLimits{Timeout: timeout})
				r.want("warns of drains", true, strings.Contains(warning, "node drain"))
			}
			r.want("timeout", c.want, run.timeout.at-run.startedAt)
			r.want("a scale-down waits", !c.cancelled, r.group.running.lastExtended() == run)
		})
	}
}

func TestTaskLimitsReplaceTheBackoff(t *testing.T) {
	const s = time.Second
	for declared, waits := range map[protocol.Backoff][]time.Duration{
		{}:                             {s, 2 * s, 4 * s, 4 * s},
		{Initial: 10 * s, Max: 30 * s}: {10 * s, 20 * s, 30 * s},
		{Initial: 10 * s}:              {10 * s, 10 * s},
		{Max: s / 2}:                   {s / 2, s / 2},
		{Initial: math.MaxInt64, Max: math.MaxInt64}: {maxTaskBackoff},
	} {
		t.Run(fmt.Sprint(declared), func(t *testing.T) {
			w, a := runningJob(t, func(c *ControllerConfig) { c.BackoffMax = 4 * s })
			for _, wait := range waits {
				a.declare("1", TaskLimits{Backoff: declared})
				a.answer("1", HandlerDone{Outcome: protocol.Nacked})
				j := w.job("1")
				w.same("wait with the test's jitter", j.Due()-j.history.last.At, wait*3/4)
				w.advance(min(wait, time.Minute))
			}
		})
	}
}

func TestTaskLimitsHoldInAnOutage(t *testing.T) {
	const outage = 10 * time.Minute
	for _, keys := range []int{0, 3} {
		for _, wait := range []time.Duration{time.Second, 4 * time.Minute} {
			t.Run(fmt.Sprint(keys, "/", wait), func(t *testing.T) {
				limits := TaskLimits{MaxAttempts: 3, Backoff: protocol.Backoff{Initial: wait, Max: wait}}
				r := outageOver(t, retrySetup{attempts: 20, keys: keys, limits: limits}, 20, outage)
				for id, runs := range r.runs {
					atMost(t, "runs of "+id, runs, 1+int(outage/(wait/2)))
				}
				atMost(t, "time to finish", r.finish(time.Hour), wait+time.Minute)
				r.equal("dead letters", r.deadLetters, 0)
			})
		}
	}
}

func TestDeliveryMarksTheFlowsLastAttempt(t *testing.T) {
	for limit, want := range map[int][]bool{0: {false, false}, 1: {true}, 2: {false, true}} {
		w, a := runningJob(t, func(c *ControllerConfig) { c.MaxAttempts = limit })
		a.finish("1", protocol.Nacked)
		w.advance(time.Second)
		var got []bool
		for _, d := range a.starts {
			got = append(got, d.LastAttempt)
		}
		w.same(fmt.Sprint("with a limit of ", limit), got, want)
	}
}

func TestATaskPastItsTimeoutIsHungSoonerIfNoOtherJobRuns(t *testing.T) {
	const s = time.Second
	for neighbourEnds, want := range map[time.Duration]time.Duration{s: 7 * s, 15 * s: 17 * s, time.Hour: 62 * s} {
		r := featureRig{newGroupRig(t, concurrency(2), "f").up("f")}
		r.deliver("f", "job")
		r.deliver("f", "other")
		r.group.DeclareLimits(r.now, 1, TaskLimits{Timeout: 2 * s})
		r.step(ExtendTimeout{Run: 2, By: time.Hour})
		var waited time.Duration
		for ; waited < time.Hour && !r.group.run(1).overdue; waited += s {
			if waited == neighbourEnds {
				r.finish("other")
			}
			r.beat(s, "f")
		}
		r.want("hung after", want, waited)
	}
}
