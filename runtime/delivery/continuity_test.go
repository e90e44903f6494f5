package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/settings"
)

// move replaces the producer by one at a new address, after it has been away for some time.
func (w *world) move(away time.Duration) {
	w.discoverableIn = settings.DiscoveryDelay
	w.loadErr = func() error { return errFlaky }
	w.restart()
	w.advance(away)
	w.loadErr = nil
	w.restart()
}

// evict begins the deletion of the worker's pod, and with it the drain.
func (tw *testWorker) evict() {
	tw.terminating = true
	tw.w.step(WorkerTerminating{PodUID: tw.name})
	tw.step(Cordon{Force: true, Terminating: true})
	tw.w.run()
}

// plannedChange is a sequence of steps, one letter each: the worker is Evicted, the producer Moves or
// is away for Long, the job Finishes, the worker's messages are Dropped from here on, and the worker
// Connects once the DNS cache has expired.
type plannedChange string

// jobFate is what has become of a job shortly after its first try.
type jobFate struct {
	Starts, Attempts, Delayed int
	Confirmed, DeadLettered   uint64
}

func (steps plannedChange) play(t *testing.T, options string, outcome protocol.Outcome) jobFate {
	t.Helper()
	w := newWorld(t, nil)
	busy := w.worker("busy", func(c *ConsumerConfig) { c.HandlerTimeout = time.Hour })
	w.producer(10).submit(optionJob("1", options))
	idle := w.worker("idle", nil)
	w.advance(time.Minute)
	for _, step := range steps {
		switch step {
		case 'E':
			busy.evict()
		case 'M', 'L':
			w.fromWorker = nil
			w.move(map[rune]time.Duration{'M': 5 * time.Second, 'L': 20 * time.Minute}[step])
			idle.connect()
		case 'D':
			w.fromWorker = func(*testWorker, protocol.FromWorker) bool { return false }
		case 'F':
			busy.finish("1", outcome)
		case 'C':
			w.advance(34 * time.Second)
			w.equal("drains that ended before the outcome was stored", busy.drained, 0)
			busy.connect()
		}
	}
	w.advance(100 * time.Millisecond)
	w.equal("drains", busy.drained, oneIf(busy.terminating))
	st := w.ctl.Stats()
	fate := jobFate{Starts: len(busy.starts) + len(idle.starts), Delayed: st.DelayedJobs, Confirmed: st.Confirmed, DeadLettered: st.DeadLettered}
	if j := w.job("1"); j != nil {
		fate.Attempts = int(j.Attempts)
	}
	return fate
}

// The control is the same job without any change.
func TestPlannedChangesRepeatNoJobAndLoseNoOutcome(t *testing.T) {
	changes := []plannedChange{
		"EF", "MCF", "MFC", "EMCF", "EMFC", "MEFC", "MFEC", "MCEF", "EMMCF", "EMFMC", "EMCMCF", "ELCF", "ELFC", "EMFLC", "MFLC", "EMFLLLLC",
		"EDFMC", "EMCDFLC",
	}
	for _, options := range []string{"", "key=a", "priority=high"} {
		for _, outcome := range []protocol.Outcome{protocol.Confirmed, protocol.Nacked, protocol.Rejected, protocol.Delayed} {
			want := plannedChange("F").play(t, options, outcome)
			for _, change := range changes {
				t.Run(fmt.Sprintf("%s/%s/%s", change, outcome, options), func(t *testing.T) {
					if diff := cmp.Diff(want, change.play(t, options, outcome)); diff != "" {
						t.Error(diff)
					}
				})
			}
		}
	}
}

func TestAnOutcomeThatIsClaimedAgainCountsOnce(t *testing.T) {
	for _, outcome := range []protocol.Outcome{protocol.Nacked, protocol.Delayed} {
		w := newWorld(t, nil)
		a := w.worker("a", nil)
		w.submit(w.producer(10), "", 1)
		w.toWorker = func(*testWorker, protocol.ToWorker) bool { return false }
		a.finish("1", outcome)
		w.toWorker = nil
		a.disconnect()
		a.connect()
		w.equal("claims", len(a.claimsIn()), 1)
		w.equal("adopted", w.ctl.Stats().Adopted, 0)
		w.equal("unsettled", a.cons.Status(w.now).Unsettled, 0)
	}
}

// The worker here does not drain, and asks for jobs with each registration.
func TestATerminatingWorkerGetsNoJobWhateverItAsks(t *testing.T) {
	for name, terminate := range map[string]func(*world, *testWorker){
		"while it is bound": func(w *world, _ *testWorker) { w.step(WorkerTerminating{PodUID: "a"}) },
		"on a new stream": func(_ *world, a *testWorker) {
			a.disconnect()
			a.connect()
		},
		"at a new producer": func(w *world, a *testWorker) {
			w.restart()
			a.connect()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			a := w.worker("a", nil)
			w.submit(w.producer(10), "", 1)
			a.terminating = true
			terminate(w, a)
			w.submit(w.producer(10), "new", 1)
			a.serve(confirmAll)
			a.step(Cordon{})
			a.step(Uncordon{})
			w.advance(5 * time.Minute)
			w.equal("starts", a.order, []string{"1"})
			w.equal("confirmed", w.ctl.Stats().Confirmed, 1)
		})
	}
}

