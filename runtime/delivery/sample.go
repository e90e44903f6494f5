package delivery

import (
	"cmp"
	"math"
	"time"
)

// A paused revision cannot tell a broken app from a run of bad jobs, so it runs samples: jobs from
// across the backlog. A failed sample costs no attempt.

const (
	// sampleFast is the interval of samples before the first sweep, sampleSlow after it.
	sampleFast = 100 * time.Millisecond
	sampleSlow = 500 * time.Millisecond
	// A sweep samples the head of the backlog on every free slot, to reach good jobs that are too few
	// for scattered samples to find. The first one starts late, so that a short outage costs few calls.
	sweepAfter   = 24 * time.Second
	sweepEvery   = 3 * time.Minute
	sweepSamples = 2000
	// inOrderEvery says that a recovering revision takes one in so many jobs from the head.
	inOrderEvery = 4
)

// dispatchSamples gives samples to each paused revision that wants them and has a free slot.
func (d *dispatcher) dispatchSamples(now Now) {
	if !d.enabled {
		return
	}
	for _, r := range d.breakers.paused {
		if d.jobs.backlog.HasUntried() && d.breakers.wantsSample(r) {
			d.scatterSample(now, r)
		}
		if r.sweepLeft > 0 && !d.breakers.hasSoundPeer(r, anyPool) {
			d.sweep(now, r)
		}
	}
}

func (d *dispatcher) scatterSample(now Now, r *revision) {
	b := d.sampler(now, r)
	if b == nil {
		return
	}
	j := d.jobs.backlog.Sample(d.sampleTarget(r))
	if j != nil && !j.Loaded() {
		return
	}
	interval := sampleFast
	if r.samples++; r.sweeps > 0 {
		interval = sampleSlow
	}
	d.timers.set(r.sampleTimer, now+interval)
	if j != nil && d.accepts(b, j) {
		d.giveSample(now, b, j)
	}
	d.jobs.backlog.ForgetSample()
}

// sweep fills the free slots of r with untried jobs in store order. After those, each sweep gives
// failed jobs one more try, because a good job may have met an outage.
func (d *dispatcher) sweep(now Now, r *revision) {
	for ; r.sweepLeft > 0; r.sweepLeft-- {
		b := d.sampler(now, r)
		if b == nil {
			return
		}
		first, _ := d.jobs.backlog.FirstUntried()
		j := cmp.Or(d.jobs.backlog.Sample(cmp.Or(first, d.cursor)), d.jobs.backlog.Next())
		if j == nil || !j.Loaded() || j.Failures() > r.sweeps {
			return
		}
		if d.accepts(b, j) {
			d.giveSample(now, b, j)
		} else {
			d.postponeUnplaced(now, j)
		}
	}
}

// sampler returns a worker of r that can start a job now, or nil. The workers take turns.
func (d *dispatcher) sampler(now Now, r *revision) *binding {
	if !d.mayStart(now) {
		return nil
	}
	ring := d.roster.ring
	for i := range ring {
		if b := ring[(r.samples+i)%len(ring)]; b.revision == r && b.canProbe(now, d.cfg.MaxWindow) {
			return b
		}
	}
	return nil
}

// sampleTarget returns the store sequence to sample next. It alternates between the newest job and
// golden-ratio steps, which cover the backlog evenly at any number of samples.
func (d *dispatcher) sampleTarget(r *revision) int64 {
	first, _ := d.jobs.backlog.FirstUntried()
	if r.samples%2 == 0 || first == 0 {
		return d.cursor
	}
	_, fraction := math.Modf(float64(r.samples/2+1) * math.Phi)
	return first + int64(fraction*float64(d.cursor-first))
}

// followSample gives a recovering worker the job before the last sample, because good jobs tend to
// be stored together. It returns false if the worker should take the head of the backlog instead.
func (d *dispatcher) followSample(now Now, b *binding) bool {
	r := b.revision
	if r.samples++; r.samples%inOrderEvery == 0 {
		return false
	}
	j := d.jobs.backlog.Sample(r.following)
	if j == nil || !d.accepts(b, j) {
		d.breakers.follow(now, r, 0)
		return false
	}
	if !j.Loaded() {
		return false
	}
	r.following = j.Seq
	d.giveSample(now, b, j)
	return true
}

func (d *dispatcher) giveSample(now Now, b *binding, j *job) {
	d.jobs.backlog.Remove(j)
	d.give(now, b, j)
	j.sampled = true
	d.bindings.refresh(now, b)
}

// sampleRoom returns the largest capacity of a worker whose paused revision has nothing to sample.
// Credit for that room lets a flow with no backlog admit a job that can end the pause.
func (d *dispatcher) sampleRoom(now Now) (room int) {
	for _, r := range d.breakers.paused {
		if _, ready := d.jobs.backlog.FirstUntried(); ready || !d.breakers.wantsSample(r) {
			continue
		}
		if b := d.sampler(now, r); b != nil {
			room = max(room, b.capacity(now, d.cfg.MaxWindow))
		}
	}
	return room
}
