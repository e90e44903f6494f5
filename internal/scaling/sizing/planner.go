// Package sizing decides how many workers a pool with spec.autoscaling has. It does no I/O and reads
// no clock, so the operator and the simulation run the same code. docs/design/scaling.md describes the rule.
package sizing

import (
	"cmp"
	"fmt"
	"math"
	"time"
)

// Settings are a pool's spec.autoscaling, spec.concurrency and spec.maxJobsPerWorker. They may change
// between calls.
type Settings struct {
	Min, Max       int
	Concurrency    int
	SpareSlots     int
	ScaleDownDelay time.Duration
	// FollowLoad lets idle workers leave before ScaleDownDelay. WithDefaultDelay sets it.
	FollowLoad bool
	// TargetWait is 0 for no target.
	TargetWait time.Duration
	// MaxJobsPerWorker is 0 for no limit.
	MaxJobsPerWorker int
}

// Observation is the state of one pool, and of its part of its flows' jobs.
type Observation struct {
	Now      time.Time
	Replicas int
	// Unknown says that the job counts are not known. The pool then keeps its replicas.
	Unknown bool
	// Partial says that they leave out a flow. The pool may then grow, but does not shrink.
	Partial bool
	// Runnable jobs wait only for a slot, in the queue, at a broker or in a worker's buffer. Running
	// jobs occupy a slot of a worker that does not drain.
	Runnable, Running int
	// Long counts the jobs that have been running for Settings.LongAfter, also on draining workers. It
	// is 0 if that is not known.
	Long int
	// Ended counts the pool's executions that did not fail, and EndedSeconds sums the lengths of all.
	// Only increases matter, and a decrease is taken for a reset.
	Ended        uint64
	EndedSeconds float64
	// OnlyScheduled says that the runnable jobs are all scheduled ones that are about to become due.
	OnlyScheduled bool
	// HeldBack says that late jobs wait behind a flow's limits or keys, so that Runnable leaves them out.
	HeldBack bool
	// Claimed counts the slots that the pool takes over from pools of a lower preference.
	Claimed int
	// HasOverflow says that a pool of a lower preference gets the jobs that this one has no room for.
	HasOverflow bool
	// Failing counts those of Runnable, Running and Claimed that belong to flows in an outage.
	Failing int
	// LacksCapacity says that some of the pool's workers lack a node or quota.
	LacksCapacity bool
	// RollingOut says that workers of an old revision are left, and Finishing counts the jobs on
	// workers that drain.
	RollingOut bool
	Finishing  int

	// Ready counts the workers that take jobs. Broken ones are ready, but fail the jobs that they get.
	Ready, Broken int
	// Starting has the workers that are not ready, in any order.
	Starting []Start
	// StartTime is how long recent workers took from creation to readiness, or 0 if none has.
	StartTime time.Duration
}

// endedSince returns the increase of Ended and EndedSeconds, or false after a reset.
func (o Observation) endedSince(last Observation) (ended int, seconds float64, ok bool) {
	if o.Ended >= last.Ended && o.EndedSeconds >= last.EndedSeconds {
		return int(min(o.Ended-last.Ended, math.MaxInt32)), o.EndedSeconds - last.EndedSeconds, true
	}
	return 0, 0, false
}

// Start is a worker that is not ready.
type Start struct {
	// Age is since its creation. Unready is for how long it has been unready on a node, or 0 without one.
	Age, Unready time.Duration
}

// Decision is the planner's answer to one observation.
type Decision struct {
	// Replicas is what the pool should have, between Min and Max.
	Replicas int
	// Demand is the workers needed now, before Min and Max apply.
	Demand int
	// Peak is the workers that recent jobs justify, up to Max. It keeps workers, but adds none.
	Peak int
	// Hold is how long a peak keeps its workers while the pool follows its load, and otherwise 0.
	Hold time.Duration
	// Added counts the replicas that stand in for stuck or broken workers.
	Added int
	// Outage says that the demand would be higher if no flow were in an outage.
	Outage bool
	// Again is when to plan again even if nothing is reported. 0 is never.
	Again time.Duration
	// Explanation is one sentence. It has job counts, so it changes with most observations.
	Explanation string
	// Unmet is zero while the wait target can be met. Its texts have no measured numbers.
	Unmet Unmet
}

// Unmet says why jobs wait for longer than the target.
type Unmet struct {
	Cause  string `json:"cause"`
	Remedy string `json:"remedy"`
}

// Planner holds what the observations of one pool have shown. The zero value is ready for use.
type Planner struct {
	window *demandWindow
	// wait is nil without a wait target.
	wait  *waitRule
	floor floor
	// load is nil unless the pool follows its load, and knows all its jobs.
	load *loadRule
}

