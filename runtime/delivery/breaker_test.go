package delivery

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// The limits of the failure policy, as docs/design/failures.md states them.
const (
	breakerFailures, breakerJobs, breakerKeys = 10, 3, 10
	sampleFast, sampleSlow                    = 100 * time.Millisecond, 500 * time.Millisecond
	sweepAfter, sweepEvery, probeLast         = 24 * time.Second, 3 * time.Minute, time.Minute
	restartLimit, slotsPerSuspect             = 15 * time.Minute, 8

	idleRevisions, idleRevisionFor = failures.IdleRevisions, failures.IdleRevisionFor
)

// revised is a worker of a revision of a pool.
func (w *world) revised(name, revision string, edit func(*ConsumerConfig)) *testWorker {
	w.revisions[name] = revision
	return w.worker(name, edit)
}

func nackAll(protocol.Delivery) protocol.Outcome { return protocol.Nacked }

// sparedCalls bounds the calls of one job in a pause: its back-off doubles, up to 45 s without jitter.
func sparedCalls(pause time.Duration) int { return 7 + int(pause/(45*time.Second)) }

func paused(w *world) []RevisionStats { return w.ctl.Stats().Paused }

// A revision whose every job fails is slowed and leaves each job its last attempts. The others go on.
func TestBreakerPausesARevisionWhoseEveryJobFails(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 5 })
	bad := w.revised("bad", "r2", nil)
	w.submit(w.producer(100), "", 40)
	for i := range breakerFailures {
		bad.finish(fmt.Sprint(i+1), protocol.Nacked)
		w.advance(10 * time.Millisecond)
	}
	w.equal("paused", paused(w), []RevisionStats{{"pool", "r2", breakerFailures, "nacked"}})
	w.equal("held by the paused revision", w.ctl.Stats().InFlight, 1) // it runs; the others were handed back
	w.equal("free demand", w.ctl.Stats().FreeDemand, 0)
	bad.serve(nackAll)

	w.advance(10 * time.Minute)
	w.equal("dead letters", w.ctl.Stats().DeadLetters, 0)
	for i := range 40 {
		w.equal("attempts used", w.job(fmt.Sprint(i+1)).Attempts, 2)
	}
	atMost(t, "calls in ten minutes", len(bad.starts), 40*sparedCalls(10*time.Minute))

	good := w.revised("good", "r1", nil).serve(confirmAll)
	w.advance(10 * time.Minute)
	st := w.ctl.Stats()
	w.equal("confirmed by the other revision", []any{st.Confirmed, len(good.starts)}, []any{40, 40})
	w.equal("still paused", len(paused(w)), 1)
	w.equal("pauses", st.Pauses, 1)
}

func TestBreakerIsClosedByASuccessfulProbe(t *testing.T) {
	w := newWorld(t, nil)
	broken := true
	bad := w.revised("bad", "r2", nil).serve(func(protocol.Delivery) protocol.Outcome {
		if broken {
			return protocol.Nacked
		}
		return protocol.Confirmed
	})
	w.submit(w.producer(100), "", 40)
	w.advance(5 * time.Second)
	w.equal("paused", len(paused(w)), 1)
	before := len(bad.starts)
	broken = false
	w.advance(2 * probeLast)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 40)
	w.equal("paused", paused(w), []RevisionStats(nil))
	if n := len(bad.starts) - before; n != 40 {
		t.Fatalf("%d starts for 40 jobs", n)
	}
}

// One job that always fails is that job's fault, however often it does.
func TestBreakerNeedsDistinctJobs(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 0; c.BackoffMax = time.Second })
	w.revised("a", "r1", nil).serve(nackAll)
	w.submit(w.producer(10), "", breakerJobs-1)
	w.advance(5 * time.Minute)
	w.equal("paused", len(paused(w)), 0)
	if n := w.ctl.Stats().Nacked; n < 100 {
		t.Fatalf("%d failures", n)
	}
}

func TestBreakerCountsNacksAndTimeoutsAndForgetsAtASuccess(t *testing.T) {
	for _, outcome := range []protocol.Outcome{protocol.Abandoned, protocol.Nacked} {
		w := newWorld(t, nil)
		n := 0
		w.revised("a", "r1", nil).serve(func(protocol.Delivery) protocol.Outcome {
			if n++; n == breakerFailures {
				return protocol.Confirmed
			}
			return outcome
		})
		p := w.producer(100)
		w.submit(p, "a", 2*breakerFailures-1)
		w.equal(outcome.String()+": paused after a success in between", len(paused(w)), 0)
		w.submit(p, "b", 1)
		w.equal(outcome.String()+": paused", len(paused(w)), 1)
	}
	w := newWorld(t, nil)
	w.revised("a", "r1", nil).serve(func(protocol.Delivery) protocol.Outcome { return protocol.Delayed })
	w.submit(w.producer(100), "", 30)
	w.advance(time.Minute)
	w.equal("delays are no failures", len(paused(w)), 0)
}

