package sizing

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
)

func withDefaults() Settings {
	s := withTarget(0)
	s.FollowLoad = true
	return s
}

// againstDefaultHPA simulates a pool, and an HPA at three phases of its period. Both may have as many
// workers as the jobs would use if none had to wait.
func againstDefaultHPA(tb testing.TB, jobs []Job, concurrency int, start time.Duration) (pool, hpa point) {
	s := withDefaults()
	s.Concurrency = concurrency
	s.Max = ceilDiv(mostAtOnce(jobs), concurrency)
	for _, phase := range []time.Duration{2 * time.Second, 7 * time.Second, 12 * time.Second} {
		p := pointOf(defaultHPA(jobs, s, start, phase))
		hpa = point{hpa.Wait + p.Wait/3, hpa.Cost + p.Cost/3, hpa.Starts + p.Starts/3}
	}
	return pointOf(simulate(tb, jobs, s, start)), hpa
}

func mostAtOnce(jobs []Job) (most int) {
	c := newCluster(jobs, Settings{Min: 1, Concurrency: len(jobs)}, 0)
	for !c.done() {
		c.advance(c.nextEvent())
		most = max(most, c.arrived-c.ended)
	}
	return most
}

var defaultStarts = []time.Duration{2 * time.Second, 30 * time.Second, 3 * time.Minute}

func TestDefaultsCostLessThanAnHPAUnderBurstsAndTieOtherwise(t *testing.T) {
	testkit.Long(t)
	maxCost := map[string]float64{"steady": 1.1, "daily": 1.1, "heavy tail": 1.1, "sparse": 1.1, "bursts": 0.85, "batches": 0.75}
	for _, s := range shapes[:len(maxCost)] {
		jobs := s.generate(7, 20)
		for _, start := range defaultStarts {
			pool, hpa := againstDefaultHPA(t, jobs, 1, start)
			if pool.Cost > maxCost[s.name]*hpa.Cost || pool.Wait > 1.1*hpa.Wait+1 {
				t.Errorf("%s, start %v: got %+v, and the HPA %+v", s.name, start, pool, hpa)
			}
		}
	}
}

// BenchmarkDefaults prints the table of docs/design/scaling.md, whose ratios are geometric means.
func BenchmarkDefaults(b *testing.B) {
	printRow := func(name string, traces ...[]Job) {
		var logs point
		var runs, worstCost, slower float64
		for _, jobs := range traces {
			for _, start := range defaultStarts {
				for _, concurrency := range []int{1, 4} {
					pool, hpa := againstDefaultHPA(b, jobs, concurrency, start)
					runs++
					logs.Cost += math.Log(pool.Cost / hpa.Cost)
					logs.Wait += math.Log((pool.Wait + 1) / (hpa.Wait + 1))
					logs.Starts += math.Log(pool.Starts / hpa.Starts)
					worstCost = max(worstCost, pool.Cost/hpa.Cost)
					if pool.Wait > 1.1*hpa.Wait+1 {
						slower++
					}
				}
			}
		}
		fmt.Printf("| %s | %.2f | %.2f | %.2f | %g of %g | %.1f |\n",
			name, math.Exp(logs.Cost/runs), worstCost, math.Exp(logs.Wait/runs), slower, runs, math.Exp(logs.Starts/runs))
	}
	if *traceFile != "" {
		printRow("recorded", recordedTrace(b))
	}
	for _, s := range shapes {
		printRow(s.name, s.generate(*traceSeed, 3), s.generate(*traceSeed, 60))
	}
	printRow("rare long jobs", mix(*traceSeed, 0.001, 600), mix(*traceSeed, 0.01, 600))
}

// One worker ends a job each second, and 40 more wait. A new slot would run ten of them in a third of the hold.
func TestWhenShortJobsShareSlots(t *testing.T) {
	const shared, slotPerJob = 5, 41
	for name, tc := range map[string]struct {
		edit    func(*Settings, *Observation)
		seconds int64
		want    int
	}{
		"a new queue":                    {func(*Settings, *Observation) {}, 10, shared},
		"a queue that lasts":             {func(*Settings, *Observation) {}, 61, slotPerJob},
		"a stream of scheduled jobs":     {func(_ *Settings, o *Observation) { o.OnlyScheduled = true }, 600, shared},
		"more jobs behind a limit":       {func(_ *Settings, o *Observation) { o.HeldBack = true }, 10, slotPerJob},
		"an overflow pool without jobs":  {func(_ *Settings, o *Observation) { o.HasOverflow = true }, 10, shared},
		"an overflow pool with jobs":     {func(s *Settings, o *Observation) { s.Max, o.HasOverflow = 20, true }, 10, slotPerJob},
		"workers that exist anyway":      {func(_ *Settings, o *Observation) { o.Replicas = 9 }, 10, 9},
		"spare slots":                    {func(s *Settings, _ *Observation) { s.SpareSlots = 2 }, 10, shared + 2},
		"a pod for each job":             {func(s *Settings, _ *Observation) { s.MaxJobsPerWorker = 1 }, 10, slotPerJob},
		"a producer that times no job":   {func(_ *Settings, o *Observation) { o.Ended, o.EndedSeconds = 0, 0 }, 10, slotPerJob},
		"a job that outlasts the others": {func(_ *Settings, o *Observation) { o.Ended, o.EndedSeconds = min(o.Ended, 4), min(o.EndedSeconds, 4) }, 10, slotPerJob},
	} {
		var p Planner
		var d Decision
		for second := range tc.seconds {
			s := withDefaults()
			o := Observation{
				Now: time.Unix(second, 0), Replicas: 1, Ready: 1, StartTime: 30 * time.Second,
				Running: 1, Runnable: 40, Ended: uint64(second), EndedSeconds: float64(second),
			}
			tc.edit(&s, &o)
			d = p.Plan(s, o)
		}
		if d.Demand != tc.want {
			t.Errorf("%s: got %+v, want a demand of %d", name, d, tc.want)
		}
	}
}

