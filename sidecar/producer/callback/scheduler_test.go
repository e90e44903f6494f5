package callback

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
)

var (
	refused   = answer{err: errors.New("400")}
	crashed   = answer{err: errors.New("500"), outage: true}
	timedOut  = answer{err: errTimeout}
	throttled = answer{err: errRateLimited, pause: time.Second}
)

// receiver gives the answer to a try, counted from 1, and how long it takes.
type receiver func(c queue.Callback, try int) (answer, time.Duration)

// world runs a scheduler in simulated time, and checks its bounds at each step.
type world struct {
	t        *testing.T
	s        *scheduler
	receive  receiver
	now      time.Time
	queue    []queue.Callback
	last     int64
	pages    int
	requests []request
	tries    map[int64][]time.Time
	accepted map[int64]bool
}

type request struct {
	finishedAttempt
	ends time.Time
}

func newWorld(t *testing.T, receive receiver) *world {
	return &world{
		t: t, s: newScheduler(rand.New(rand.NewPCG(1, 2)).Float64), receive: receive, now: time.Unix(0, 0),
		tries: map[int64][]time.Time{}, accepted: map[int64]bool{},
	}
}

func (w *world) store(n int, key func(i int) string) {
	for i := range n {
		w.last++
		w.queue = append(w.queue, queue.Callback{Number: w.last, Key: key(i)})
	}
	w.s.stored()
}

func oneKey(key string) func(int) string { return func(int) string { return key } }

func manyKeys(n int) func(int) string { return func(i int) string { return fmt.Sprint(i % n) } }

func (w *world) run(d time.Duration) {
	for end := w.now.Add(d); ; {
		next := w.step()
		if next.After(end) {
			w.now = end
			return
		}
		w.now = next
	}
}

func (w *world) indexAfter(number int64) int {
	return sort.Search(len(w.queue), func(i int) bool { return w.queue[i].Number > number })
}

func (w *world) step() (next time.Time) {
	if removals := w.s.removals(w.now); len(removals) > 0 {
		for _, c := range removals {
			if !w.accepted[c.Number] {
				w.t.Fatalf("outcome %d is removed undelivered", c.Number)
			}
			i := w.indexAfter(c.Number)
			copy(w.queue[1:i], w.queue)
			w.queue = w.queue[1:]
		}
		w.s.removed()
	}
	for _, r := range w.s.reads(w.now) {
		rest := w.queue[w.indexAfter(r.after):]
		w.s.listed(r, rest[:min(pageSize, len(rest))])
		w.pages++
	}
	w.requests = slices.DeleteFunc(w.requests, func(r request) bool {
		if r.ends.After(w.now) {
			return false
		}
		w.accepted[r.attempt.Number] = r.answer.err == nil
		w.s.finished(w.now, r.attempt, r.answer)
		return true
	})
	for _, a := range w.s.start(w.now) {
		if w.accepted[a.Number] || slices.ContainsFunc(w.requests, func(r request) bool { return r.attempt.Number == a.Number }) {
			w.t.Fatalf("outcome %d is repeated without a failure", a.Number)
		}
		w.tries[a.Number] = append(w.tries[a.Number], w.now)
		got, takes := w.receive(a.Callback, len(w.tries[a.Number]))
		w.requests = append(w.requests, request{finishedAttempt{a, got}, w.now.Add(takes)})
	}
	for _, s := range []*pacedScan{&w.s.first, &w.s.retries} {
		if len(s.keys) > maxKeys+pageSize || len(s.buffered) > maxBuffered+len(s.keys) || len(w.requests) > 2*maxRequests {
			w.t.Fatalf("%d keys, %d outcomes and %d requests exceed a bound", len(s.keys), len(s.buffered), len(w.requests))
		}
	}
	next = w.s.deadline(w.now)
	for _, r := range w.requests {
		if r.ends.Before(next) {
			next = r.ends
		}
	}
	return next
}

