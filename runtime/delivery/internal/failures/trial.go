package failures

import (
	"math"
	"slices"
	"time"
)

// Trial says why a job was given to its worker.
type Trial uint8

const (
	// NoTrial is an ordinary delivery.
	NoTrial Trial = iota
	// Sample asks whether a paused worker has only met bad jobs.
	Sample
	// Probe asks, at a falling rate, whether a paused worker has recovered.
	Probe
	// Follow looks for good jobs next to a sample that has succeeded.
	Follow
)

const (
	// sampleFast is the interval of samples before the first sweep, sampleSlow after it.
	sampleFast = 100 * time.Millisecond
	sampleSlow = 500 * time.Millisecond
	// sweepAfter is the time of the first sweep, which takes samples without a pause to reach good
	// jobs that are too few for single samples to find. It is late, so that a short outage costs few
	// calls. The next ones follow after sweepEvery.
	sweepAfter   = 24 * time.Second
	sweepEvery   = 3 * time.Minute
	sweepSamples = 2000
	// probeFirst is the wait before the first probe. It doubles up to probeLast.
	probeFirst = time.Second
	probeLast  = time.Minute
)

// pace limits the samples of a revision's paused workers, or the trials of all failing keys.
type pace struct {
	running       bool
	withSweeps    bool // without them, the rate only slows down at the time of the first
	next, sweepAt Now
	sweeps        int
	sweepLeft     int
}

func startPace(now Now, withSweeps bool) pace {
	return pace{running: true, withSweeps: withSweeps, next: now + sampleFast, sweepAt: now + sweepAfter}
}

func (p *pace) advance(now Now) {
	if now < p.sweepAt {
		return
	}
	p.sweeps, p.sweepAt = p.sweeps+1, now+sweepEvery
	if p.withSweeps {
		p.sweepLeft = sweepSamples
	}
}

func (p *pace) due(now Now) bool { return now >= p.next || p.sweepLeft > 0 }

func (p *pace) interval() time.Duration {
	if p.sweeps > 0 {
		return sampleSlow
	}
	return sampleFast
}

func (p *pace) spend(now Now) {
	p.sweepLeft = max(0, p.sweepLeft-1)
	if now >= p.next {
		p.next = now + p.interval()
	}
}

// probeSchedule times probes, one at a time. The workers of a failing revision share one. Otherwise
// each paused worker has its own.
//
// While every job of a revision fails, only one failure at each of its times uses an attempt. An outage
// therefore makes no dead letter, and a hopeless job still ends.
type probeSchedule struct {
	wait   time.Duration // 0 while it is not in use
	next   Now
	fewest int32 // attempts of the jobs that have failed during the wait
	// The probe that is out has the store sequence seq, and is at the worker at.
	seq int64
	at  *Worker
}

func (s *probeSchedule) waitFor(now Now, wait time.Duration) {
	wait = min(wait, probeLast)
	*s = probeSchedule{wait: wait, next: now + wait, fewest: math.MaxInt32}
}

// use starts the schedule unless it runs, or ends it.
func (s *probeSchedule) use(now Now, inUse bool) {
	if !inUse {
		*s = probeSchedule{}
	} else if s.wait == 0 {
		s.waitFor(now, probeFirst)
	}
}

func (s *probeSchedule) due(now Now) bool { return s.at == nil && now >= s.next }

func (w *Worker) probeSchedule() *probeSchedule {
	if w.revision.failing {
		return &w.revision.probes
	}
	return &w.probes
}

// endProbe sets the time of the next probe, if w has one with that store sequence. 0 stands for any.
func (w *Worker) endProbe(now Now, seq int64, failed bool) {
	for _, s := range [...]*probeSchedule{&w.probes, &w.revision.probes} {
		switch {
		case s.at != w || seq != 0 && seq != s.seq:
		case failed:
			s.waitFor(now, 2*s.wait)
		default:
			s.waitFor(now, s.wait)
		}
	}
}

