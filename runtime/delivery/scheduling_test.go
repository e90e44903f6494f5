package delivery

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// optionJob returns a job with options, which are written as in "key=a delay=5s".
func optionJob(id, options string) protocol.Job {
	j := newJob(id)
	j.Headers = map[string]string{}
	for option := range strings.FieldsSeq(options) {
		name, value, _ := strings.Cut(option, "=")
		j.Headers["workpulling-"+name] = value
	}
	return j
}

// optionJobs returns the jobs prefix1 to prefixN.
func optionJobs(prefix string, n int, options string) (jobs []protocol.Job) {
	for i := range n {
		jobs = append(jobs, optionJob(fmt.Sprint(prefix, i+1), options))
	}
	return jobs
}

func strictKeys(c *ControllerConfig) { c.StrictKeys = true }

func (w *world) reconfigure(edit func(*ControllerConfig)) {
	cfg := w.ctl.cfg
	edit(&cfg)
	w.step(Reconfigure{Config: cfg})
	w.run()
}

// reload makes the Controller load its queue again, as it does after an outage.
func (w *world) reload() {
	w.ctl.Take(w.now, Tick{})
	w.ctl.reload(w.now)
	w.step(Tick{})
	w.run()
}

// runningJobs returns the ids of the running handlers of all workers, sorted.
func (w *world) runningJobs() (ids []string) {
	for _, tw := range w.workers {
		ids = slices.AppendSeq(ids, mapsKeys(tw.running))
	}
	slices.Sort(ids)
	return ids
}

// finishSlowly confirms n jobs of a worker with one slot, each after a second.
func (tw *testWorker) finishSlowly(n int) {
	for range n {
		tw.w.advance(time.Second)
		tw.finish(tw.order[len(tw.order)-1], protocol.Confirmed)
	}
}

func countPrefix(ids []string, prefix string) (n int) {
	for _, id := range ids {
		n += oneIf(strings.HasPrefix(id, prefix))
	}
	return n
}

func TestScheduledJobStartsAtItsTime(t *testing.T) {
	stepClock := func(by time.Duration) func(*world) {
		return func(w *world) { w.step(ClockSet{Wall: w.ctl.wall(w.now).Add(by)}) }
	}
	for name, tc := range map[string]struct {
		meanwhile func(*world)
		wait      time.Duration
	}{
		"undisturbed":     {func(*world) {}, 2 * time.Minute},
		"restart":         {func(w *world) { w.restart(); w.workers[0].connect() }, 2 * time.Minute},
		"reload":          {(*world).reload, 2 * time.Minute},
		"clock set back":  {stepClock(-time.Minute), 3 * time.Minute},
		"clock set ahead": {stepClock(time.Minute), time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			a := w.worker("a", nil)
			w.producer(10).submit(optionJob("1", "delay=2m"))
			tc.meanwhile(w)
			w.advance(tc.wait - time.Nanosecond)
			w.equal("started early", a.order, []string{})
			w.advance(time.Nanosecond)
			w.equal("started", a.order, []string{"1"})
		})
	}
}

func TestJobThatFellDueDuringAnOutageRuns(t *testing.T) {
	w := newWorld(t, nil)
	w.producer(10).submit(optionJob("1", "delay=1s"), optionJob("2", "delay=1s key=a"))
	w.now += time.Hour
	w.restart()
	w.equal("started", len(w.worker("a", nil).serve(confirmAll).order), 2)
}

func TestPrioritiesShareTheStarts(t *testing.T) {
	for name, normal := range map[string]string{"normal jobs have a key": "key=a", "normal jobs have no option": ""} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.producer(100).submit(slices.Concat(
				optionJobs("low", 100, "priority=low"), optionJobs("normal", 100, normal), optionJobs("high", 100, "priority=high"))...)
			first := w.worker("a", nil).serve(confirmAll).order[:5*21]
			got := []int{countPrefix(first, "high"), countPrefix(first, "normal"), countPrefix(first, "low")}
			w.equal("high, normal, low", got, []int{80, 20, 5})
			w.equal("confirmed", w.ctl.Stats().Confirmed, 300)
		})
	}
}

