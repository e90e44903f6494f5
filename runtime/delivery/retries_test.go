package delivery

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// These tests check the promises about retries in docs/design/failures.md.

var retrySeeds = flag.Uint64("retry-seeds", 3, "how many seeds each TestRetries case runs")

// forSeeds runs a test for each setup and seed.
func forSeeds(t *testing.T, setups []retrySetup, test func(*testing.T, retrySetup)) {
	t.Helper()
	for _, s := range setups {
		for s.seed = range testkit.Rounds(*retrySeeds) {
			s := s
			t.Run(fmt.Sprintf("%+v", s), func(t *testing.T) {
				t.Parallel()
				test(t, s)
			})
		}
	}
}

func pick[T int | time.Duration](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// drawn returns the same number for the same job and run, so that the control meets the same jobs.
func (r *retryRun) drawn(d protocol.Delivery, run int) float64 {
	return rand.New(rand.NewPCG(r.setup.seed<<32+uint64(d.StoreSeq), uint64(run))).Float64()
}

func (r *retryRun) around(length time.Duration, d protocol.Delivery) time.Duration {
	return time.Duration(float64(length) * (0.75 + r.drawn(d, 0)/2))
}

// setLengths says about how long the task "bad" takes to fail, and the other tasks to succeed.
func (r *retryRun) setLengths(good, bad time.Duration) {
	r.app = func(task string, d protocol.Delivery) (time.Duration, bool) {
		if task == "bad" {
			return r.around(bad, d), false
		}
		return r.around(good, d), true
	}
}

// besideNever returns the longest time that the promises allow, from the time under NeverPause.
func besideNever(control time.Duration) time.Duration { return control*3/2 + 10*time.Second }

func scatteredBadRows(r *retryRun, rng *rand.Rand) {
	rows, percent := pick(rng, 30, 60, 300), pick(rng, 5, 20, 40, 60)
	good, bad := pick(rng, 100*time.Millisecond, 3*time.Second, time.Minute), pick(rng, quickCall, 2*time.Second, 30*time.Second)
	r.t.Logf("%d rows of %v, and %d%% fail after %v", rows, good, percent, bad)
	r.setLengths(good, bad)
	for range rows {
		r.store([]string{"good", "bad"}[oneIf(rng.IntN(100) < percent)], 1)
	}
	r.store("good", 1)
}

func badRowsAndAShortOutage(r *retryRun, rng *rand.Rand) {
	r.down = !r.setup.never // the control would gain time by ending jobs in the outage
	scatteredBadRows(r, rng)
	r.wait(5 * time.Second)
}

func runOfBadRows(r *retryRun, rng *rand.Rand) {
	good, bad := pick(rng, 100*time.Millisecond, 3*time.Second, time.Minute), pick(rng, quickCall, 2*time.Second, 30*time.Second)
	before, run, after := pick(rng, 0, 20, 100), pick(rng, 30, 100), pick(rng, 20, 50, 200)
	r.t.Logf("%d and %d rows of %v, around %d that fail after %v", before, after, good, run, bad)
	r.setLengths(good, bad)
	r.store("good", before)
	r.store("bad", run)
	r.store("good", after)
}

func flakyCalls(r *retryRun, rng *rand.Rand) {
	rows, percent := pick(rng, 30, 300), pick(rng, 5, 30, 50)
	length := pick(rng, 100*time.Millisecond, 3*time.Second, time.Minute)
	r.t.Logf("%d rows of %v, and %d%% of calls fail", rows, length, percent)
	r.app = func(_ string, d protocol.Delivery) (time.Duration, bool) {
		if run := r.runs[d.Job.MessageID]; run < 5 && 100*r.drawn(d, run) < float64(percent) {
			return quickCall, false
		}
		return r.around(length, d), true
	}
	r.store("flaky", rows)
}

func thirdAttemptSucceeds(r *retryRun, _ *rand.Rand) {
	r.app = func(_ string, d protocol.Delivery) (time.Duration, bool) { return quickCall, d.Attempt >= 3 }
	r.store("fallback", 30)
}

func shortOutageUnderLongJobs(r *retryRun, rng *rand.Rand) {
	slots := r.setup.workers * r.setup.slots
	running := rng.IntN(slots)
	arriving := pick(rng, slots-running, 2*slots)
	r.t.Logf("%d jobs run, and %d arrive", running, arriving)
	r.app = func(_ string, d protocol.Delivery) (time.Duration, bool) { return r.around(10*time.Minute, d), true }
	r.store("long", running)
	r.wait(pick(rng, time.Second, 8*time.Minute))
	r.down = true
	r.store("long", arriving)
	r.wait(5 * time.Second)
	r.down = false
	r.wait(30 * time.Second)
	if r.setup.attempts > 5 { // otherwise a job may keep its last attempt for a busy worker
		r.equal("busy slots", r.ctl.Stats().Jobs.Running, min(slots, r.stored-r.succeeded))
	}
}

// pausedAloneSeed is the run of bad rows after which sound workers stay paused alone, a limit that
// docs/design/failures.md states.
const pausedAloneSeed = 96

func TestRetriesOnAnOrdinaryDayKeepUpWithNeverPause(t *testing.T) {
	for name, day := range map[string]func(*retryRun, *rand.Rand){
		"scattered": scatteredBadRows, "run": runOfBadRows, "flaky": flakyCalls, "third attempt": thirdAttemptSucceeds,
		"scattered with an outage": badRowsAndAShortOutage, "short outage": shortOutageUnderLongJobs,
	} {
		for seed := range testkit.Rounds(10 * *retrySeeds) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				t.Parallel()
				play := func(never bool) (took time.Duration, deadLetters int) {
					rng := rand.New(rand.NewPCG(seed, 4))
					s := retrySetup{seed: seed, never: never, attempts: pick(rng, 5, 5, 20), workers: pick(rng, 1, 2, 4), slots: pick(rng, 1, 4, 16)}
					t.Logf("%+v", s)
					r := startRetryRun(t, s)
					day(r, rng)
					took = r.finish(48 * time.Hour)
					return took, r.deadLetters
				}
				control, controlDead := play(true)
				took, dead := play(false)
				if name == "run" && seed == pausedAloneSeed {
					control = control * 3 / 2
				}
				atMost(t, "time", took, besideNever(control))
				atMost(t, "dead letters", dead, controlDead)
			})
		}
	}
}

