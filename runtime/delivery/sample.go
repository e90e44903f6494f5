package delivery

import (
	"cmp"
	"math"
)

// A paused revision cannot tell a broken app from a run of bad jobs, so it runs samples. With keys or
// priorities, those are the jobs whose turn it is. Otherwise they come from across the backlog.

// inOrderEvery says that a recovering revision takes one in so many jobs from the head.
const inOrderEvery = 4

// dispatchSamples gives samples to each paused revision that wants them and has a free slot.
func (d *dispatcher) dispatchSamples(now Now) {
	if !d.enabled {
		return
	}
	for _, r := range d.breakers.paused {
		if d.jobs.ranked {
			d.sampleInTurn(now, r)
			continue
		}
		if d.jobs.backlog.HasUntried() && d.breakers.wantsSample(r) {
			d.scatterSample(now, r)
		}
		if r.sweepLeft > 0 && !d.breakers.hasSoundPeer(r, anyPool) {
			d.sweep(now, r)
		}
	}
}

// sampleInTurn gives r the next jobs of the scheduler, as far as its pace allows.
func (d *dispatcher) sampleInTurn(now Now, r *revision) {
	for d.breakers.wantsSample(r) {
		b, j := d.sampler(now, r), d.jobs.backlog.Next()
		switch {
		case b == nil || j == nil:
			return
		case d.accepts(b, j):
			d.jobs.backlog.Take(j)
			d.sendSample(now, b, j)
			r.spend(d.env, now)
		default:
			d.postponeUnplaced(now, j)
		}
	}
}

// payloadsWanted returns for how many jobs the workers wait, including a sample in its turn.
func (d *dispatcher) payloadsWanted() int {
	return d.roster.free + oneIf(d.jobs.ranked && len(d.breakers.paused) > 0)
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
	r.samples++
	d.timers.set(r.sampleTimer, now+r.interval())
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
	d.sendSample(now, b, j)
}

func (d *dispatcher) sendSample(now Now, b *binding, j *job) {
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
