package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestOnlyAnAnnouncedLossUsesNoAttempt(t *testing.T) {
	terminating := Cordon{Force: true, Terminating: true}
	for name, tc := range map[string]struct {
		events  []ConsumerEvent
		after   time.Duration
		attempt int
	}{
		"announced":       {[]ConsumerEvent{terminating}, time.Minute, 1},
		"only draining":   {[]ConsumerEvent{Cordon{Force: true}}, time.Minute, 2},
		"withdrawn":       {[]ConsumerEvent{terminating, Uncordon{}}, time.Minute, 2},
		"timed out first": {[]ConsumerEvent{terminating}, 6 * time.Minute, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			a := w.worker("a", nil)
			w.producer(1).submit(optionJob("1", "expires=2s"))
			for _, event := range tc.events {
				a.step(event)
			}
			w.advance(tc.after)
			a.die()
			w.advance(time.Minute)
			b := w.worker("b", nil)
			w.equal("starts", b.order, []string{"1"})
			w.equal("attempt", b.starts[0].Attempt, tc.attempt)
		})
	}
}

func TestDrainedJobsRestartAtOnceUpToTheCap(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 1 })
	w.submit(w.producer(1), "", 1)
	for i := range uncountedFactor {
		v := w.worker(fmt.Sprint("spot", i), nil)
		w.equal("starts", v.order, []string{"1"})
		v.step(Cordon{Force: true})
		v.step(HandlerDone{Run: 1, Outcome: protocol.Delayed, RetryAfter: time.Second, Drained: true})
		w.advance(10 * time.Millisecond)
	}
	w.equal("dead letters", w.ctl.Stats().DeadLetters, 1)
}

func TestStatusNamesAnExtendedJobUntilItTimesOut(t *testing.T) {
	w, a, _ := withJobs(t, 1, nil)
	a.step(Cordon{Force: true})
	w.equal("before", a.cons.Status(w.now).ExtendedMessageID, "")
	a.step(ExtendTimeout{Run: 1, By: 10 * time.Minute})
	w.advance(9 * time.Minute)
	w.equal("extended", a.cons.Status(w.now).ExtendedMessageID, "1")
	w.advance(time.Minute)
	w.equal("timed out", a.cons.Status(w.now).ExtendedMessageID, "")
}
