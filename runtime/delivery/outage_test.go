package delivery

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// outageSeconds counts in how many of the next seconds the flow reports an outage.
func (r *retryRun) outageSeconds(of int) (n int) {
	for range of {
		r.wait(time.Second)
		n += oneIf(r.ctl.Stats().Outage)
	}
	return n
}

func (r *retryRun) goodJobsTake(length time.Duration) {
	r.app = func(task string, d protocol.Delivery) (time.Duration, bool) {
		if task == "bad" {
			return quickCall, false
		}
		return r.around(length, d), true
	}
}

func TestOutageIsReportedUntilACallWorks(t *testing.T) {
	forSeeds(t, []retrySetup{{attempts: 20}, {attempts: 20, never: true}, {attempts: 5, keys: 3}, {attempts: 1}}, func(t *testing.T, s retrySetup) {
		t.Helper()
		r := startRetryRun(t, s)
		r.goodJobsTake([]time.Duration{time.Second, time.Minute, time.Hour}[s.seed%3])
		r.store("good", 4)
		r.equal("in a cold start", r.outageSeconds(40), 0)
		r.down = true
		r.store("good", 100)
		r.equal("in the outage", r.outageSeconds(300), 300)
		r.down = false
		calls := r.calls
		r.until(time.Hour, func() bool { return r.calls > calls })
		atMost(t, "after the first call that works", r.outageSeconds(120), 30)
	})
}

func TestQuickFailuresBesideSuccessesAreNoOutage(t *testing.T) {
	for _, length := range []time.Duration{time.Second, 8 * time.Second, time.Minute} {
		r := startRetryRun(t, retrySetup{attempts: 20, workers: 1, slots: 1})
		r.goodJobsTake(length)
		r.pool = append(r.pool, &plannedWorker{testWorker: r.revised("bad", "r2", nil).serve(nackAll)})
		r.store("good", 500)
		r.wait(3 * length)
		atMost(t, "beside jobs of "+length.String(), r.outageSeconds(240), 24)
	}
}

func TestEndedFailuresAndOneBadJobAreNoOutage(t *testing.T) {
	r := startRetryRun(t, retrySetup{attempts: 5, never: true})
	r.store("bad", 1)
	r.equal("one bad job", r.outageSeconds(30), 0)
	r.store("bad", 3)
	r.finish(time.Hour)
	r.wait(2 * outageMemory)
	r.equal("after their end", r.outageSeconds(1), 0)
}

func TestDelaysAreAnOutageForAsLongAsTheyLast(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", concurrency(3))
	w.submit(w.producer(10), "", 3)
	for _, id := range []string{"1", "2", "3"} {
		a.answer(id, HandlerDone{Outcome: protocol.Delayed, RetryAfter: 10 * time.Minute})
	}
	w.advance(10 * time.Minute)
	w.equal("outage", w.ctl.Stats().Outage, true)
	a.answer("1", HandlerDone{Outcome: protocol.Confirmed})
	w.equal("after a success", w.ctl.Stats().Outage, false)
}