// The one job that runs holds its key's share, but has ended when the next can start.
func TestAKeyGivesUpNoTurnWhileTheFlowIsAtItsLimit(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxConcurrency = 1 })
	w.producer(100).submit(slices.Concat(
		optionJobs("normal", 40, "key=a"), optionJobs("own", 10, "key=a priority=low"), optionJobs("other", 10, "key=b priority=low"))...)
	a := w.worker("a", func(c *ConsumerConfig) { c.Concurrency = 2 })
	a.finishSlowly(39)
	w.equal("low jobs of each key", []int{countPrefix(a.order, "own"), countPrefix(a.order, "other")}, []int{4, 4})
}

func TestRetryKeepsItsPriority(t *testing.T) {
	w := newWorld(t, nil)
	w.producer(10).submit(append(optionJobs("normal", 5, ""), optionJob("high", "priority=high"))...)
	a := w.worker("a", nil)
	a.finish("high", protocol.Nacked)
	a.finishSlowly(1)
	w.equal("order", a.order, []string{"high", "normal1", "high"})
}

func TestNewJobOvertakesThosePrefetchedAtAWorker(t *testing.T) {
	for name, tc := range map[string]struct {
		earlier, late string
		oldWorker     bool
		position      int
	}{
		"high behind plain jobs":         {"", "priority=high", false, 1},
		"high at a worker without slots": {"", "priority=high", true, 1},
		"another key's first job":        {"key=big", "key=small", false, 2},
		"a key behind plain jobs":        {"", "key=small", false, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			if tc.oldWorker {
				w.fromWorker = withoutSlots
			}
			a, p := w.worker("a", nil), w.producer(100)
			p.submit(optionJobs("earlier", 100, tc.earlier)...)
			w.advance(time.Second)
			p.submit(optionJob("late", tc.late))
			a.finishSlowly(4)
			if at := slices.Index(a.order, "late"); at < 0 || at > tc.position+oneIf(tc.oldWorker) {
				t.Errorf("started in the order %v", a.order)
			}
			a.serve(confirmAll)
			w.advance(time.Second)
			w.equal("starts, confirmed", []any{len(a.order), w.ctl.Stats().Confirmed}, []any{101, 101})
		})
	}
}

func TestHighJobsAlwaysGoNextWhileTheyAreRare(t *testing.T) {
	w := newWorld(t, nil)
	a, p := w.worker("a", nil), w.producer(100)
	p.submit(optionJobs("normal", 100, "key=a")...)
	for i := range 40 {
		id := fmt.Sprint("high", i)
		p.submit(optionJob(id, "priority=high"))
		a.finishSlowly(1)
		w.equal("running", w.runningJobs(), []string{id})
		a.finishSlowly(1)
	}
}

func TestPrefetchFollowsTheLengthOfJobs(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.producer(100).submit(optionJobs("", 200, "key=a")...)
	w.equal("in flight at first", w.ctl.Stats().InFlight, 1)
	for range 60 {
		a.finish(a.order[len(a.order)-1], protocol.Confirmed)
		w.advance(time.Millisecond)
	}
	if n := w.ctl.Stats().InFlight; n < 20 {
		t.Errorf("%d jobs are in flight while jobs take 1 ms", n)
	}
	w.advance(200 * time.Millisecond)
	w.equal("in flight behind a long job", w.ctl.Stats().InFlight, 1)
}

func TestRecallsStarveNoJob(t *testing.T) {
	w := newWorld(t, nil)
	w.producer(100).submit(slices.Concat(
		optionJobs("high", 300, "priority=high"), optionJobs("long", 100, "key=a"), optionJobs("low", 20, "priority=low"))...)
	a := w.worker("a", nil).serve(func(d protocol.Delivery) protocol.Outcome {
		if strings.HasPrefix(d.Job.MessageID, "long") {
			return 0
		}
		return protocol.Confirmed
	})
	a.finishSlowly(40)
	if low := countPrefix(a.order, "low"); low < 5 {
		t.Errorf("%d low jobs beside 40 normal ones", low)
	}
}

