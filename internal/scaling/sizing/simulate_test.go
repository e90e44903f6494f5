package sizing

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func batch(n int, arrival, length float64) []Job { return slices.Repeat([]Job{{arrival, length}}, n) }

func TestSimulationChargesPodsFromCreationToExit(t *testing.T) {
	for name, c := range map[string]struct {
		jobs     []Job
		settings Settings
		want     Result
	}{
		"start, job, report, delay and exit, decades apart": {
			[]Job{{2e9, 10}, {5, 10}}, Settings{Max: 9, ScaleDownDelay: time.Minute},
			Result{Jobs: 2, PodSeconds: 2 * (30 + 10 + 1 + 60 + 1), WorkSeconds: 20, WaitSeconds: Waits{31, 31, 31, 31}, PodsStarted: 2, PeakWorkers: 1},
		},
		"a fixed pool": {
			batch(4, 0, 10), Settings{Min: 1, Max: 1},
			Result{Jobs: 4, PodSeconds: 41, WorkSeconds: 40, WaitSeconds: Waits{10, 30, 30, 30}, PodsStarted: 1, PeakWorkers: 1},
		},
		"a busy worker drains": {
			[]Job{{0, 100}, {0, 1}, {0, 100}, {0, 1}}, Settings{Max: 9, Concurrency: 2},
			Result{Jobs: 4, PodSeconds: 131 + 132, WorkSeconds: 202, WaitSeconds: Waits{31, 31, 31, 31}, PodsStarted: 2, PeakWorkers: 2},
		},
	} {
		if diff := cmp.Diff(c.want, simulate(t, c.jobs, c.settings, 30*time.Second)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestTargetOfAMinuteWithAStartOfHalfAMinute(t *testing.T) {
	var stream []Job
	for i := range 3000 {
		stream = append(stream, Job{float64(i)/5 + 0.1*float64(min(i, 1)), 0.01})
	}
	for name, c := range map[string]struct {
		jobs                      []Job
		min, concurrency, maxPods int
	}{
		"a warm worker clears a burst alone":    {batch(40, 0, 1), 1, 1, 1},
		"a first burst of short jobs":           {batch(40, 0, 1), 0, 1, 4},
		"hour-long jobs before any has ended":   {batch(50, 0, 3600), 0, 1, 50},
		"a large first batch":                   {batch(1000, 0, 3), 0, 1, 400},
		"batches of equal jobs":                 {append(batch(10, 0, 75), batch(10, 1000, 75)...), 0, 1, 20},
		"hour-long jobs with concurrency":       {batch(50, 0, 3600), 0, 4, 13},
		"short jobs with concurrency":           {batch(400, 0, 1), 1, 4, 3},
		"short jobs behind a long one":          {append(batch(1, 0, 3600), batch(3, 100, 1)...), 0, 1, 4},
		"jobs that end between any two reports": {stream, 0, 1, 2},
	} {
		s := withTarget(time.Minute)
		s.Min, s.Concurrency = c.min, c.concurrency
		if r := simulate(t, c.jobs, s, 30*time.Second); r.WaitSeconds.Max > 75 || r.PodsStarted > c.maxPods {
			t.Errorf("%s: got %+v, want at most 75 s and %d pods", name, r, c.maxPods)
		}
	}
}

func TestLongJobsAfterShortOnesAreLateByAtMostTwoStarts(t *testing.T) {
	jobs := append(batch(200, 0, 0.1), batch(50, 1000, 3600)...)
	if r := simulate(t, jobs, withTarget(time.Minute), 30*time.Second); r.WaitSeconds.Max > 120 {
		t.Errorf("got %+v", r)
	}
}

// Simulate plans only after a change or Decision.Again, so it would not end if either were missed.
func TestAnySettingsRunEveryJobAndReturnToTheMinimum(t *testing.T) {
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 0))
		seconds := func() time.Duration { return duration([]float64{0, 1, 7, 60, 600}[r.IntN(5)]) }
		s := Settings{Min: r.IntN(2), Max: 1 + r.IntN(20), Concurrency: 1 + r.IntN(3), SpareSlots: r.IntN(2), ScaleDownDelay: seconds(), TargetWait: seconds()}
		s.FollowLoad = seed%2 == 0 && s.TargetWait == 0
		var jobs []Job
		for range 4 {
			jobs = append(jobs, batch(1+r.IntN(15), 1000*r.Float64(), seconds().Seconds()*r.Float64())...)
		}
		got := simulate(t, jobs, s, seconds())
		lastExit := 1000 + got.WaitSeconds.Max + 600 + s.ScaleDownDelay.Seconds()
		if got.PeakWorkers > s.Max || got.PodSeconds*float64(s.Concurrency) < got.WorkSeconds || got.PodSeconds > lastExit*float64(s.Max) {
			t.Errorf("seed %d, %+v: %+v", seed, s, got)
		}
	}
}
