package delivery

import (
	"math"
	"time"
)

const (
	// sampleFast is the interval of samples before the first sweep, sampleSlow after it.
	sampleFast = 100 * time.Millisecond
	sampleSlow = 500 * time.Millisecond
	// A sweep takes samples without a pause, to reach good jobs that are too few for single samples to
	// find. The first one starts late, so that a short outage costs few calls.
	sweepAfter   = 24 * time.Second
	sweepEvery   = 3 * time.Minute
	sweepSamples = 2000
)

// trialPace limits the calls to an app that keeps failing. A paused revision has one, and the failing
// keys share one. A sample is due while sampleTimer is not armed.
type trialPace struct {
	samples     int
	sampleTimer *timer
	sweeps      int // since start
	sweepLeft   int // samples
	sweepTimer  *timer
}

func (p *trialPace) init(e *env) {
	p.sampleTimer = newDeadline()
	p.sweepTimer = newTimer(func(now Now) {
		p.sweeps, p.sweepLeft = p.sweeps+1, sweepSamples
		e.timers.set(p.sweepTimer, now+sweepEvery)
	})
}

func (p *trialPace) start(e *env, now Now) {
	p.samples, p.sweeps, p.sweepLeft = 0, 0, 0
	e.timers.set(p.sampleTimer, now+sampleFast)
	e.timers.set(p.sweepTimer, now+sweepAfter)
}

func (p *trialPace) stop(e *env)   { e.timers.stop(p.sweepTimer) }
func (p *trialPace) running() bool { return p.sweepTimer.armed() }

func (p *trialPace) interval() time.Duration {
	if p.sweeps > 0 {
		return sampleSlow
	}
	return sampleFast
}

// spend counts a sample, and sets the time of the next unless a sweep is under way.
func (p *trialPace) spend(e *env, now Now) {
	p.samples++
	if p.sweepLeft > 0 {
		p.sweepLeft--
		return
	}
	e.timers.set(p.sampleTimer, now+p.interval())
}

// attemptLimit decides which failures use an attempt while every job fails. That is one after
// probeFirst, and then one after each wait, which doubles up to probeLast. An outage therefore makes
// no dead letter, and a hopeless job still ends. The zero value is not active.
type attemptLimit struct {
	wait   time.Duration
	next   Now
	fewest int32 // attempts of the jobs that have failed during the wait
}

func (a *attemptLimit) active() bool { return a.wait > 0 }

func (a *attemptLimit) start(now Now) {
	if !a.active() {
		a.waitFor(now, probeFirst)
	}
}

func (a *attemptLimit) waitFor(now Now, wait time.Duration) {
	*a = attemptLimit{wait: wait, next: now + wait, fewest: math.MaxInt32}
}

// excuses reports whether the failure of a job with that many attempts uses none. To spread the
// attempts, it waits up to twice as long for a job that has the fewest.
func (a *attemptLimit) excuses(now Now, attempts int32) bool {
	if !a.active() {
		return false
	}
	a.fewest = min(a.fewest, attempts)
	if now < a.next || attempts > a.fewest && now < a.next+a.wait {
		return true
	}
	a.waitFor(now, min(2*a.wait, probeLast))
	return false
}