// The 100 s of work need ten slots. When those run, the jobs that still wait ask for up to ten more.
func TestSecondBurstOfTinyJobsStartsFewWorkers(t *testing.T) {
	first := batch(2000, 0, 0.05)
	before := simulate(t, first, withDefaults(), 25*time.Second).PodsStarted
	if got := simulate(t, append(first, batch(2000, 900, 0.05)...), withDefaults(), 25*time.Second); got.PodsStarted > before+20 {
		t.Errorf("got %+v, with %d starts in the first burst", got, before)
	}
}

func TestLongJobsAfterShortOnesWaitForOneStart(t *testing.T) {
	var jobs []Job
	for second := range 1000 {
		jobs = append(jobs, Job{float64(second), 0.5})
	}
	jobs = append(jobs, batch(30, 1000, 3600)...)
	for _, start := range defaultStarts {
		if got := simulate(t, jobs, withDefaults(), start); got.WaitSeconds.Max > start.Seconds()+10 {
			t.Errorf("start %v: got %+v", start, got)
		}
	}
}

func TestNewLeaderShrinksAnIdlePoolGradually(t *testing.T) {
	var p Planner
	var sizes []int
	for second, replicas := int64(0), 20; second <= 300; second++ {
		replicas = p.Plan(withDefaults(), Observation{Now: time.Unix(second, 0), Replicas: replicas, Ready: replicas, StartTime: time.Second}).Replicas
		if second%60 == 0 {
			sizes = append(sizes, replicas)
		}
	}
	if diff := cmp.Diff([]int{20, 17, 14, 12, 11, 0}, sizes); diff != "" {
		t.Errorf("replicas each minute (-want +got):\n%s", diff)
	}
}

// A planner with a fixed delay gets the same observations, as the upper bound.
func TestFollowingTheLoadKeepsThePromises(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		fixed := Settings{Min: r.IntN(2), Max: 1 + r.IntN(30), Concurrency: 1 + r.IntN(4), SpareSlots: r.IntN(3), ScaleDownDelay: DefaultDelay}
		s := fixed
		s.FollowLoad = true
		var planner, fixedPlanner Planner
		o := Observation{Now: time.Unix(0, 0), StartTime: defaultStarts[r.IntN(3)]}
		for step := range 300 {
			o = randomObservation(r, s, o)
			got, bound := planner.Plan(s, o).Replicas, fixedPlanner.Plan(fixed, o).Replicas
			if broken := brokenPromise(s, o, got, bound); broken != "" {
				t.Fatalf("seed %d, step %d: %d replicas, and %d with a delay, but %s\n%+v\n%+v", seed, step, got, bound, broken, s, o)
			}
			o.Replicas = got
		}
	}
}

func randomObservation(r *rand.Rand, s Settings, last Observation) Observation {
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	ended := r.IntN(200)
	o := Observation{
		Now: last.Now.Add(time.Second << r.IntN(6)), Replicas: last.Replicas, Ready: last.Replicas, StartTime: last.StartTime,
		Ended: last.Ended + uint64(ended), EndedSeconds: last.EndedSeconds + float64(ended)*r.Float64(),
		Running: r.IntN(last.Replicas*s.Concurrency+1) >> r.IntN(6), Runnable: r.IntN(2) * r.IntN(1<<r.IntN(8)),
		OnlyScheduled: oneIn(4), HasOverflow: oneIn(4), HeldBack: oneIn(10), LacksCapacity: oneIn(10), Partial: oneIn(100),
		RollingOut: oneIn(5), Finishing: r.IntN(4), Claimed: r.IntN(2) * r.IntN(4),
	}
	if oneIn(10) {
		o.Failing = o.Running + o.Runnable + o.Claimed
	}
	return o
}

func brokenPromise(s Settings, o Observation, got, withDelay int) string {
	jobs := o.Running + o.Runnable + o.Claimed
	hindered := o.Failing > 0 || o.LacksCapacity || o.Partial
	switch {
	case got > withDelay:
		return "a pool is never larger than with a delay"
	case hindered && got != withDelay:
		return "an outage, a full cluster or an unknown flow costs no worker"
	case got == 0 && withDelay > 0:
		return "the last worker stays for the whole delay"
	case got < s.keptForRollout(o):
		return "a rollout keeps a slot for each job"
	case jobs == 0 || o.Failing > 0 || got == s.Max:
		return ""
	case got < min(o.Replicas, s.workersFor(jobs)):
		return "no worker leaves while a job could use it"
	case got < s.workersFor(o.Running+o.Claimed+min(o.Runnable, 1)):
		return "waiting and scheduled jobs get a slot beside the running, claimed and spare ones"
	case o.HeldBack && got < s.workersFor(jobs):
		return "each job that a limit lets start gets a slot"
	case o.HasOverflow && jobs > s.Max*s.Concurrency:
		return "a pool is full before its jobs overflow"
	}
	return ""
}
