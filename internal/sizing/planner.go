// Package sizing decides how many workers a pool with spec.autoscaling has. It does no I/O and reads
// no clock, so the operator and the simulation run the same code. docs/sizing.md describes the rule.
package sizing

import "time"

// Settings are a pool's spec.autoscaling and spec.concurrency. They may change between calls.
type Settings struct {
	Min, Max       int
	Concurrency    int
	SpareSlots     int
	ScaleDownDelay time.Duration
	// TargetWait is 0 for one slot for each running or runnable job.
	TargetWait time.Duration
}

// Observation is the state of one pool, and of its part of its flows' jobs.
type Observation struct {
	Now      time.Time
	Replicas int
	// Unknown says that the job counts are not known. The pool then keeps its replicas.
	Unknown bool
	// Runnable jobs wait only for a slot, in the queue, at a broker or in a worker's buffer. Running
	// jobs occupy a slot of a worker that does not drain.
	Runnable, Running int
	// Ended counts the pool's executions with any outcome, and EndedSeconds sums their lengths. Only
	// increases matter, and a decrease is taken for a reset.
	Ended        uint64
	EndedSeconds float64
	// Ready counts the ready workers that do not drain.
	Ready int
	// Starting has the ages of the workers that are not ready yet, in any order.
	Starting []time.Duration
	// StartTime is how long recent workers took from creation to readiness, or 0 if none has.
	StartTime time.Duration
}

// Decision is the planner's answer to one observation.
type Decision struct {
	// Replicas is what the pool should have, between Min and Max.
	Replicas int
	// Demand is the workers needed now, before Min and Max apply.
	Demand int
	// Peak is the highest recent demand, up to Max. It keeps workers, but adds none.
	Peak int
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
	begun  bool
	window demandWindow
}

// Plan records an observation and decides. Call it for every report, and after Decision.Again.
func (p *Planner) Plan(s Settings, o Observation) Decision {
	s.Concurrency = max(s.Concurrency, 1)
	if !p.begun {
		p.begun, p.window.current = true, o.Replicas // the workers may have been needed until now
	}
	d := Decision{Demand: o.Replicas, Explanation: "each running or runnable job gets a slot"}
	if !o.Unknown {
		slots := o.Runnable + o.Running
		if slots > 0 {
			slots += s.SpareSlots
		}
		d.Demand = (slots + s.Concurrency - 1) / s.Concurrency
	}
	d.Peak, d.Again = p.window.record(min(d.Demand, s.Max), o.Now, s.ScaleDownDelay)
	d.Replicas = min(max(d.Demand, min(d.Peak, o.Replicas), s.Min), s.Max)
	return d
}