func TestLimitsBoundTheRunningJobs(t *testing.T) {
	for name, tc := range map[string]struct {
		limit func(*ControllerConfig)
		want  string
	}{
		"per key": {func(c *ControllerConfig) { c.KeyConcurrency = 2 }, "[a1 a2 b1 b2 none1 none2 none3]"},
		"strict":  {strictKeys, "[a1 b1 none1 none2 none3]"},
		"flow":    {func(c *ControllerConfig) { c.MaxConcurrency = 3 }, "[a1 b1 none1]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.producer(20).submit(slices.Concat(optionJobs("a", 4, "key=a"), optionJobs("b", 4, "key=b"), optionJobs("none", 3, ""))...)
			w.reconfigure(tc.limit)
			w.worker("x", concurrency(6))
			w.worker("y", concurrency(6))
			w.advance(time.Second)
			w.equal("running", w.runningJobs(), tc.want)
			running := len(w.runningJobs())
			w.equal("counts", w.ctl.Stats().Jobs, JobCounts{Running: running, Blocked: 11 - running})
			w.equal("wanted slots", w.ctl.Stats().WantedSlots, running)

			w.boot(tc.limit)
			w.producer(10).submit(optionJob("a5", "key=a"))
			w.workers[1].connect()
			w.advance(time.Second)
			w.workers[0].connect()
			w.equal("running after a restart", w.runningJobs(), tc.want)

			w.reconfigure(func(c *ControllerConfig) { *c = DefaultControllerConfig() })
			w.equal("running without limits", len(w.runningJobs()), 12)
		})
	}
}

func TestCancelledJobThatMayStillRunHoldsItsKeyAfterARestart(t *testing.T) {
	limit := func(c *ControllerConfig) { c.KeyConcurrency = 1 }
	w := newWorld(t, limit)
	w.worker("a", nil)
	w.producer(10).submit(optionJob("1", "key=k"))
	w.step(CancelRequested{Refs: []queue.JobRef{{MessageID: "1", StoreSeq: 1}}})
	w.run()
	w.boot(limit)
	w.worker("b", nil)
	w.producer(10).submit(optionJob("2", "key=k"))
	w.equal("running", w.runningJobs(), []string{"1"})
}

func TestRateLimitSpacesTheStarts(t *testing.T) {
	for _, rate := range []float64{0.5, 10, 400} {
		t.Run(fmt.Sprint(rate), func(t *testing.T) {
			w := newWorld(t, func(c *ControllerConfig) { c.StartsPerSecond = rate })
			a := w.worker("a", concurrency(4)).serve(confirmAll)
			w.advance(time.Minute) // a pause earns no burst
			w.submit(w.producer(100), "", int(rate*10))
			w.advance(4 * time.Second)
			w.equal("starts", len(a.order), int(rate*4)+1)
			w.reconfigure(func(c *ControllerConfig) { c.StartsPerSecond = 0 })
			w.equal("starts without the limit", len(a.order), int(rate*10))
		})
	}
}

func TestStreamOfHighJobsAtTheRateLimitStarvesNoPlainJob(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.StartsPerSecond = 1 })
	a, p := w.worker("a", concurrency(4)).serve(confirmAll), w.producer(100)
	p.submit(optionJob("later", "delay=1h"))
	w.submit(p, "plain", 20)
	for i := range 42 {
		w.advance(time.Second / 2)
		p.submit(optionJob(fmt.Sprint("high", i), "priority=high"))
		w.advance(time.Second / 2)
	}
	w.equal("plain starts: the first, and four in each round", countPrefix(a.order, "plain"), 9)
}

func TestRateLimitCountsStartsNotDeliveries(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.StartsPerSecond = 1 })
	a := w.worker("a", nil)
	w.submit(w.producer(100), "", 30)
	w.advance(20 * time.Second)
	a.serve(confirmAll)
	w.advance(2500 * time.Millisecond)
	w.equal("starts after a long job", len(a.order), 4)
}

