package sizing

import (
	"cmp"
	"math"
	"time"
)

const (
	// DefaultDelay is the longest that a pool without scaleDownDelaySeconds keeps an idle worker. It is
	// also the period over which the load is averaged.
	DefaultDelay = 5 * time.Minute
	// minHold keeps a pool whose workers start quickly from resizing all the time.
	minHold = 30 * time.Second
	// maxSharingHolds ends the sharing of slots for a queue that it has failed to empty.
	maxSharingHolds = 2
	// minLengthSample is the shortest time from which job lengths are judged, because reports come unevenly.
	minLengthSample = 3 * reportDelay
)

// WithDefaultDelay returns the settings of a pool that sets no delay.
func (s Settings) WithDefaultDelay() Settings {
	s.ScaleDownDelay = DefaultDelay
	s.FollowLoad = s.TargetWait == 0
	return s
}

// loadRule sizes a pool that sets neither a delay nor a wait target. docs/design/scaling.md gives the
// reasons for its three steps.
type loadRule struct {
	last    Observation
	peaks   demandWindow
	lengths lengths
	// load is the moving average of the running jobs.
	load float64
	// queuedFor is for how long there has always been a due job without a slot.
	queuedFor time.Duration
}

// newLoadRule assumes the load that explains the replicas, so a new leader shrinks a pool gradually.
func newLoadRule(s Settings, o Observation) *loadRule {
	slots := max(o.Replicas*s.Concurrency-s.SpareSlots, 0)
	return &loadRule{last: o, peaks: demandWindow{current: o.Replicas}, load: max(loadFor(slots), float64(o.Running))}
}

// slotsFor returns the slots for a mean load, with two standard deviations of random arrivals to spare.
func slotsFor(load float64) int { return int(math.Round(load + 2*math.Sqrt(load))) }

// loadFor is the inverse of slotsFor.
func loadFor(slots int) float64 {
	root := math.Sqrt(float64(slots)+1) - 1
	return root * root
}

// holdFor returns how long a peak keeps its workers, which costs as much as starting them again.
func holdFor(startTime time.Duration) time.Duration {
	return max(cmp.Or(startTime, DefaultDelay), minHold)
}

// lower takes the decision for one slot per job and the whole delay, and removes what the load does not need.
func (r *loadRule) lower(d Decision, s Settings, o Observation) Decision {
	r.record(o)
	// Few jobs run in these states, however many workers are needed.
	hindered := o.LacksCapacity || o.Failing > 0
	hold := holdFor(o.StartTime)
	slotPerJob := d.Demand
	if !hindered && r.mayShareSlots(s, o, hold) {
		longestWait := hold / 3
		// The mean that includes running jobs counts each for a whole report, far too much for short ones.
		jobsPerSlot := max(longestWait.Seconds()/r.lengths.endedMean(), 1)
		o.Runnable = int(math.Ceil(float64(o.Runnable) / jobsPerSlot))
		d.Demand = s.slotPerJob(o)
	}
	peak, _ := r.peaks.record(min(d.Demand, s.Max), o.Now, hold)
	if hindered {
		d.Hold = s.ScaleDownDelay
		return d
	}
	d.Peak = min(d.Peak, max(peak, slotPerJob, s.workersFor(max(slotsFor(r.load), 1))))
	d.Hold = min(hold, s.ScaleDownDelay)
	d.Demand = max(d.Demand, min(slotPerJob, o.Replicas)) // a worker that a waiting job can use is not idle
	sharing := d.Demand < slotPerJob
	shrinking := d.Demand < o.Replicas && d.Peak > s.Min
	if sharing || shrinking {
		d.againIn(time.Second)
	}
	return d
}

// mayShareSlots reports whether the pool may ask for fewer slots than it has jobs.
func (r *loadRule) mayShareSlots(s Settings, o Observation, hold time.Duration) bool {
	if o.HasOverflow && s.slotPerJob(o) > s.Max {
		return false // the other pool grows now, so this one must be full
	}
	paceKnown := r.lengths.predictsEnds() && o.StartTime > 0 && s.MaxJobsPerWorker == 0
	return paceKnown && !o.HeldBack && r.queuedFor < maxSharingHolds*hold
}

func (r *loadRule) record(o Observation) {
	elapsed := max(o.Now.Sub(r.last.Now), 0)
	kept := math.Exp(-elapsed.Seconds() / DefaultDelay.Seconds())
	r.load = kept*r.load + (1-kept)*float64(r.last.Running)
	if ended, seconds, ok := o.endedSince(r.last); ok {
		r.lengths.record(elapsed.Seconds(), r.last.Running, ended, seconds, minLengthSample.Seconds())
	}
	r.queuedFor += elapsed
	if r.last.Runnable == 0 || r.last.OnlyScheduled {
		r.queuedFor = 0
	}
	r.last = o
}
