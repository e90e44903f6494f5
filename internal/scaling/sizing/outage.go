package sizing

// OutageExplanation explains Decision.Outage.
const OutageExplanation = "a flow's jobs fail or are delayed and none succeeds, so the pool adds no workers for them"

// OutageLimit returns the most workers that a pool may have in an outage. Only the flows that work add
// workers, and working is how many they need. The others keep theirs, and get a first one.
func OutageLimit(working, replicas int) int { return max(working, replicas, 1) }

// limitInOutage applies OutageLimit.
// Failing jobs still count for the rules, so that their ages are known when the outage ends.
func (d Decision) limitInOutage(s Settings, o Observation) Decision {
	if o.Failing == 0 {
		return d
	}
	working := 0
	if jobs := o.Runnable + o.Running + o.Claimed - o.Failing; jobs > 0 {
		working = s.workersFor(jobs)
	}
	if working > s.Max {
		return d
	}
	if d.Unmet.Cause != "" {
		d.Unmet = unmetFailing
	}
	if limit := max(OutageLimit(working, o.Replicas), s.Min); max(d.Demand, d.Replicas) > limit {
		d.Demand = min(d.Demand, limit)
		d.Replicas = min(d.Replicas, limit)
		d.Explanation = OutageExplanation
		d.Outage = true
	}
	return d
}