func TestLimitedFlowUsesEverySlotOfAWorkerThatReportsNone(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxConcurrency = 6 })
	w.fromWorker = withoutSlots
	w.worker("a", concurrency(4))
	w.submit(w.producer(100), "", 30)
	w.advance(time.Second)
	w.equal("running", len(w.runningJobs()), 4)
	w.worker("b", concurrency(4))
	w.advance(time.Second)
	w.equal("with a second worker", w.ctl.Stats().Jobs, JobCounts{Running: 5, Runnable: 1, Blocked: 24})
}

func TestStrictKeyWaitsForItsOldestJob(t *testing.T) {
	for name, interrupt := range map[string]func(w *world, a *testWorker){
		"failure":     func(_ *world, a *testWorker) { a.finish("1", protocol.Nacked) },
		"retry-after": func(_ *world, a *testWorker) { a.finish("1", protocol.Delayed) },
		"hand-back":   func(_ *world, a *testWorker) { a.finish("1", protocol.HandedBack) },
		"worker loss": func(_ *world, a *testWorker) { a.kill() },
		"failure and restart": func(w *world, a *testWorker) {
			a.finish("1", protocol.Nacked)
			w.boot(strictKeys)
			a.connect()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, strictKeys)
			a := w.worker("a", concurrency(4))
			w.producer(10).submit(optionJob("1", "key=k priority=low"), optionJob("2", "key=k priority=high"))
			w.advance(time.Second)
			interrupt(w, a)
			w.worker("b", concurrency(4))
			w.advance(5 * time.Second)
			w.equal("running", w.runningJobs(), []string{"1"})
		})
	}
}

func TestScheduledJobHoldsItsStrictKey(t *testing.T) {
	w := newWorld(t, strictKeys)
	a := w.worker("a", concurrency(4)).serve(confirmAll)
	w.producer(10).submit(optionJob("1", "key=k delay=1h"), optionJob("2", "key=k"), optionJob("3", "key=other"))
	st := w.ctl.Stats()
	w.equal("counts, wanted", []any{st.Jobs, st.WantedSlots}, []any{JobCounts{Scheduled: 1, Blocked: 1}, 0})
	w.step(RunNowRequested{Ref: queue.JobRef{MessageID: "1", StoreSeq: 1}})
	w.run()
	w.equal("order", a.order, []string{"3", "1", "2"})
}

func TestAbandonedAttemptHoldsItsLimit(t *testing.T) {
	for name, limit := range map[string]func(*ControllerConfig){
		"key": strictKeys, "flow": func(c *ControllerConfig) { c.MaxConcurrency = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, limit)
			a := w.worker("a", func(c *ConsumerConfig) { c.HandlerTimeout = time.Second })
			w.producer(10).submit(optionJobs("", 2, "key=k")...)
			b := w.worker("b", nil).serve(confirmAll)
			w.advance(time.Minute)
			w.equal("started beside the hung handler", b.order, []string{})
			w.equal("a stall that names the pod", strings.Contains(w.ctl.Stats().Stall, "abandoned handler on a"), name == "flow")
			w.equal("keys", w.troubledKeys(), TroubledKeys{Hung: "k", HungWorker: "a"})
			a.serve(confirmAll)
			w.advance(time.Second)
			w.equal("confirmed, keys", []any{w.ctl.Stats().Confirmed, w.troubledKeys()}, []any{2, TroubledKeys{}})
		})
	}
}

