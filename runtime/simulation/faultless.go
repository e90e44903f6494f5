package simulation

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// faultlessProfile uses the job features in a world where nothing fails but handlers. There the rules
// hold exactly at handler starts, and within a time.
var faultlessProfile = Profile{
	Name: "faultless scheduling", Jobs: [2]int{40, 160}, Workers: [2]int{1, 3}, Submitters: [2]int{1, 2}, Storm: 16 * time.Second,
	FaultEvery: time.Minute, Network: calmNetwork, Queue: quickQueue, faultless: true,
	Handler: handlerFaults{nack: 0.02, reject: 0.01, delay: 0.03, mean: 200 * time.Millisecond, least: 60 * time.Millisecond},
	tune: func(rng *rand.Rand, t *tunables) {
		t.controller.BacklogJobs, t.controller.BacklogBytes, t.controller.MaxWindow = 1000, 1<<20, 10_000
		t.controller.MaxBatch, t.credits = 1024, 100
		t.consumer.Window, t.consumer.HandlerTimeout = pick(rng, 10, 50), 0
		t.controller.MaxMemoryBytes, t.consumer.MemoryBytes = 0, 0 // a lack of memory leaves slots free
	},
}

const (
	// promptWithin is how long a job with options may wait beside a free slot.
	promptWithin = 100 * time.Millisecond
	// recalledWithin replaces promptWithin while a job waits at a busy worker. The controller recalls it
	// after 100 ms, and checks every 50 ms.
	recalledWithin = 175 * time.Millisecond
	// reactWithin is how long the flow may take to recall, expire or cancel a job.
	reactWithin = 250 * time.Millisecond
	// transit is how long a dispatch takes to become a start.
	transit    = 5 * time.Millisecond
	watchEvery = 25 * time.Millisecond
	// round is the sum of the priorities' weights.
	round      = 21
	highWeight = 16
)

// group is the jobs of one priority and key, which take turns with the other keys. With anyKey it is
// the whole priority.
type group struct {
	priority protocol.Priority
	key      string
}

const anyKey = "*"

// wait is the time for which a group has had a job that could start, and no start.
type wait struct {
	since  time.Duration
	passed int  // by other starts, after the flow has had time to react
	ceded  bool // one of the priority's keys has held its share meanwhile
}

// scheduleWatch checks handler starts in faultlessProfile.
type scheduleWatch struct {
	w         *flow
	waits     map[group]*wait
	failures  map[string]int // in a row, by key
	highWaits bool
	starts    []time.Duration
	// idle is for how long a job could have started, idleWithOptions likewise for a job with options.
	idle, idleWithOptions time.Duration
}

func (w *flow) watchSchedule() {
	w.watch = &scheduleWatch{w: w, waits: map[group]*wait{}, failures: map[string]int{}}
	w.watch.poll()
}

// running counts the handlers of the flow, and of each key.
func (s *scheduleWatch) running() (all int, byKey map[string]int) {
	byKey = map[string]int{}
	for _, f := range s.w.ledger.open {
		all += f.running
		byKey[f.schedule.Key] += f.running
	}
	return all, byKey
}

func (s *scheduleWatch) keyLimit(f *life) int {
	switch c := s.w.tunables.controller; {
	case f.schedule.Key == "":
		return 0
	case c.StrictKeys:
		return 1
	default:
		return c.KeyConcurrency
	}
}

// settled counts an outcome that the controller has heard.
func (s *scheduleWatch) settled(f *life, outcome protocol.Outcome) {
	if key := f.schedule.Key; outcome == protocol.Confirmed {
		delete(s.failures, key)
	} else if outcome == protocol.Nacked && key != "" {
		s.failures[key]++
	}
}

// slowed reports whether a key may be limited to trial jobs. Only a strict key gets there by chance,
// because two failures in a row suffice.
func (s *scheduleWatch) slowed(key string) bool {
	byChance := s.w.tunables.controller.StrictKeys && s.failures[key] >= 2
	return byChance || s.w.keyFails(key)
}

func (s *scheduleWatch) keepsExpiry(f *life) bool { return f.starts == 0 || s.w.features.expireRetries }

// expiring reports whether a job of the key has expired and is not a dead letter yet. It holds a place
// of the key until then.
func (s *scheduleWatch) expiring(key string, wall time.Time) bool {
	return slices.ContainsFunc(s.w.ledger.byKey[key], func(f *life) bool {
		return !f.settled && f.running == 0 && !f.schedule.Expires.IsZero() && wall.After(f.schedule.Expires) && s.keepsExpiry(f)
	})
}

