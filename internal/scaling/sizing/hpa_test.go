package sizing

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// hpa is a HorizontalPodAutoscaler on the number of waiting and running jobs.
type hpa struct {
	jobsPerReplica float64
	window         time.Duration
	min            int
}

// run models the controller's period of 15 s and tolerance of 10 %. The rest favours the HPA: its
// metric is never stale, it scales from zero and at any rate, and its cost ends with the last job.
func (h hpa) run(jobs []Job, start time.Duration) Result {
	const period = 15 * time.Second
	c := newCluster(jobs, Settings{Min: h.min}, start)
	var window demandWindow
	for now := time.Unix(0, 0); ; now = now.Add(period) {
		for !c.done() && c.nextEvent() <= float64(now.Unix()) {
			c.advance(c.nextEvent())
		}
		if c.done() {
			return c.summary()
		}
		c.advance(float64(now.Unix()))
		replicas := len(c.workers)
		demand := withTolerance(float64(c.arrived-c.ended)/h.jobsPerReplica, replicas)
		peak, _ := window.record(demand, now, h.window-period) // it counts from a demand's end
		c.resize(max(demand, min(peak, replicas), h.min))
	}
}

// point is a p95 wait, the pod seconds for each second of work, and the pods started for a hundred jobs.
type point struct{ Wait, Cost, Starts float64 }

func pointOf(r Result) point {
	return point{r.WaitSeconds.P95, r.PodSeconds / r.WorkSeconds, 100 * float64(r.PodsStarted) / float64(r.Jobs)}
}

// hpaFrontier tries HPA settings, and returns by rising wait those that no other beats in both wait
// and cost. step is the ratio between the values of jobsPerReplica.
func hpaFrontier(jobs []Job, start time.Duration, step float64) []point {
	load := 0.0
	for _, job := range jobs {
		load += job.Duration / (jobs[len(jobs)-1].Arrival - jobs[0].Arrival)
	}
	minimums := []int{0, 1}
	for _, share := range []float64{0.5, 0.8, 0.9, 1, 1.1, 1.25, 1.5, 2, 3} {
		minimums = append(minimums, int(math.Ceil(share*load)))
	}
	var all, frontier []point
	for _, minimum := range slices.Compact(minimums) {
		for _, window := range []time.Duration{0, 30 * time.Second, time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute} {
			for perReplica := 1 / (step * step); ; perReplica *= step {
				r := hpa{perReplica, window, minimum}.run(jobs, start)
				all = append(all, pointOf(r))
				if r.WaitSeconds.P95 > 15*start.Seconds() || r.PeakWorkers <= max(minimum, 1) {
					break
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b point) int { return cmp.Or(cmp.Compare(a.Wait, b.Wait), cmp.Compare(a.Cost, b.Cost)) })
	for _, p := range all {
		if len(frontier) == 0 || p.Cost < frontier[len(frontier)-1].Cost {
			frontier = append(frontier, p)
		}
	}
	return frontier
}

// cheapest returns the lowest cost for a wait, which is infinite if no setting achieves it.
func cheapest(frontier []point, wait float64) float64 {
	cost := math.Inf(1)
	for _, p := range frontier {
		if p.Wait <= wait {
			cost = p.Cost
		}
	}
	return cost
}

// defaultHPA models an HPA with Kubernetes' default behaviour, and a target of one job for each slot. It
// scales to zero, and its cost ends when it has, as a pool's does. phase is the time of its first decision.
func defaultHPA(jobs []Job, s Settings, start, phase time.Duration) Result {
	const period, stabilization = 15 * time.Second, 5 * time.Minute
	c := newCluster(jobs, s, start)
	var window demandWindow
	for now := time.Unix(0, 0).Add(phase); !c.done() || len(c.workers) > 0; now = now.Add(period) {
		c.advance(float64(now.Unix()))
		replicas := len(c.workers)
		demand := withTolerance(float64(c.arrived-c.ended)/float64(s.Concurrency), replicas)
		peak, _ := window.record(demand, now, stabilization-period)
		growthLimit := max(2*replicas, replicas+4)
		c.resize(min(max(demand, min(peak, replicas)), growthLimit, s.Max))
	}
	return c.summary()
}

// withTolerance returns the replicas that an HPA asks for. It ignores a difference of up to 10 %.
func withTolerance(wanted float64, replicas int) int {
	if math.Abs(wanted-float64(replicas)) <= 0.1*float64(replicas) {
		return replicas
	}
	return int(math.Ceil(wanted))
}