func TestDeadLetterBlocksItsStrictKey(t *testing.T) {
	ref := queue.JobRef{MessageID: "1", StoreSeq: 1}
	for name, tc := range map[string]struct {
		unblock func(*world)
		want    []string
	}{
		"redrive": {func(w *world) { w.step(w.redrive(ref)) }, []string{"1", "1", "2"}},
		"drop": {func(w *world) {
			w.equal("drop", w.queue.Drop(w.t.Context(), w.ctl.epoch, ref, "test"), nil)
			w.step(Dropped{Epoch: w.ctl.epoch, Ref: ref})
		}, []string{"1", "2"}},
		"skip": {func(w *world) { w.reconfigure(func(c *ControllerConfig) { c.SkipDeadLetters = true }) }, []string{"1", "2"}},
	} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", restart ", restart), func(t *testing.T) {
				w := newWorld(t, strictKeys)
				a := w.worker("a", nil)
				w.producer(10).submit(optionJobs("", 2, "key=k")...)
				a.finish("1", protocol.Rejected)
				if restart {
					w.boot(strictKeys)
					a.connect()
				}
				a.serve(confirmAll)
				st := w.ctl.Stats()
				w.equal("blocked keys, jobs, wanted", []int{st.BlockedKeys, st.Jobs.Blocked, st.WantedSlots}, []int{1, 1, 0})
				w.equal("stall, troubled keys", []any{st.Stall, w.troubledKeys()}, []any{"", TroubledKeys{Blocked: "k"}})
				w.equal("keys", w.ctl.BusiestKeys(5), []KeyStats{{Key: protocol.HashKey("k"), StoreSeq: 2, Waiting: 1, DeadLetter: 1}})
				tc.unblock(w)
				w.run()
				w.equal("order", a.order, tc.want)
			})
		}
	}
}

func TestWaitingJobsExpireOnTime(t *testing.T) {
	for name, tc := range map[string]struct {
		options string
		prepare func(*world)
	}{
		"without a worker": {"", func(*world) {}},
		"behind a long job": {"", func(w *world) {
			w.worker("a", nil)
			w.producer(1).submit(newJob("long"))
		}},
		"behind a scheduled job of its key": {"key=k", func(w *world) {
			w.worker("a", nil)
			w.producer(1).submit(optionJob("head", "key=k delay=1h"))
		}},
		"suspended": {"delay=10s", func(w *world) {
			w.worker("a", nil)
			w.step(SetIntake{Open: true})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, strictKeys)
			tc.prepare(w)
			w.producer(100).submit(optionJobs("", 600, "expires=30s "+tc.options)...)
			w.advance(30*time.Second - time.Nanosecond)
			w.equal("expired early", w.ctl.Stats().Expired, 0)
			w.advance(time.Nanosecond)
			w.equal("expired", w.ctl.Stats().Expired, 600)
			w.equal("the reason", w.settled[0].Reason, reasonExpired)
			w.equal("reads are batched", w.reads <= 4, true)
		})
	}
}

func TestStartedJobDoesNotExpire(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.producer(10).submit(optionJob("1", "expires=2s"))
	w.equal("StartWithin", a.starts[0].StartWithin, 2*time.Second)
	w.advance(3 * time.Second)
	w.restart()
	w.advance(time.Second)
	a.connect()
	a.finish("1", protocol.Nacked)
	w.advance(2 * time.Second)
	w.equal("starts, expired", []any{a.order, w.ctl.Stats().Expired}, []any{[]string{"1", "1"}, 0})
}

func TestPausedRevisionSamplesOnlyWhatItsKeysAllow(t *testing.T) {
	w := newWorld(t, strictKeys)
	p := w.producer(100)
	for key := range 30 {
		p.submit(optionJobs(fmt.Sprint("key", key, "-"), 3, fmt.Sprint("key=", key))...)
	}
	a := w.worker("a", concurrency(2)).serve(func(protocol.Delivery) protocol.Outcome { return protocol.Nacked })
	w.advance(30 * time.Second)
	w.equal("paused", len(w.ctl.Stats().Paused), 1)
	started := slices.Compact(slices.Sorted(slices.Values(a.order)))
	w.equal("keys tried", len(started), 30)
	w.equal("later jobs tried", slices.DeleteFunc(started, func(id string) bool { return strings.HasSuffix(id, "-1") }), []string{})
	a.serve(confirmAll)
	w.advance(time.Minute)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 90)
}