// What was under way when the breaker opened costs no attempt.
func TestBreakerExcusesWhatWasUnderWay(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 2 })
	a := w.revised("a", "r1", func(c *ConsumerConfig) { c.Concurrency = 20 })
	w.submit(w.producer(100), "", 20)
	for i := range 20 {
		a.finish(fmt.Sprint(i+1), protocol.Nacked)
	}
	w.equal("paused", len(paused(w)), 1)
	attempts := map[int32]int{}
	for _, j := range w.ctl.jobs.byID {
		attempts[j.Attempts]++
	}
	w.equal("attempts", attempts, map[int32]int{0: 20 - breakerFailures, 1: breakerFailures})
}

// A probe takes a job that nobody failed: a few hopeless ones must not keep the revision paused.
func TestBreakerProbesWithAFreshJob(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) {
		c.MaxAttempts = 0
		c.BackoffInitial = 10 * time.Millisecond
		c.BackoffMax = 20 * time.Millisecond
	})
	a := w.revised("a", "r1", nil).serve(func(d protocol.Delivery) protocol.Outcome {
		if d.StoreSeq <= breakerJobs {
			return protocol.Nacked
		}
		return protocol.Confirmed
	})
	p := w.producer(100)
	w.submit(p, "hopeless", breakerJobs)
	w.advance(3 * time.Second)
	w.equal("paused", len(paused(w)), 1)
	w.submit(p, "healthy", 1)
	w.advance(probeLast)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 1)
	_ = a
}

// A trial whose worker is lost or hands it back leads to another one, on whoever has demand.
func TestBreakerProbesOn(t *testing.T) {
	for _, end := range []string{"killed", "silent", "drained", "handed back"} {
		t.Run(end, func(t *testing.T) {
			w := newWorld(t, nil)
			a := w.revised("a", "r1", func(c *ConsumerConfig) { c.Concurrency = 50 })
			w.submit(w.producer(100), "", 30)
			for i := range 30 { // none is left to sample
				a.finish(fmt.Sprint(i+1), protocol.Nacked)
			}
			w.equal("paused", len(paused(w)), 1)
			w.advance(time.Second)
			w.equal("trials since the back-offs ended", len(a.running), 3)
			w.advance(3 * time.Second)
			w.equal("a running trial blocks no other", len(a.running), 30)
			b := w.revised("b", "r1", nil)
			switch end {
			case "killed":
				a.kill()
			case "silent":
				a.dead = true
			case "drained":
				for id := range a.running {
					a.finish(id, protocol.Nacked)
				}
				a.step(Cordon{Force: true})
				w.run()
			case "handed back":
				for id := range a.running {
					a.finish(id, protocol.HandedBack)
				}
				a.step(Cordon{})
				w.run()
			}
			w.advance(time.Minute)
			w.equal("probes of the other worker", len(b.running), 1)
			b.serve(confirmAll)
			w.advance(10 * time.Minute)
			w.equal("paused", len(paused(w)), 0)
			w.equal("confirmed", w.ctl.Stats().Confirmed, 30)
		})
	}
}

// Every map keyed by a peer has an owner for removal.
func TestRevisionsAreForgotten(t *testing.T) {
	w := newWorld(t, nil)
	for i := range 3 * idleRevisions {
		w.revised(fmt.Sprint("w", i), fmt.Sprint("r", i), nil).kill()
	}
	w.equal("remembered", len(slices.Collect(w.ctl.breakers.policy.Revisions())), idleRevisions)
	w.now += 2 * idleRevisionFor
	w.revised("last", "last", nil).kill()
	w.equal("remembered", len(slices.Collect(w.ctl.breakers.policy.Revisions())), 1)
}

// A reload neither opens nor closes a breaker.
func TestBreakerSurvivesAReload(t *testing.T) {
	w := newWorld(t, nil)
	w.revised("a", "r1", nil).serve(nackAll)
	w.submit(w.producer(100), "", 30)
	w.advance(500 * time.Millisecond)
	w.equal("paused", len(paused(w)), 1)
	w.ctl.reload(w.now)
	for _, a := range w.ctl.todo.Actions {
		w.do(a)
	}
	w.run()
	w.advance(time.Second)
	w.equal("paused", len(paused(w)), 1)
	w.equal("loads", w.loads, 2)
	w.advance(30 * time.Minute)
	atMost(t, "failures in half an hour", int(w.ctl.Stats().Nacked), 30*sparedCalls(30*time.Minute))
}
