package delivery

import (
	"cmp"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func shortTimeout(c *ConsumerConfig) { c.HandlerTimeout = 10 * time.Second }

// succeedUninterrupted ends a handler that was never told to stop.
func (tw *testWorker) succeedUninterrupted(id string) {
	run := tw.running[id].Run
	delete(tw.running, id)
	tw.step(HandlerDone{Run: run, Outcome: protocol.Confirmed, Uninterrupted: true})
}

func TestALateSuccessCompletesItsJobWhereverThatIs(t *testing.T) {
	for name, c := range map[string]struct {
		flow func(*ControllerConfig)
		// others workers join after the timeout, and elsewhere of them start the job before its late success.
		others, elsewhere int
		late              time.Duration // 15 s if it is 0, which is past the grace period
		meanwhile         func(*world, *testWorker)
	}{
		"in its back-off":              {flow: func(c *ControllerConfig) { c.BackoffInitial, c.BackoffMax = time.Hour, time.Hour }},
		"waiting for its worker":       {},
		"waiting for a free slot":      {others: 1},
		"waiting for its grace period": {others: 2, late: 9 * time.Second},
		"running elsewhere":            {others: 2, elsewhere: 1},
		"a dead letter":                {flow: func(c *ControllerConfig) { c.MaxAttempts = 1 }},
		"loaded by a new producer":     {meanwhile: func(w *world, _ *testWorker) { w.boot(nil) }},
		"while its worker is away":     {meanwhile: func(_ *world, a *testWorker) { a.disconnect() }},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, c.flow)
			a := w.worker("a", shortTimeout)
			w.submit(w.producer(1), "", 1)
			w.advance(10*time.Second + 100*time.Millisecond)
			w.equal("timeouts", w.ctl.Stats().Abandoned, 1)
			var others []*testWorker
			for _, name := range []string{"b", "c"}[:c.others] {
				others = append(others, w.worker(name, nil))
			}
			w.advance(cmp.Or(c.late, 15*time.Second))
			if c.meanwhile != nil {
				c.meanwhile(w, a)
			}
			a.succeedUninterrupted("1")
			w.run()
			if c.meanwhile != nil {
				a.connect()
			}
			w.advance(30 * time.Second)

			stats := w.ctl.Stats()
			w.equal("confirmed", stats.Confirmed, 1)
			w.equal("dead letters", stats.DeadLetters, 0)
			w.equal("starts", len(a.starts), 1)
			w.equal("unsettled", a.cons.Status(w.now).Unsettled, 0)
			elsewhere := 0
			for _, other := range others {
				elsewhere += len(other.starts)
			}
			w.equal("starts elsewhere", elsewhere, c.elsewhere)
		})
	}
}

// The second claim arrives while the host looks up the first.
func TestLateSuccessesInQuickSuccessionConfirmTheirDeadLetters(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 1 })
	a := w.worker("a", func(c *ConsumerConfig) { c.HandlerTimeout, c.Concurrency = 10*time.Second, 2 })
	w.submit(w.producer(2), "", 2)
	w.advance(11 * time.Second)
	w.equal("dead letters", w.ctl.Stats().DeadLetters, 2)
	for _, id := range []string{"1", "2"} {
		a.succeedUninterrupted(id)
		a.act()
	}
	w.advance(time.Second)
	w.equal("dead letters afterwards", w.ctl.Stats().DeadLetters, 0)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 2)
}