func TestWantedSlots(t *testing.T) {
	for name, tc := range map[string]struct {
		config func(*ControllerConfig)
		jobs   []protocol.Job
		after  time.Duration
		want   int
	}{
		"plain jobs":           {nil, optionJobs("", 50, ""), 0, 50},
		"three strict keys":    {strictKeys, slices.Concat(optionJobs("a", 50, "key=a"), optionJobs("b", 50, "key=b"), optionJobs("c", 50, "key=c")), 0, 3},
		"due tomorrow":         {nil, optionJobs("", 50, "delay=24h"), 24*time.Hour - time.Minute - 1, 0},
		"due within WakeAhead": {nil, optionJobs("", 50, "delay=24h"), 24*time.Hour - time.Minute, 50},
		"a flow limit":         {func(c *ControllerConfig) { c.MaxConcurrency = 7 }, optionJobs("", 50, ""), 0, 7},
		"a low rate":           {func(c *ControllerConfig) { c.StartsPerSecond = 0.01 }, optionJobs("", 50, ""), 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, tc.config)
			p := w.producer(100)
			p.submit(tc.jobs...)
			w.step(ProducerDetached{Conn: p.conn})
			w.advance(tc.after)
			w.equal("wanted slots", w.ctl.Stats().WantedSlots, tc.want)
		})
	}
}

func TestStrictKeyWantsItsSlotBetweenTwoJobs(t *testing.T) {
	w := newWorld(t, strictKeys)
	a := w.worker("a", nil)
	w.producer(10).submit(optionJobs("", 3, "key=k")...)
	w.holdApply = true
	a.finish("1", protocol.Confirmed)
	w.equal("running, wanted", []any{w.runningJobs(), w.ctl.Stats().WantedSlots}, []any{[]string{}, 1})
}

func TestRateLimitWantsItsRateTimesTheLengthOfAJob(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.StartsPerSecond = 2 })
	a := w.worker("a", nil)
	w.submit(w.producer(100), "", 100)
	w.advance(9 * time.Second)
	a.finishSlowly(1)
	w.equal("wanted slots", w.ctl.Stats().WantedSlots, 20)
}

func TestScheduledWaitingIsNotLateness(t *testing.T) {
	w := newWorld(t, nil)
	w.producer(10).submit(optionJob("1", "delay=10m"))
	w.advance(10*time.Minute + 5*time.Second)
	st := w.ctl.Stats()
	w.equal("oldest, overdue", []any{st.OldestBacklogStoreSeq, st.LongestOverdue}, []any{0, 5 * time.Second})
}

func TestFlowWithoutBacklogReportsThatScheduledJobsUseItsDemand(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.BacklogJobs, c.BacklogBytes = 0, 0 })
	w.worker("a", func(c *ConsumerConfig) { c.Window = 5 })
	p := w.producer(1)
	p.submit(optionJobs("", 8, "key=k delay=1h")...)
	w.equal("stored", len(p.stored), 5)
	w.equal("stall names the remedy", strings.Contains(w.ctl.Stats().Stall, "spec.backlog"), true)
}

func TestJobsThatCannotRunLeaveMemory(t *testing.T) {
	w := newWorld(t, strictKeys)
	a, p := w.worker("a", nil), w.producer(100)
	p.submit(optionJobs("later", 100, "delay=1h")...)
	w.equal("memory of scheduled jobs", w.ctl.Stats().MemoryBytes, 0)
	p.submit(optionJobs("", 2000, "key=k")...)
	w.advance(2 * unloadAfter)
	w.equal("jobs in memory", len(w.ctl.jobs.byID), 1)
	a.serve(confirmAll)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 2000)
	if w.reads > 40 {
		t.Errorf("%d reads for 2,000 jobs", w.reads)
	}
}

func TestListJobsPagesThroughEveryKindOfJob(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.StrictKeys, c.MemoryBytes = true, 100 })
	p := w.producer(10)
	for i := range 10 {
		p.submit(optionJob(fmt.Sprint("k", i), "key=k"), optionJob(fmt.Sprint("s", i), "delay=1h"), newJob(fmt.Sprint("p", i)))
	}
	w.worker("a", concurrency(2))
	w.advance(time.Second)
	for filter, want := range map[JobFilter]int{
		{}: 30, {Phase: JobRunning}: 2, {Phase: JobScheduled}: 10, {Phase: JobBlocked}: 9, {Phase: JobRunnable}: 9,
		{Key: protocol.HashKey("k")}: 10, {Key: protocol.HashKey("k"), Phase: JobRunning}: 1,
	} {
		var seqs []int64
		for after, more := int64(0), true; more; more = after != 0 {
			var page []ListedJob
			page, after = w.ctl.ListJobs(filter, after, 4)
			for _, j := range page {
				seqs = append(seqs, j.StoreSeq)
			}
		}
		if len(seqs) != want || !slices.IsSorted(seqs) || len(slices.Compact(seqs)) != want {
			t.Errorf("%+v lists %v, want %d jobs", filter, seqs, want)
		}
	}
	listed, _ := w.ctl.Describe(queue.JobRef{MessageID: "k1", StoreSeq: 4})
	w.equal("a blocked job", listed, ListedJob{StoreSeq: 4, Phase: JobBlocked, Wait: waits.KeyBusy, BlockedBy: "other jobs of its key"})
}