// look brings the waits up to date. It reports whether a job could start now, and whether one with
// options could.
func (s *scheduleWatch) look() (some, withOptions bool) {
	w, c, wall := s.w, s.w.tunables.controller, s.w.active().wall()
	all, byKey := s.running()
	waiting := map[group]time.Duration{} // when the oldest waiting job was stored
	for _, f := range w.ledger.open {
		// A job that has run waits for a back-off, and for a worker that suits it.
		switch o := f.schedule; {
		case f.starts > 0 || f.cancelAsked || w.active().view.features.replaces(f) || wall.Before(o.NotBefore):
		case !o.Expires.IsZero() && wall.After(o.Expires):
			if wall.Sub(o.Expires) > reactWithin && w.now-f.storedAt > reactWithin {
				w.violate("expiry", "%v has expired and is still stored", f.ref)
			}
		case s.slowed(o.Key):
		case s.keyLimit(f) > 0 && s.expiring(o.Key, wall):
		case s.keyLimit(f) > 0 && byKey[o.Key] >= s.keyLimit(f), w.ledger.blocker(f, c) != nil:
		default:
			for _, g := range []group{{o.Priority, o.Key}, {o.Priority, anyKey}} {
				if oldest, ok := waiting[g]; !ok || f.storedAt < oldest {
					waiting[g] = f.storedAt
				}
			}
			withOptions = withOptions || !o.IsZero()
		}
	}
	highWaited := s.highWaits
	_, s.highWaits = waiting[group{protocol.PriorityHigh, anyKey}]
	for g, old := range s.waits {
		if _, ok := waiting[g]; !ok {
			delete(s.waits, g)
		} else if g.key == anyKey && s.highWaits && !highWaited {
			old.passed = 0 // high jobs that arrive begin a round
		}
	}
	for g, oldest := range waiting {
		// The group may have been empty between two looks.
		if s.waits[g] == nil || s.waits[g].since < oldest {
			s.waits[g] = &wait{since: w.now}
		}
	}
	free := slices.ContainsFunc(w.pods, func(p *pod) bool {
		return p.sidecar.links[0].binding != "" && p.sidecar.view.runs < p.sidecar.config.Concurrency
	})
	n := len(s.starts)
	paced := n > 0 && c.StartsPerSecond > 0 && (w.now-s.starts[n-1]).Seconds() < 1/c.StartsPerSecond
	some = len(waiting) > 0 && free && !paced && (c.MaxConcurrency == 0 || all < c.MaxConcurrency)
	return some, some && withOptions
}

// poll checks what must happen within a time, until the storm ends.
func (s *scheduleWatch) poll() {
	w := s.w
	if w.healing {
		w.watch = nil
		return
	}
	w.plan(watchEvery, s.poll)
	stats := w.active().view.stats()
	some, withOptions := s.look()
	s.idle, s.idleWithOptions = s.idle+watchEvery, s.idleWithOptions+watchEvery
	if !some {
		s.idle = 0
	}
	if !withOptions {
		s.idleWithOptions = 0
	}
	within := promptWithin
	if stats.InFlight > stats.Jobs.Running {
		within = recalledWithin
	}
	if (s.idle > reactWithin || s.idleWithOptions > within) && stats.Pauses == 0 {
		w.violate("prompt", "a job could have started for %v: %s", s.idle, describe(*stats))
	}
	if w.features.failingKey != "" && stats.Pauses > 0 {
		w.violate("tenants", "the failures of one key have paused the pool: %s", describe(*stats))
	}
	if stats.FailingKeys > 0 {
		w.meet(metFailingKey)
	}
	s.checkWanted(stats.WantedSlots, stats.DirtyConfirms)
	for _, p := range w.pods {
		for _, id := range sortedKeys(p.sidecar.runs) {
			r := p.sidecar.runs[id]
			if f := r.job(); !r.done && !r.told && f.cancelStored && w.now-f.cancelStoredAt > reactWithin {
				w.violate("cancel", "the handler of %v is not told of the cancellation", f.ref)
			}
		}
	}
}

// checkWanted compares the wanted slots with what the keys and limits allow. settling jobs may have
// left the queue already.
func (s *scheduleWatch) checkWanted(wanted, settling int) {
	w, c := s.w, s.w.tunables.controller
	horizon, byKey, most := w.active().wall().Add(c.WakeAhead), map[string]int{}, settling
	for _, f := range w.ledger.open {
		if f.hurried || !f.schedule.NotBefore.After(horizon) {
			if byKey[f.schedule.Key]++; s.keyLimit(f) == 0 || byKey[f.schedule.Key] <= s.keyLimit(f) {
				most++
			}
		}
	}
	if wanted > most || c.MaxConcurrency > 0 && wanted > c.MaxConcurrency {
		w.violate("counts", "the flow wants %d slots, its keys allow %d and its limit %d", wanted, most, c.MaxConcurrency)
	}
	for _, waiting := range s.waits {
		if wanted == 0 && w.now-waiting.since > promptWithin {
			w.violate("counts", "the flow wants no slot, and a job could start")
		}
	}
}