func TestTheWaitAfterAMoveIsBounded(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.submit(w.producer(10), "", 1)
	a.dead = true
	w.move(0)
	b := w.worker("b", nil)
	w.advance(44 * time.Second)
	w.equal("starts", len(b.starts), 0)
	w.advance(2 * time.Second)
	w.equal("starts", len(b.starts), 1)
}

func TestNewJobsPassTheBarrierUnlessALimitForbidsIt(t *testing.T) {
	oneOfAKey := func(c *ControllerConfig) { c.KeyConcurrency = 1 }
	for name, tc := range map[string]struct {
		config     func(*ControllerConfig)
		old, fresh string
		passes     bool
	}{
		"priority":            {nil, "priority=high", "priority=high", true},
		"lower priority":      {nil, "priority=high", "priority=low", true},
		"key without a limit": {nil, "key=a", "key=a", true},
		"other limited key":   {oneOfAKey, "key=a", "key=b", true},
		"other strict key":    {strictKeys, "key=a", "key=b", true},
		"same limited key":    {oneOfAKey, "key=a", "key=a", false},
		"same strict key":     {strictKeys, "key=a", "key=a", false},
		"limit of the flow":   {func(c *ControllerConfig) { c.MaxConcurrency = 1 }, "", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, tc.config)
			a := w.worker("a", nil)
			w.producer(10).submit(optionJob("old", tc.old))
			w.boot(tc.config)
			w.producer(10).submit(optionJob("new", tc.fresh))
			b := w.worker("b", nil).serve(confirmAll)
			w.advance(time.Second)
			w.equal("starts while a worker is awaited", b.order, []string{"new"}[:oneIf(tc.passes)])
			a.connect()
			a.serve(confirmAll)
			w.advance(time.Second)
			w.equal("starts and confirmations", []int{len(a.starts) + len(b.starts), int(w.ctl.Stats().Confirmed)}, []int{2, 2})
		})
	}
}

func TestOnlyNewJobsExpireBehindTheBarrier(t *testing.T) {
	w := newWorld(t, nil)
	w.worker("a", nil).dead = true
	w.producer(10).submit(optionJob("old", "expires=2s"))
	w.restart()
	w.producer(10).submit(optionJob("soon", "expires=3s"), optionJob("late", "expires=20s"))
	for want := 1; want <= 3; want++ {
		w.advance(8 * time.Second)
		w.equal("dead letters", w.ctl.Stats().DeadLettered, want)
	}
}

func TestARejectionThatIsClaimedAgainDoesNotUndoARedrive(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.submit(w.producer(10), "", 1)
	w.toWorker = func(*testWorker, protocol.ToWorker) bool { return false }
	a.finish("1", protocol.Rejected)
	w.toWorker = nil
	w.restart()
	row, err := w.queue.Redrive(t.Context(), w.ctl.epoch, w.settled[0].Ref, "test")
	w.equal("error", err, nil)
	w.step(Redriven{Epoch: w.ctl.epoch, Row: row})
	a.connect()
	w.advance(5 * time.Second)
	w.equal("starts and dead letters", []int{len(a.starts), int(w.ctl.Stats().DeadLetters)}, []int{2, 0})
}

func TestAHungTryFromBeforeARedriveHoldsItsLimit(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts, c.MaxConcurrency = 1, 1 })
	a := w.worker("a", func(c *ConsumerConfig) { c.HandlerTimeout = 30 * time.Second })
	w.submit(w.producer(10), "", 1)
	w.advance(time.Second)
	a.dead = true
	w.advance(20 * time.Second)
	w.step(w.redrive(w.settled[0].Ref))
	a.dead = false
	a.connect()
	b := w.worker("b", nil).serve(confirmAll)
	w.advance(time.Minute)
	w.equal("adopted, and started beside the hung handler", []any{w.ctl.Stats().Adopted, len(b.starts)}, []any{1, 0})
	w.equal("attempts and reason", []any{w.job("1").Attempts, w.job("1").reason != "the app could not be reached"}, []any{0, true})
	a.serve(confirmAll)
	w.advance(time.Second)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 1)
}

func TestATryFromBeforeARedriveUsesNoLaterAttempt(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 2 })
	a := w.worker("a", nil)
	w.submit(w.producer(10), "", 1)
	a.finish("1", protocol.Nacked)
	w.advance(2 * time.Second)
	a.dead = true // it is silent during attempt 2
	w.advance(15 * time.Second)
	b := w.worker("b", nil)
	row, err := w.queue.Redrive(t.Context(), w.ctl.epoch, w.settled[0].Ref, "test")
	w.equal("error", err, nil)
	w.step(Redriven{Epoch: w.ctl.epoch, Row: row})
	w.run()
	b.finish("1", protocol.Nacked)
	a.dead = false
	a.connect()
	w.run()
	a.finish("1", protocol.Nacked)
	w.advance(100 * time.Millisecond)
	w.equal("adopted and dead letters", []any{w.ctl.Stats().Adopted, w.ctl.Stats().DeadLetters}, []any{1, 0})
}