func TestCountJobsKnowsTheTypeOfEveryKindOfJob(t *testing.T) {
	config := func(c *ControllerConfig) { c.StrictKeys, c.MemoryBytes = true, 100 }
	w := newWorld(t, config)
	p := w.producer(10)
	submit := func(jobType, id, options string) {
		j := optionJob(jobType+id, options)
		j.Headers[cloudevents.TypeHeader] = jobType
		p.submit(j)
	}
	for i := range 10 {
		submit("mail", fmt.Sprint("k", i), "key=k")
		submit("mail", fmt.Sprint("p", i), "")
		submit("resize", fmt.Sprint("s", i), "delay=1h")
		submit("resize", fmt.Sprint("p", i), "")
		p.submit(newJob(fmt.Sprint("untyped", i)))
	}
	check := func(state string, mail JobCounts) {
		w.advance(time.Minute)
		got := map[string]JobCounts{}
		for _, jobType := range []string{"mail", "resize", cloudevents.DefaultType, "unknown"} {
			var n JobCounts
			w.equal("the next page", w.ctl.CountJobs(jobType, 0, &n), int64(0))
			got[jobType] = n
		}
		w.equal(state, got, map[string]JobCounts{
			"mail": mail, "resize": {Scheduled: 10, Runnable: 10}, cloudevents.DefaultType: {Runnable: 10}, "unknown": {},
		})
	}
	check("stored", JobCounts{Blocked: 9, Runnable: 11})
	w.boot(config)
	check("reloaded", JobCounts{Blocked: 9, Runnable: 11})
	w.worker("a", concurrency(1))
	check("started", JobCounts{Blocked: 9, Runnable: 10, Running: 1})
}

func TestCountsAndPagesAllocateNothingForTheBacklog(t *testing.T) {
	w := newWorld(t, strictKeys)
	p := w.producer(100)
	var counts JobCounts
	allocations := func() [2]float64 {
		return [2]float64{
			testing.AllocsPerRun(3, func() { counts = JobCounts{}; w.ctl.CountJobs(cloudevents.DefaultType, 0, &counts) }),
			testing.AllocsPerRun(3, func() { w.ctl.ListJobs(JobFilter{Phase: JobBlocked}, 0, 10) }),
		}
	}
	p.submit(optionJobs("first", 50, "key=k")...)
	few := allocations()
	p.submit(optionJobs("more", 950, "key=k")...)
	w.equal("allocations of a count and of a page", allocations(), few)
	w.equal("counts", counts, JobCounts{Blocked: 999, Runnable: 1})
}

func TestListJobsFindsTheTriedJobsOnOnePage(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MemoryBytes, c.NeverPause = 100, true })
	p, a := w.producer(10), w.worker("a", concurrency(2))
	p.submit(newJob("plain"), optionJob("keyed", "key=k"))
	w.advance(time.Second)
	w.step(SetIntake{Open: true})
	a.finish("plain", protocol.Nacked)
	a.finish("keyed", protocol.Nacked)
	for i := range 20 {
		p.submit(newJob(fmt.Sprint("p", i)), optionJob(fmt.Sprint("k", i), "key=k"))
	}
	for _, state := range []string{"in a back-off", "due", "reloaded"} {
		if state == "reloaded" {
			w.restart()
		}
		page, next := w.ctl.ListJobs(JobFilter{Tried: true}, 0, 4)
		if len(page) != 2 || page[0].StoreSeq != 1 || page[1].StoreSeq != 2 || next != 0 {
			t.Errorf("%s: the page is %+v, and the next follows %d", state, page, next)
		}
		w.advance(time.Minute)
	}
}