// started checks a handler start, before the job counts as running.
func (s *scheduleWatch) started(f *life) {
	w, c, o, wall := s.w, s.w.tunables.controller, f.schedule, s.w.active().wall()
	s.look()
	s.starts, s.idle, s.idleWithOptions = append(s.starts, w.now), 0, 0
	all, byKey := s.running()
	before := w.ledger.blocker(f, c)
	if before != nil && before.reopensPlace(c) && w.now-before.storedAt <= 2*transit {
		before = nil // f can have been on its way by then; checkDispatch has the exact rule
	}
	switch {
	case wall.Before(o.NotBefore) && !f.hurried:
		w.violate("early", "%v starts %v before its time", f.ref, o.NotBefore.Sub(wall))
	case s.keepsExpiry(f) && !o.Expires.IsZero() && wall.Sub(o.Expires) > transit:
		w.violate("expiry", "%v starts %v after it has expired", f.ref, wall.Sub(o.Expires))
	case f.cancelStored && w.now-f.cancelStoredAt > 2*transit:
		w.violate("cancel", "%v starts %v after its cancellation", f.ref, w.now-f.cancelStoredAt)
	case f.replaced:
		w.violate("replace", "%v starts after it was replaced", f.ref)
	case before != nil && before.redrives == 0:
		w.violate("strict", "%v starts before %v of the same key has ended", f.ref, before.ref)
	case c.MaxConcurrency > 0 && all >= c.MaxConcurrency, s.keyLimit(f) > 0 && byKey[o.Key] >= s.keyLimit(f):
		w.violate("limit", "%v starts beside %d jobs, %d of them with its key", f.ref, all, byKey[o.Key])
	case exceedsRate(s.starts, c.StartsPerSecond, rateSlack+transit):
		w.violate("rate", "%v starts too soon for %v jobs a second", f.ref, c.StartsPerSecond)
	}
	s.checkTurns(f, byKey)
}

// checkTurns bounds how often a start may pass the jobs of another priority or key. running
// counts the handlers of each key.
func (s *scheduleWatch) checkTurns(f *life, running map[string]int) {
	w, o := s.w, f.schedule
	delete(s.waits, group{o.Priority, o.Key})
	delete(s.waits, group{o.Priority, anyKey})
	if f.hurried && s.slowed(o.Key) {
		return // `jobs retry` starts it at once
	}
	for g, waiting := range s.waits {
		if w.now-waiting.since < reactWithin || g.key != anyKey && g.priority != o.Priority {
			continue
		}
		if w.tunables.controller.StrictKeys && g.key != "" && w.active().view.features.replacesInKey(g.key) {
			continue // a strict key waits for that write, and has the next turn after it
		}
		if g.key != anyKey && running[g.key] > running[o.Key] && running[g.key] >= s.leastShare() {
			waiting.passed = 0 // a key that holds its share may have handed on its turn, and then waits for the next
			continue
		}
		for key, n := range running {
			waiting.ceded = waiting.ceded || n >= max(1, s.leastShare()) && s.waits[group{g.priority, key}] != nil
		}
		// A priority may be first in one round and last in the next. A key that has a limit, or has given
		// up the priority's turn, waits for a round of its own starts.
		limit, rule := 2*round, "starvation"
		if w.tunables.controller.KeyConcurrency > 0 || waiting.ceded {
			limit += w.features.keys * round
		}
		if g.key != anyKey {
			limit, rule = w.features.keys+1, "turns"
			if w.tunables.controller.KeyConcurrency > 0 { // a key that is busy at its turn goes to the back
				limit *= 2
			}
		} else if g.priority == protocol.PriorityHigh {
			limit, rule = 2*(round-highWeight), "priority"
			w.meet(metOvertaking)
		}
		// Jobs that are dispatched together start in any order.
		if waiting.passed++; waiting.passed > limit+len(w.pods) {
			w.violate(rule, "%v is start %d that passes the waiting jobs of priority %v and key %q", f.ref, waiting.passed, g.priority, g.key)
		}
	}
}

// leastShare returns a key's share of the slots while every key has a job.
func (s *scheduleWatch) leastShare() int {
	slots := 0
	for _, p := range s.w.pods {
		slots += p.sidecar.config.Concurrency
	}
	if most := s.w.tunables.controller.MaxConcurrency; most > 0 {
		slots = min(slots, most)
	}
	return slots / (s.w.features.keys + 1)
}