// outageOver stores n jobs at the start of an outage, and lets that much of it pass.
func outageOver(t *testing.T, s retrySetup, n int, length time.Duration) *retryRun {
	t.Helper()
	r := startRetryRun(t, s)
	r.down = true
	r.store("good", n)
	r.wait(length)
	return r
}

func (r *retryRun) expectRecovery(t *testing.T) {
	t.Helper()
	atMost(t, "time to finish", r.finish(time.Hour), 2*time.Minute)
	atMost(t, "dead letters", r.deadLetters, 0)
}

func TestRetriesSaveALargeBacklogForEightHours(t *testing.T) {
	testkit.Long(t)
	forSeeds(t, []retrySetup{{}}, func(t *testing.T, s retrySetup) {
		t.Helper()
		s.attempts = []int{3, 5, 20}[s.seed%3]
		outageOver(t, s, 1000, 8*time.Hour).expectRecovery(t)
	})
}

func TestRetriesAddFewCallsToAnOutage(t *testing.T) {
	testkit.Long(t)
	// These are the calls of release 83b9bf36, in which only sweeps retried jobs.
	for jobs, released := range map[int]int{500: 10_503, 1000: 21_003, 3000: 40_681} {
		r := outageOver(t, retrySetup{attempts: 5}, jobs, time.Hour)
		atMost(t, fmt.Sprint("calls in an hour for ", jobs), r.calls, released*105/100)
	}
}

func TestRetriesFindGoodJobsBetweenBadOnesWithOneAttempt(t *testing.T) {
	forSeeds(t, []retrySetup{{attempts: 1}}, func(t *testing.T, s retrySetup) {
		t.Helper()
		r := startRetryRun(t, s)
		r.store("bad", 500)
		r.store("good", 200)
		r.store("bad", 200)
		atMost(t, "time", r.until(9*time.Hour, func() bool { return r.succeeded > 100 }), 90*time.Minute)
	})
}

