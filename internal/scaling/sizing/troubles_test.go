package sizing

import (
	"container/heap"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
)

const troubleStart = 30 * time.Second

// rules has settings for a fixed delay, a wait target and the defaults.
var rules = []Settings{withTarget(0), withTarget(4 * troubleStart), withDefaults()}

// evict ends a worker at once. Its jobs run again.
func (c *cluster) evict(w *worker) {
	c.events = slices.DeleteFunc(c.events, func(e event) bool {
		if e.worker == w && e.job != nil {
			c.retries = append(c.retries, e.job)
		}
		return e.worker == w
	})
	heap.Init(&c.events)
	w.running = 0
	c.draining = slices.DeleteFunc(c.draining, func(other *worker) bool { return other == w })
	c.remove(w)
}

func (c *cluster) find(is func(*worker) bool) *worker {
	if i := slices.IndexFunc(c.workers, is); i >= 0 {
		return c.workers[i]
	}
	return nil
}

func isReady(w *worker) bool { return w.ready && !w.broken }

// troubles each return what happens in a second. They begin after ten minutes.
var troubles = map[string]func(c *cluster, r *rand.Rand) func(second int){
	"evictions": func(c *cluster, r *rand.Rand) func(int) {
		return func(int) {
			if w := c.find(isReady); w != nil && r.IntN(600) == 0 {
				c.evict(w)
			}
		}
	},
	"one in ten workers is never ready": func(c *cluster, r *rand.Rand) func(int) {
		return func(second int) {
			if second == 0 {
				c.startOf = func() time.Duration { return []time.Duration{1000 * time.Hour, c.start}[min(r.IntN(10), 1)] }
			}
		}
	},
	"a broken worker that is replaced": func(c *cluster, _ *rand.Rand) func(int) {
		return func(second int) {
			if w := c.find(func(w *worker) bool { return w.broken }); w != nil && second%1200 == 600 {
				c.remove(w)
			}
			if w := c.find(isReady); w != nil && second%1200 == 0 {
				w.broken, c.free = true, slices.DeleteFunc(c.free, func(other *worker) bool { return other == w })
			}
		}
	},
	"a rollout of one worker at a time": func(c *cluster, _ *rand.Rand) func(int) {
		return func(second int) {
			for _, w := range c.workers {
				w.outdated = w.outdated || second == 0
			}
			unavailable := c.find(func(w *worker) bool { return !w.ready && !w.outdated })
			if w := c.find(func(w *worker) bool { return w.outdated }); w != nil && unavailable == nil {
				c.remove(w)
				c.create(c.start)
			}
		}
	},
}

