package sizing

import (
	"cmp"
	"container/heap"
	"context"
	"math"
	"slices"
	"time"
)

// exitSeconds is how long a simulated pod exists after its drain.
const exitSeconds = 1

// Job is a row of a trace, in seconds.
type Job struct{ Arrival, Duration float64 }

// Result is what a simulated pool cost, and how long its jobs waited to start.
type Result struct {
	Jobs        int     `json:"jobs"`
	PodSeconds  float64 `json:"podSeconds"`
	WorkSeconds float64 `json:"workSeconds"`
	WaitSeconds Waits   `json:"waitSeconds"`
	PodsStarted int     `json:"podsStarted"`
	PeakWorkers int     `json:"peakWorkers"`
	// Unmet is the planner's reason, if it gave one, why the p95 wait exceeds the target.
	Unmet Unmet `json:"unmet,omitzero"`
}

// Waits are nearest-rank percentiles.
type Waits struct {
	P50 float64 `json:"p50"`
	P95 float64 `json:"p95"`
	P99 float64 `json:"p99"`
	Max float64 `json:"max"`
}

// Simulate runs a Planner on at least one job. It begins at the first arrival with Min ready workers,
// and ends when the jobs have ended and the pool is back at Min. The planner decides once a second, on
// job counts that are a second old.
func Simulate(ctx context.Context, jobs []Job, s Settings, start time.Duration) (Result, error) {
	var planner Planner
	var previous Observation
	var unmet Unmet
	c := newCluster(jobs, s, start)
	for now := 0.0; ctx.Err() == nil; now++ {
		changed := c.advance(now)
		d := planner.Plan(s, c.withWorkers(previous))
		changed = changed || d.Replicas != len(c.workers)
		c.resize(d.Replicas)
		if unmet != UnmetMax {
			unmet = cmp.Or(d.Unmet, unmet)
		}
		if c.done() && d.Replicas == s.Min {
			r := c.summary()
			if r.WaitSeconds.P95 > s.TargetWait.Seconds() {
				r.Unmet = unmet
			}
			return r, nil
		}
		previous = c.report()
		if !changed { // skip the seconds in which nothing happens
			next := c.nextEvent()
			if d.Again > 0 {
				next = min(next, now+d.Again.Seconds())
			}
			now = max(now, math.Ceil(next)-1)
		}
	}
	return Result{}, ctx.Err()
}

// cluster is one simulated pool and its first-in, first-out queue.
type cluster struct {
	concurrency int
	start       time.Duration
	now         float64
	// jobs[len(waits):arrived] wait.
	jobs    []Job
	waits   []float64
	arrived int
	events  events
	// workers are the replicas. draining ones finish their jobs and exit, unless they are taken back.
	workers, draining []*worker
	// free are the ready replicas that have a free slot. They get jobs in turn.
	free     []*worker
	anyReady bool
	ended    int
	result   Result
}

type worker struct {
	created, lastEnd float64
	running          int
	ready, removed   bool
}