// countsAsProbe reports whether the failure of a job with that many attempts takes the place of a
// probe that no worker has received. To spread the attempts, it waits up to twice as long for a job
// that has the fewest.
func (s *probeSchedule) countsAsProbe(now Now, attempts int32) bool {
	s.fewest = min(s.fewest, attempts)
	if now < s.next || attempts > s.fewest && now < s.next+s.wait {
		return false
	}
	s.waitFor(now, 2*s.wait)
	return true
}

// trials is the state of the trial jobs of a revision's workers.
type trials struct {
	pace          pace // of the samples; it has sweeps while the revision is failing
	probes        probeSchedule
	pausedWorkers []*Worker
}

// scheduleTrials starts or ends the trials of r and its workers, after a review.
func (p *Policy) scheduleTrials(now Now, r *Revision) {
	sampled := r.failing || slices.ContainsFunc(r.workers, func(w *Worker) bool { return w.alone && !w.broken() })
	if r.failing != r.pace.withSweeps {
		r.pace, r.probes = pace{}, probeSchedule{}
	}
	if sampled != r.pace.running {
		r.pace = startPace(now, r.failing)
		r.pace.running = sampled
	}
	r.probes.use(now, r.limited)
	r.pausedWorkers = r.pausedWorkers[:0]
	for _, w := range r.workers {
		w.probes.use(now, w.pausedAlone())
		if w.Paused() {
			r.pausedWorkers = append(r.pausedWorkers, w)
		}
	}
	switch onTrial := r.failing || len(r.pausedWorkers) > 0; {
	case !onTrial:
		p.onTrial = without(p.onTrial, r)
	case !slices.Contains(p.onTrial, r):
		p.onTrial = append(p.onTrial, r)
	}
}

// excuses reports whether a failure uses no attempt. That of a paused worker uses none while another
// worker is left to judge the job.
func (p *Policy) excuses(now Now, w *Worker, t Try) bool {
	r := w.revision
	counts := !r.limited || r.probes.seq == t.Seq || r.probes.at == nil && r.probes.countsAsProbe(now, t.Attempts)
	if !counts || w.broken() {
		return true
	}
	return w.Paused() && p.anyUnpaused(now)
}

// BlamesWorker reports whether w is paused for its own failures, and another worker can judge its jobs.
func (p *Policy) BlamesWorker(now Now, w *Worker) bool { return w.pausedAlone() && p.anyUnpaused(now) }

func (p *Policy) anyUnpaused(now Now) bool {
	return p.anyAvailable(now, func(w *Worker) bool { return !w.Paused() })
}

// OnTrial returns the revisions that have a paused worker.
func (p *Policy) OnTrial() []*Revision { return p.onTrial }

// WantsProbe reports whether a probe is due.
func (r *Revision) WantsProbe(now Now) bool {
	return slices.ContainsFunc(r.pausedWorkers, func(w *Worker) bool { return w.probeSchedule().due(now) })
}

// WantsSample reports whether a sample is due. A failing revision gets none while another one works.
func (p *Policy) WantsSample(now Now, r *Revision) bool {
	return r.pace.running && r.pace.due(now) && (!r.failing || !p.hasSoundPeer(r, anyPool))
}

// SamplesNewest reports whether the sample that is due is one at the ordinary rate, which takes the
// newest untried job.
func (r *Revision) SamplesNewest(now Now) bool { return now >= r.pace.next }

// SkipSample counts a sample for which no job was found.
func (r *Revision) SkipSample(now Now) { r.pace.spend(now) }

// Sweep returns the number of the sweep that is under way, from 1, or else 0.
func (r *Revision) Sweep() int {
	if r.pace.sweepLeft == 0 {
		return 0
	}
	return r.pace.sweeps
}

// Takes reports whether w waits for that kind of trial from r. A broken worker gets only probes,
// because its peers have shown that the jobs are good.
func (w *Worker) Takes(now Now, r *Revision, kind Trial) bool {
	if w.revision != r || !w.Paused() {
		return false
	}
	return kind == Probe && w.probeSchedule().due(now) || kind == Sample && !w.broken()
}

// TriesBefore reports whether the next trial goes to w rather than to other. The workers take turns,
// and a new one goes first.
func (w *Worker) TriesBefore(other *Worker) bool {
	return w.lastTrial < other.lastTrial || w.lastTrial == other.lastTrial && !w.failed && other.failed
}