// troubled simulates jobs under some of the troubles.
func troubled(t *testing.T, jobs []Job, s Settings, names ...string) Result {
	c, r := newCluster(jobs, s, troubleStart), rand.New(rand.NewPCG(1, 1))
	var steps []func(int)
	for _, name := range names {
		steps = append(steps, troubles[name](c, r))
	}
	c.eachSecond = func() {
		for _, step := range steps {
			if c.now >= 600 {
				step(int(c.now) - 600)
			}
		}
		if c.now > 2*jobs[len(jobs)-1].Arrival {
			t.Fatalf("%d jobs have not ended after %v s", len(jobs)-c.ended, c.now)
		}
	}
	result, err := c.run(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestTroublesCostLittleAloneAndInPairs(t *testing.T) {
	testkit.Long(t)
	names := slices.Sorted(maps.Keys(troubles))
	for _, load := range []float64{0.5, 8} {
		jobs := shape{hours: 2, load: constant(load), length: logNormal(0.5)}.generate(1, 60)
		for rule, s := range rules {
			for _, limit := range []int{0, 5} {
				s.MaxJobsPerWorker = limit
				calm := troubled(t, jobs, s)
				for i, first := range names {
					for _, second := range names[i:] {
						both := slices.Compact([]string{first, second})
						t.Run(fmt.Sprint(load, rule, limit, both), func(t *testing.T) {
							got := troubled(t, jobs, s, both...)
							if got.WaitSeconds.P95 > 1.25*4*troubleStart.Seconds() || got.PodSeconds > 1.3*calm.PodSeconds || got.PodsStarted > calm.PodsStarted*5/4+20 {
								t.Errorf("got %+v; without troubles %+v", got, calm)
							}
						})
					}
				}
			}
		}
	}
}

func TestOutageAddsNoWorkersBesideOtherTroubles(t *testing.T) {
	const from, until = 900, 1500
	jobs := shape{hours: 0.5, load: constant(4), length: logNormal(0.5)}.generate(1, 60)
	for name, trouble := range troubles {
		for variant := range 4 * len(rules) {
			s := rules[variant/4]
			s.SpareSlots = variant & 2
			c := newCluster(jobs, s, troubleStart)
			step, sizes := trouble(c, rand.New(rand.NewPCG(1, 1))), []int(nil)
			c.eachSecond = func() {
				sizes = append(sizes, len(c.workers))
				c.outage = c.now >= from && c.now < until
				c.partial = variant&1 != 0 && c.now < until+30
				if c.outage {
					step(int(c.now) - from)
				}
			}
			if _, err := c.run(t.Context(), s); err != nil {
				t.Fatal(err)
			}
			if before, during, after := sizes[from], slices.Max(sizes[from:until]), sizes[until+30]; during > before || after <= before {
				t.Errorf("%s, variant %d: %d workers before the outage, up to %d in it, and %d after it", name, variant, before, during, after)
			}
			if variant&1 != 0 && !slices.IsSorted(sizes[:from]) {
				t.Errorf("%s, variant %d: the pool shrank while a flow was unknown", name, variant)
			}
		}
	}
}

func TestOutageLimitsOnlyItsOwnFlow(t *testing.T) {
	for name, tc := range map[string]struct {
		replicas, working, want int
		outage                  bool
	}{
		"wakes the pool":      {0, 0, 1, true},
		"at the maximum":      {5, 0, 5, true},
		"another flow grows":  {1, 3, 3, true},
		"that one needs more": {1, 9, 5, false},
	} {
		var p Planner
		d := p.Plan(Settings{Max: 5, Concurrency: 1}, Observation{Replicas: tc.replicas, Ready: tc.replicas, Runnable: 100 + tc.working, Failing: 100})
		if blamesMax := d.Demand > 5; d.Replicas != tc.want || d.Outage != tc.outage || blamesMax == tc.outage {
			t.Errorf("%s: got %+v", name, d)
		}
	}
}

func TestWorkersThatNeverStartAddPodsAtADoublingInterval(t *testing.T) {
	for _, target := range []time.Duration{0, time.Minute} {
		var p Planner
		var created []int64
		for now := range int64(1000) {
			o := Observation{Now: time.Unix(now, 0), Replicas: len(created), Runnable: 1, StartTime: troubleStart}
			for _, at := range created {
				age := time.Duration(now-at) * time.Second
				o.Starting = append(o.Starting, Start{Age: age, Unready: age})
			}
			if p.Plan(withTarget(target), o).Replicas > len(created) {
				created = append(created, now)
			}
		}
		if diff := cmp.Diff([]int64{0, 60, 180, 420, 900}, created); diff != "" {
			t.Errorf("target %v (-want +got):\n%s", target, diff)
		}
	}
}

func TestSpareWorkersStay(t *testing.T) {
	for _, length := range []float64{5, 60, 600} {
		jobs := shape{hours: 6, load: constant(length / 60), length: logNormal(0.5)}.generate(1, length)
		s := withTarget(4 * time.Minute)
		without := simulate(t, jobs, s, 2*time.Minute).PodsStarted
		s.SpareSlots = 1
		c := newCluster(jobs, s, 2*time.Minute)
		got, err := c.run(t.Context(), s)
		if err != nil || got.PodsStarted > max(without, len(jobs)/20) || c.aborted > 1 {
			t.Errorf("jobs of %v s: %d workers were removed before they were ready; got %+v, error %v; %d starts without a spare slot",
				length, c.aborted, got, err, without)
		}
	}
}