// event is the end of a job or, without a job, of a worker's start.
type event struct {
	at     float64
	worker *worker
	job    *Job
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() any          { *e = (*e)[:len(*e)-1]; return nil } // advance has read it

func newCluster(jobs []Job, s Settings, start time.Duration) *cluster {
	c := &cluster{concurrency: max(s.Concurrency, 1), start: start, jobs: slices.Clone(jobs), waits: make([]float64, 0, len(jobs))}
	slices.SortStableFunc(c.jobs, func(a, b Job) int { return cmp.Compare(a.Arrival, b.Arrival) })
	first := c.jobs[0].Arrival
	for i := range c.jobs {
		c.jobs[i].Arrival -= first
	}
	for range s.Min {
		c.create(0)
	}
	return c
}

func (c *cluster) done() bool { return c.ended == len(c.jobs) }

func (c *cluster) nextEvent() float64 {
	next := math.Inf(1)
	if len(c.events) > 0 {
		next = c.events[0].at
	}
	if c.arrived < len(c.jobs) {
		next = min(next, c.jobs[c.arrived].Arrival)
	}
	return next
}

// advance runs the cluster until a time, and reports whether anything happened.
func (c *cluster) advance(until float64) (changed bool) {
	for {
		at := c.nextEvent()
		c.result.PodSeconds += (min(at, until) - c.now) * float64(len(c.workers)+len(c.draining))
		c.now = min(at, until)
		switch {
		case at > until:
			return changed
		case len(c.events) > 0 && c.events[0].at == at:
			c.handle(c.events[0])
			heap.Pop(&c.events)
		default:
			c.arrived++
		}
		c.dispatch()
		changed = true
	}
}

func (c *cluster) handle(e event) {
	w := e.worker
	wasFree := w.ready && w.running < c.concurrency
	w.ready, w.lastEnd = true, c.now
	if e.job != nil {
		w.running--
		c.ended++
		c.result.WorkSeconds += e.job.Duration
	}
	switch {
	case w.removed && w.running == 0:
		c.draining = slices.DeleteFunc(c.draining, func(other *worker) bool { return other == w })
	case !w.removed && !wasFree:
		c.free, c.anyReady = append(c.free, w), true
	}
}

func (c *cluster) dispatch() {
	for len(c.free) > 0 && len(c.waits) < c.arrived {
		w, job := c.free[0], &c.jobs[len(c.waits)]
		c.free, c.waits = c.free[1:], append(c.waits, c.now-job.Arrival)
		heap.Push(&c.events, event{c.now + job.Duration, w, job})
		w.running++
		if w.running < c.concurrency {
			c.free = append(c.free, w)
		}
	}
}

func (c *cluster) create(start time.Duration) {
	w := &worker{created: c.now, lastEnd: math.Inf(-1)}
	c.workers = append(c.workers, w)
	heap.Push(&c.events, event{at: c.now + start.Seconds(), worker: w})
	c.result.PodsStarted++
	c.result.PodSeconds += exitSeconds
	c.result.PeakWorkers = max(c.result.PeakWorkers, len(c.workers))
}

// resize follows the operator. It takes draining workers back before it creates any. It removes the
// newest starting workers, then those that have been idle longest, then the least busy.
func (c *cluster) resize(replicas int) {
	for len(c.workers) < replicas && len(c.draining) > 0 {
		w := c.draining[0]
		w.removed, c.draining, c.workers = false, c.draining[1:], append(c.workers, w)
		if w.running < c.concurrency {
			c.free = append(c.free, w)
		}
	}
	for len(c.workers) < replicas {
		c.create(c.start)
	}
	if surplus := len(c.workers) - replicas; surplus > 0 {
		slices.SortFunc(c.workers, func(a, b *worker) int {
			if a.running+b.running == 0 && a.lastEnd != b.lastEnd {
				return cmp.Compare(a.lastEnd, b.lastEnd)
			}
			return cmp.Or(a.running-b.running, cmp.Compare(b.created, a.created))
		})
		for _, w := range c.workers[:surplus] {
			w.removed = true
			if w.running > 0 {
				c.draining = append(c.draining, w)
			}
		}
		c.workers = c.workers[surplus:]
		c.free = slices.DeleteFunc(c.free, func(w *worker) bool { return w.removed })
	}
	c.dispatch()
}

// report returns the job counts that a producer would send.
func (c *cluster) report() Observation {
	o := Observation{Runnable: c.arrived - len(c.waits), Ended: uint64(c.ended), EndedSeconds: c.result.WorkSeconds}
	for _, w := range c.workers {
		o.Running += w.running
	}
	return o
}

// withWorkers adds to a report what the operator knows from the pods.
func (c *cluster) withWorkers(o Observation) Observation {
	o.Now, o.Replicas = time.Unix(int64(c.now), 0), len(c.workers)
	if c.anyReady {
		o.StartTime = max(c.start, time.Nanosecond)
	}
	for _, w := range c.workers {
		if w.ready {
			o.Ready++
		} else {
			o.Starting = append(o.Starting, duration(c.now-w.created))
		}
	}
	return o
}

func (c *cluster) summary() Result {
	slices.Sort(c.waits)
	round := func(seconds float64) float64 { return math.Round(seconds*1000) / 1000 }
	percentile := func(p int) float64 { return round(c.waits[ceilDiv(len(c.waits)*p, 100)-1]) }
	r := c.result
	r.Jobs, r.PodSeconds, r.WorkSeconds = len(c.jobs), round(r.PodSeconds), round(r.WorkSeconds)
	r.WaitSeconds = Waits{percentile(50), percentile(95), percentile(99), percentile(100)}
	return r
}