// Plan records an observation and decides. Call it for every report, and after Decision.Again.
func (p *Planner) Plan(s Settings, o Observation) Decision {
	s.Concurrency = s.slots()
	o.Runnable, o.Running = max(o.Runnable, 0), max(o.Running, 0)
	if p.window == nil {
		p.window = &demandWindow{current: o.Replicas} // the workers may have been needed until now
	}
	// The rules below size the workers that can take jobs. Those that cannot are added at the end.
	var stuck int
	var nextStuck time.Duration
	if !o.Unknown {
		o.Starting, stuck, nextStuck = withoutStuck(o.Starting, o.StartTime)
		// A rollout's surge worker is no replica, so it takes none away.
		o.Replicas = max(o.Replicas-stuck-o.Broken, min(o.Replicas, o.Ready+len(o.Starting)))
	}

	// One slot for each job is the rule with only a delay, and the upper bound of the other two.
	d := Decision{Demand: s.slotPerJob(o)}
	d.Peak, d.Again = p.window.record(min(d.Demand, s.Max), o.Now, s.ScaleDownDelay)
	if s.TargetWait <= 0 {
		p.wait, p.floor = nil, floor{}
	} else if !o.Unknown {
		if p.wait == nil {
			p.wait = newWaitRule(o)
		}
		d = p.wait.lower(d, s, o)
	}
	if !s.FollowLoad || o.Unknown || o.Partial {
		p.load = nil
	} else {
		if p.load == nil {
			p.load = newLoadRule(s, o)
		}
		d = p.load.lower(d, s, o)
	}
	if o.Partial {
		d.Peak = max(d.Peak, o.Replicas)
	}
	d.Replicas = min(max(d.Demand, min(d.Peak, o.Replicas), s.Min), s.Max)
	d.Explanation = p.explain(d, s, o)
	if s.TargetWait > 0 {
		d = p.floor.raise(d, s, o)
	}
	if !o.Unknown {
		d = d.limitInOutage(s, o).addUnusable(s, o, stuck)
	}
	d.againIn(nextStuck)
	return d
}

// slots returns how many jobs a worker runs at once.
func (s Settings) slots() int {
	return max(min(s.Concurrency, cmp.Or(s.MaxJobsPerWorker, s.Concurrency)), 1)
}

// againIn brings Again forward. 0 changes nothing.
func (d *Decision) againIn(after time.Duration) {
	if after > 0 {
		d.Again = min(cmp.Or(d.Again, after), after)
	}
}

// slotPerJob returns the workers that give each job a slot. With a wait target, the floor sees to
// claimed slots and rollouts.
func (s Settings) slotPerJob(o Observation) (workers int) {
	if o.Unknown {
		return o.Replicas
	}
	jobs := o.Runnable + o.Running
	if s.TargetWait <= 0 {
		jobs, workers = jobs+o.Claimed, s.keptForRollout(o)
	}
	if jobs > 0 {
		workers = max(workers, s.workersFor(jobs))
	}
	return workers
}

// workersFor returns the workers that have the slots and the spare ones.
func (s Settings) workersFor(slots int) int { return ceilDiv(slots+s.SpareSlots, s.Concurrency) }

func (p *Planner) explain(d Decision, s Settings, o Observation) string {
	if o.Unknown {
		return "the number of jobs is not known, so the pool keeps " + workers(d.Replicas)
	}
	text := "no job runs or is runnable"
	if d.Demand > 0 {
		text = fmt.Sprintf("%d running and %d runnable jobs need %s", o.Running, o.Runnable, workers(d.Demand))
		if s.SpareSlots > 0 {
			text += fmt.Sprintf(" with spareSlots %d", s.SpareSlots)
		}
		if p.wait != nil {
			text += fmt.Sprintf(" for a wait of %s (job length %s, worker start %s)",
				s.TargetWait, measured(duration(p.wait.lengths.mean)), measured(o.StartTime))
		}
	}
	switch {
	case d.Replicas == d.Demand:
		return text
	case d.Replicas < d.Demand:
		return fmt.Sprintf("%s, but maxReplicas is %d", text, s.Max)
	case d.Replicas == s.Min:
		return fmt.Sprintf("%s, but minReplicas is %d", text, s.Min)
	}
	return fmt.Sprintf("%s, and the pool keeps %s for its recent load", text, workers(d.Replicas))
}

func workers(n int) string {
	if n == 1 {
		return "1 worker"
	}
	return fmt.Sprintf("%d workers", n)
}

func measured(d time.Duration) string {
	switch {
	case d <= 0:
		return "not measured yet"
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Second / 10).String()
}

func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

func ceilDiv(n, by int) int { return (n + by - 1) / by }