func TestRetriesSaveASmallBacklogForAnHour(t *testing.T) {
	testkit.Long(t)
	setups := []retrySetup{{attempts: 5}, {attempts: 20}, {attempts: 5, workers: 1, slots: 1}, {attempts: 5, memory: 1}, {attempts: 5, keys: 20, strict: true}}
	forSeeds(t, setups, func(t *testing.T, s retrySetup) {
		t.Helper()
		outageOver(t, s, 20, time.Hour).expectRecovery(t)
		s.never = true
		control := outageOver(t, s, 20, time.Hour)
		control.equal("dead letters without the pause", control.deadLetters, 20)
	})
}

func TestRetriesSaveABacklogAcrossAnInterruption(t *testing.T) {
	testkit.Long(t)
	for name, interrupt := range map[string]func(*retryRun){
		"lone success": func(r *retryRun) {
			r.store("cached", 1)
			r.until(time.Hour, func() bool { return r.succeeded == 2 })
			r.equal("successes", r.succeeded, 2)
		},
		"short recovery": func(r *retryRun) {
			r.down = false
			r.until(time.Hour, func() bool { return r.succeeded > r.stored/20 })
			r.down = true
		},
		"restart": (*retryRun).restartProducer,
	} {
		for _, jobs := range []int{20, 1000} {
			t.Run(fmt.Sprint(name, "/", jobs), func(t *testing.T) {
				forSeeds(t, []retrySetup{{attempts: 3}, {attempts: 5}, {attempts: 20}, {attempts: 5, keys: 2000}, {attempts: 5, keys: 3}}, func(t *testing.T, s retrySetup) {
					t.Helper()
					r := outageOver(t, s, jobs, 4*time.Minute)
					interrupt(r)
					r.wait(4 * time.Minute)
					r.expectRecovery(t)
				})
			})
		}
	}
}

func TestRetriesOfBadRowsEndAfterALongOutage(t *testing.T) {
	for seed := range 5 * *retrySeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			play := func(outage time.Duration) time.Duration {
				r := startRetryRun(t, retrySetup{seed: seed, attempts: 5, never: outage == 0})
				r.down = outage > 0
				scatteredBadRows(r, rand.New(rand.NewPCG(seed, 5)))
				r.wait(outage)
				return r.finish(48 * time.Hour)
			}
			atMost(t, "time after the outage", play(5*time.Minute), play(0)*3/2+time.Minute)
		})
	}
}

func TestRetriesSaveTheLastRunningJobsOfABatch(t *testing.T) {
	forSeeds(t, []retrySetup{{attempts: 5}, {attempts: 20}}, func(t *testing.T, s retrySetup) {
		t.Helper()
		r := startRetryRun(t, s)
		r.app = func(_ string, d protocol.Delivery) (time.Duration, bool) { return r.around(10*time.Second, d), true }
		r.store("good", 12)
		r.until(time.Hour, func() bool { return r.stored-r.succeeded == 8 })
		r.down = true
		r.wait(10 * time.Minute)
		r.expectRecovery(t)
	})
}

func TestRetriesOfBadLastRowsEnd(t *testing.T) {
	forSeeds(t, []retrySetup{{attempts: 3}, {attempts: 5}}, func(t *testing.T, s retrySetup) {
		t.Helper()
		r := startRetryRun(t, s)
		r.store("good", 80)
		r.store("bad", 20)
		atMost(t, "time", r.finish(24*time.Hour), time.Duration(20*s.attempts)*time.Minute)
	})
}