// Every job must run once it may, beside no other job of its key, and after all that precede it.
func TestStrictKeysHoldThroughRandomFaults(t *testing.T) {
	config := func(c *ControllerConfig) {
		c.StrictKeys, c.MaxConcurrency, c.MaxAttempts, c.MemoryBytes = true, 3, 0, 200
	}
	for seed := range uint64(15) {
		rng, w := rand.New(rand.NewPCG(seed, 0)), newWorld(t, config)
		submitted, confirmed := map[string]int{}, map[string]int{}
		check := func(d protocol.Delivery) protocol.Outcome {
			key := protocol.KeyOf(d.Job.Headers)
			if running := w.runningJobs(); d.Job.MessageID != fmt.Sprint(key, confirmed[key]) || len(running) > 3 || countPrefix(running, key) > 1 {
				t.Fatalf("seed %d: %s starts after %d of its key; running: %v", seed, d.Job.MessageID, confirmed[key], running)
			}
			return 0
		}
		workers := []*testWorker{w.worker("a", concurrency(2)).serve(check), w.worker("b", concurrency(2)).serve(check)}
		p := w.producer(10)
		for step := 0; step < 200 || w.holds() > 0; step++ {
			if step > 3000 {
				t.Fatalf("seed %d: stuck with %+v", seed, w.ctl.Stats())
			}
			i, op := rng.IntN(2), rng.IntN(40)
			switch tw := workers[i]; {
			case step < 200 && op < 10:
				key := string(rune('a' + rng.IntN(5)))
				options := fmt.Sprintf("key=%s priority=%s delay=%dms", key, protocol.Priority(rng.IntN(3)), rng.IntN(2)*rng.IntN(900))
				p.submit(optionJob(fmt.Sprint(key, submitted[key]), options))
				submitted[key]++
			case step < 200 && op == 10:
				tw.kill()
				workers[i] = w.worker(fmt.Sprint("w", step), concurrency(2)).serve(check)
			case step < 200 && op == 11:
				w.boot(config)
				p = w.producer(10)
				tw.connect()
				workers[1-i].connect()
			case step < 200 && op == 12:
				w.reload()
			case len(tw.running) > 0:
				id, outcome := slices.Min(slices.Collect(mapsKeys(tw.running))), protocol.Nacked
				if op > 16 {
					outcome = protocol.Confirmed
					confirmed[id[:1]]++
				}
				tw.finish(id, outcome)
			}
			w.advance(time.Duration(rng.IntN(300)) * time.Millisecond)
		}
		w.equal("confirmed", confirmed, submitted)
	}
}

func TestOptionsAreRefusedIfTheQueueCannotStoreThem(t *testing.T) {
	w := newWorld(t, nil)
	w.ctl.hasFeatures = false
	p := w.producer(10)
	p.submit(optionJob("1", "key=k"), newJob("2"))
	w.equal("announced", p.grants[0].Capabilities.Has(protocol.CanSchedule), false)
	w.equal("stored, refused", []any{len(p.stored), p.refused[0].Code}, []any{1, protocol.RefusedUnsupported})
}

func TestOneJobWaitsAtAWorkerThatOtherFlowsKeepBusy(t *testing.T) {
	c := newBenchController(10)
	cfg := DefaultControllerConfig()
	cfg.MaxConcurrency = 5
	c.step(Reconfigure{Config: cfg})
	c.bind(b226Window)
	c.step(WorkerMessage{1, protocol.Heartbeat{BindingRef: c.ref, Slots: protocol.Slots{Total: 4, Shared: 4}}})
	for len(c.todo) > 0 {
		c.pump()
	}
	if got, want := c.ctl.Stats().Jobs, (JobCounts{Runnable: 10}); len(c.acks) != 1 || got != want {
		t.Errorf("%d deliveries and %+v, want one and %+v", len(c.acks), got, want)
	}
}