func TestTroubledOutcomesDelayNoOther(t *testing.T) {
	for name, c := range map[string]struct {
		n      int
		keys   func(int) string
		answer answer
		takes  time.Duration
		newKey string
	}{
		"a slow key":               {20_000, oneKey("a"), answer{}, 9 * time.Second, "b"},
		"a key that times out":     {20_000, oneKey("a"), timedOut, requestTimeout, ""},
		"ten keys that time out":   {20_000, manyKeys(10), timedOut, requestTimeout, "b"},
		"a few timeouts":           {12, oneKey(""), timedOut, requestTimeout, ""},
		"refusals of the same key": {5000, oneKey("a"), refused, 0, "a"},
		"refusals of many keys":    {5000, manyKeys(5000), refused, 0, "b"},
		"a few that get 500":       {30, oneKey(""), crashed, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(outcome queue.Callback, try int) (answer, time.Duration) {
				switch {
				case outcome.Number <= int64(c.n):
					return c.answer, c.takes
				case try == 1:
					return refused, 0
				}
				return answer{}, 0
			})
			w.store(c.n, c.keys)
			for range 4 {
				w.run(7 * time.Second)
				w.store(100, oneKey(c.newKey))
				w.run(0)
				if len(w.tries[w.last]) == 0 {
					t.Fatal("a new outcome was not tried at once")
				}
				w.run(30 * time.Second)
				if !w.accepted[w.last] {
					t.Fatal("an outcome was not retried within 30 s")
				}
			}
		})
	}
}

func TestASerialReceiverCatchesUp(t *testing.T) {
	for name, keys := range map[string]func(int) string{
		"no key": oneKey(""), "one key": oneKey("a"), "ten keys": manyKeys(10), "a key each": manyKeys(1000),
	} {
		for _, c := range []struct {
			n                   int
			each, stall, within time.Duration
		}{
			{100, time.Second, 0, 4 * time.Minute},
			{1000, time.Second, 0, 25 * time.Minute},
			{20, time.Second, time.Minute, 4 * time.Minute},
			{100, 3 * time.Second, 0, 20 * time.Minute},
			{1000, 3 * time.Second, 0, 90 * time.Minute},
		} {
			t.Run(fmt.Sprintf("%s, %d of %v", name, c.n, c.each), func(t *testing.T) {
				w := newWorld(t, nil)
				busyUntil := w.now.Add(c.stall)
				w.receive = func(queue.Callback, int) (answer, time.Duration) {
					busyUntil = later(busyUntil, w.now).Add(c.each) // even if the request times out
					if takes := busyUntil.Sub(w.now); takes < requestTimeout {
						return answer{}, takes
					}
					return timedOut, requestTimeout
				}
				w.store(c.n, keys)
				w.run(c.within)
				if len(w.queue) > 0 {
					t.Errorf("%d outcomes are left after %v", len(w.queue), c.within)
				}
			})
		}
	}
}

func TestOutcomesThatHangForLongDelayNoNewOnes(t *testing.T) {
	for name, c := range map[string]struct {
		n             int
		keys          func(int) string
		takes, within time.Duration
	}{
		"a few":            {12, oneKey(""), 6 * time.Second, 6 * time.Second},
		"ten keys":         {5000, manyKeys(10), 100 * time.Millisecond, time.Second},
		"hundreds of keys": {300, manyKeys(300), 100 * time.Millisecond, 30 * time.Second},
	} {
		w := newWorld(t, func(outcome queue.Callback, _ int) (answer, time.Duration) {
			if outcome.Number <= int64(c.n) {
				return timedOut, requestTimeout
			}
			return answer{}, c.takes
		})
		w.store(c.n, c.keys)
		w.run(303 * time.Second)
		w.store(8, oneKey(""))
		w.run(c.within)
		if !w.accepted[w.last] {
			t.Errorf("%s: a new outcome was not delivered within %v", name, c.within)
		}
	}
}