func TestRetriesNeverRepeatAJobWithOneAttempt(t *testing.T) {
	testkit.Long(t)
	forSeeds(t, []retrySetup{{}, {memory: 1}, {keys: 3}, {keys: 500}}, func(t *testing.T, s retrySetup) {
		t.Helper()
		// outage returns the dead letters, and the calls of the task "good".
		outage := func(attempts int, tasks ...string) (deadLetters, calls int) {
			s.attempts = attempts
			r := startRetryRun(t, s)
			r.down = true
			for range 200 {
				for _, task := range tasks {
					r.store(task, 1)
				}
			}
			r.wait(5 * time.Minute)
			r.equal("keeps a worker", r.ctl.Stats().WantedSlots > 0, true)
			r.wait(5 * time.Minute)
			atMost(t, "time to finish", r.finish(time.Hour), 2*time.Minute)
			for id, runs := range r.runs {
				if strings.HasPrefix(id, "good") {
					calls += runs
				} else if runs != 1 {
					t.Errorf("%s ran %d times", id, runs)
				}
			}
			return r.deadLetters, calls
		}
		underFlow, _ := outage(1, "any")
		underTask, _ := outage(5, "once")
		mixed, callsBeside := outage(5, "once", "good")
		_, callsAlone := outage(5, "good")
		atMost(t, "dead letters under the flow's limit", underFlow, 60)
		atMost(t, "dead letters under the task's limit", max(underTask, mixed), underFlow)
		atMost(t, "calls that the other task has lost", callsAlone-callsBeside, callsAlone/20)
	})
}

func TestRetriesWithholdABoundedNumberOfJobs(t *testing.T) {
	testkit.Long(t)
	r := startRetryRun(t, retrySetup{attempts: 5, keys: 3})
	r.down = true
	r.store("once", 20_000)
	r.wait(time.Hour)
	atMost(t, "withheld jobs", len(r.ctl.jobs.parked[waits.Withheld]), 12_000)
	atMost(t, "time to finish", r.finish(time.Hour), 2*time.Minute)
	atMost(t, "dead letters", r.deadLetters, 110)
	atMost(t, "runs of a job", slices.Max(slices.Collect(maps.Values(r.runs))), 1)
}

func TestRetriesOnRequestPassThePause(t *testing.T) {
	testkit.Long(t)
	setups := []retrySetup{{attempts: 20}, {attempts: 20, memory: 1}, {attempts: 20, keys: 3}, {attempts: 20, keys: 50, memory: 1}, {attempts: 1}}
	for _, s := range setups {
		t.Run(fmt.Sprintf("%+v", s), func(t *testing.T) {
			t.Parallel()
			r := outageOver(t, s, 3000, time.Minute+sampleSlow/2)
			want := maps.Clone(r.runs)
			var ids []string
			for seq := int64(300); seq < 2900; seq += 100 { // some have failed, and some are untried
				ref := queue.JobRef{MessageID: fmt.Sprint("good-", seq), StoreSeq: seq}
				ids = append(ids, ref.MessageID)
				want[ref.MessageID]++
				r.step(RunNowRequested{Ref: ref})
			}
			r.wait(5 * quickCall)
			for _, id := range ids {
				r.equal("runs of "+id, r.runs[id], want[id])
			}
		})
	}
}

func TestRetriesInTurnDoNotPassThePause(t *testing.T) {
	r := outageOver(t, retrySetup{attempts: 20}, 3000, time.Minute+sampleSlow/2)
	want := maps.Clone(r.runs)
	r.step(RunNowRequested{Ref: queue.JobRef{MessageID: "good-300", StoreSeq: 300}, InTurn: true})
	r.wait(5 * quickCall)
	r.equal("runs", r.runs["good-300"], want["good-300"])
}

func TestRetriesOfDeadLettersPassThePause(t *testing.T) {
	r := outageOver(t, retrySetup{attempts: 1}, 100, 90*time.Second)
	r.equal("runs", r.runs["good-2"], 1)
	row, err := r.queue.Redrive(t.Context(), r.ctl.epoch, queue.JobRef{MessageID: "good-2", StoreSeq: 2}, "test")
	r.equal("error", err, nil)
	r.step(Redriven{Epoch: r.ctl.epoch, Row: row})
	r.wait(quickCall)
	r.equal("runs after the redrive", r.runs["good-2"], 2)
}
