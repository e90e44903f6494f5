package sizing

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"time"
)

// exitSeconds is how long a simulated pod exists after its drain.
const exitSeconds = 1

// cluster is one simulated pool and its first-in, first-out queue.
type cluster struct {
	concurrency, maxJobs int
	start                time.Duration
	now                  float64
	// jobs[len(waits):arrived] wait, behind the retries.
	jobs    []Job
	retries []*Job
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
	// aborted counts the workers that were removed before they were ready.
	aborted int

	// Tests cause troubles with these, which may be nil. startOf returns the start time of a new worker.
	eachSecond func()
	startOf    func() time.Duration
	// In an outage, every start fails at once. partial stands for another flow whose counts are unknown.
	outage, partial bool
}

type worker struct {
	created, lastEnd float64
	running, started int
	ready, removed   bool
	// A broken worker gets no jobs. An outdated one is of an old revision.
	broken, outdated bool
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
	c := &cluster{concurrency: s.slots(), maxJobs: s.MaxJobsPerWorker, start: start, jobs: slices.Clone(jobs), waits: make([]float64, 0, len(jobs))}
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
	wasFree := w.ready && c.hasRoom(w)
	w.ready, w.lastEnd = true, c.now
	if e.job != nil {
		w.running--
		c.ended++
		c.result.WorkSeconds += e.job.Duration
	}
	switch {
	case w.removed && w.running == 0:
		c.draining = slices.DeleteFunc(c.draining, func(other *worker) bool { return other == w })
	case c.usedUp(w) && w.running == 0: // the next resize replaces it
		c.remove(w)
	case !wasFree && c.hasRoom(w):
		c.free, c.anyReady = append(c.free, w), true
	}
}

func (c *cluster) usedUp(w *worker) bool { return c.maxJobs > 0 && w.started >= c.maxJobs }

func (c *cluster) hasRoom(w *worker) bool {
	return w.running < c.concurrency && !w.removed && !w.broken && !c.usedUp(w)
}

func (c *cluster) dispatch() {
	for len(c.free) > 0 && c.runnable() > 0 && !c.outage {
		w, job := c.free[0], c.takeJob()
		c.free = c.free[1:]
		heap.Push(&c.events, event{c.now + job.Duration, w, job})
		w.running++
		w.started++
		if c.hasRoom(w) {
			c.free = append(c.free, w)
		}
	}
}

func (c *cluster) runnable() int { return len(c.retries) + c.arrived - len(c.waits) }

// takeJob returns the next job. Only its first start counts for its wait.
func (c *cluster) takeJob() (job *Job) {
	if len(c.retries) > 0 {
		job, c.retries = c.retries[0], c.retries[1:]
		return job
	}
	job = &c.jobs[len(c.waits)]
	c.waits = append(c.waits, c.now-job.Arrival)
	return job
}

func (c *cluster) create(start time.Duration) {
	w := &worker{created: c.now, lastEnd: math.Inf(-1)}
	c.workers = append(c.workers, w)
	heap.Push(&c.events, event{at: c.now + start.Seconds(), worker: w})
	c.result.PodsStarted++
	c.result.PodSeconds += exitSeconds
	c.result.PeakWorkers = max(c.result.PeakWorkers, len(c.workers))
}

// resize follows the operator. It takes draining workers back before it creates any.
func (c *cluster) resize(replicas int) {
	for len(c.workers) < replicas {
		i := slices.IndexFunc(c.draining, func(w *worker) bool { return !w.outdated })
		switch {
		case i >= 0:
			w := c.draining[i]
			w.removed, c.draining, c.workers = false, slices.Delete(c.draining, i, i+1), append(c.workers, w)
			if c.hasRoom(w) {
				c.free = append(c.free, w)
			}
		case c.startOf != nil:
			c.create(c.startOf())
		default:
			c.create(c.start)
		}
	}
	if surplus := len(c.workers) - replicas; surplus > 0 {
		slices.SortFunc(c.workers, c.removalOrder)
		c.remove(slices.Clone(c.workers[:surplus])...)
	}
	c.dispatch()
}

// removalOrder puts broken and stuck workers first, then the newest starting ones, then those that have
// been idle longest, then the least busy.
func (c *cluster) removalOrder(a, b *worker) int {
	unusable := func(w *worker) bool { return w.broken || !w.ready && duration(c.now-w.created) >= StuckAfter(c.start) }
	switch {
	case unusable(a) != unusable(b) && unusable(a):
		return -1
	case unusable(a) != unusable(b):
		return 1
	case a.running+b.running == 0 && a.lastEnd != b.lastEnd:
		return cmp.Compare(a.lastEnd, b.lastEnd)
	}
	return cmp.Or(a.running-b.running, cmp.Compare(b.created, a.created))
}

// remove takes workers out of the replicas. The busy ones drain.
func (c *cluster) remove(workers ...*worker) {
	for _, w := range workers {
		w.removed = true
		if w.running > 0 {
			c.draining = append(c.draining, w)
		} else if !w.ready {
			c.aborted++
		}
	}
	removed := func(w *worker) bool { return w.removed }
	c.workers, c.free = slices.DeleteFunc(c.workers, removed), slices.DeleteFunc(c.free, removed)
}

// report returns the job counts that a producer would send, and when the next job becomes long.
func (c *cluster) report(longAfter float64) (o Observation, nextLong float64) {
	o, nextLong = Observation{Runnable: c.runnable(), Ended: uint64(c.ended), EndedSeconds: c.result.WorkSeconds}, math.Inf(1)
	for _, e := range c.events {
		if e.job == nil {
			continue
		}
		if e.worker.removed {
			o.Finishing++
		} else {
			o.Running++
		}
		if longAt := e.at - e.job.Duration + longAfter; longAt <= c.now {
			o.Long++
		} else {
			nextLong = min(nextLong, longAt)
		}
	}
	o.Partial = c.partial
	if c.outage {
		o.Failing = o.Runnable + o.Running
	}
	return o, nextLong
}

// withWorkers adds to a report what the operator knows from the pods. Each has a node at once.
func (c *cluster) withWorkers(o Observation) Observation {
	o.Now, o.Replicas = time.Unix(int64(c.now), 0), len(c.workers)
	if c.anyReady {
		o.StartTime = max(c.start, time.Nanosecond)
	}
	for _, w := range c.workers {
		switch age := duration(c.now - w.created); {
		case w.broken:
			o.Broken++
		case w.ready:
			o.Ready++
		default:
			o.Starting = append(o.Starting, Start{Age: age, Unready: age})
		}
		o.RollingOut = o.RollingOut || w.outdated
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