func TestRetriesAreSpreadBehindARateLimit(t *testing.T) {
	for _, c := range []struct{ n, keys, perSecond int }{{100, 1, 5}, {100, 100, 5}, {100, 1, 1}, {3000, 10, 50}} {
		w := newWorld(t, nil)
		requests := map[int64]int{}
		w.receive = func(outcome queue.Callback, try int) (answer, time.Duration) {
			if try > 1 && w.now.Sub(w.tries[outcome.Number][try-2]) > 30*time.Second {
				t.Fatalf("%+v: outcome %d was not retried within 30 s", c, outcome.Number)
			}
			requests[w.now.Unix()]++
			if requests[w.now.Unix()] > c.perSecond {
				return answer{err: errRateLimited}, time.Millisecond
			}
			return answer{}, time.Millisecond
		}
		w.store(c.n, manyKeys(c.keys))
		w.run(2 * time.Duration(c.n/c.perSecond) * time.Second)
		if len(w.queue) > 0 {
			t.Errorf("%+v: %d outcomes are left after twice the time that the limit needs", c, len(w.queue))
		}
	}
}

func TestRefusedOutcomesAreRetriedWithinThirtySeconds(t *testing.T) {
	w := newWorld(t, func(queue.Callback, int) (answer, time.Duration) { return refused, time.Millisecond })
	w.store(3*maxBuffered, oneKey(""))
	w.run(3 * time.Minute)
	for _, c := range w.queue {
		tries := slices.Concat([]time.Time{time.Unix(0, 0)}, w.tries[c.Number], []time.Time{w.now})
		for i := 1; i < len(tries); i++ {
			if gap := tries[i].Sub(tries[i-1]); gap > 30*time.Second || len(tries) > 25 {
				t.Fatalf("outcome %d waited for %v, and had %d tries", c.Number, gap, len(tries)-2)
			}
		}
	}
}

func TestNoOutcomeStarvesAmongLastingFailures(t *testing.T) {
	testkit.Long(t)
	for _, keys := range []int{1, 3, 40, 400, 900, 100_000} {
		t.Run(fmt.Sprint(keys, " keys"), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(keys), 0))
			key := func(int) string { return fmt.Sprint(random.IntN(keys) * random.IntN(2)) }
			w := newWorld(t, func(c queue.Callback, try int) (answer, time.Duration) {
				takes := time.Duration(random.IntN(400)) * time.Millisecond
				switch {
				case c.Number%5 == 0 && try > 2:
					return answer{}, takes
				case random.IntN(1000) == 0:
					return throttled, takes
				}
				return []answer{refused, crashed}[random.IntN(2)], takes
			})
			w.store(3000, key)
			for range 60 {
				w.store(20, key)
				w.run(10 * time.Second)
			}
			for number := int64(1); number <= 3000; number++ {
				if len(w.tries[number]) < 3 {
					t.Fatalf("outcome %d had %d tries", number, len(w.tries[number]))
				}
			}
			w.receive = func(queue.Callback, int) (answer, time.Duration) { return answer{}, 0 }
			w.run(30 * time.Second)
			if cause, _ := w.s.problem(w.now); len(w.queue) > 0 || cause != "" {
				t.Errorf("%d outcomes and the problem %q outlast the failures", len(w.queue), cause)
			}
		})
	}
}

func TestKeysShareThePagesOfABacklog(t *testing.T) {
	for _, keys := range []int{1, 10, 100, 400, 20_000} {
		random := rand.New(rand.NewPCG(1, 0))
		w := newWorld(t, func(queue.Callback, int) (answer, time.Duration) { return answer{}, time.Millisecond })
		w.store(20_000, func(int) string { return fmt.Sprint(random.IntN(keys)) })
		w.run(time.Minute)
		if len(w.queue) > 0 || w.pages > 20_000/4 {
			t.Errorf("%d keys: %d outcomes are left after %d pages", keys, len(w.queue), w.pages)
		}
	}
}
