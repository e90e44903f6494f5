package sizing

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"
)

const (
	// minLength is the least slot time of a job in seconds, since its delivery takes time too.
	minLength = 0.001
	// reportDelay is the age that a job may have when it is first observed.
	reportDelay = time.Second
	// catchUp is the least share of the target that new workers get for a backlog. Without it, each
	// job that is nearly late would start a worker, however short it is.
	catchUp = 0.2
	// trial is the share of the target for which jobs run without an end before they count as long.
	trial = 0.15
	// margin is how many standard deviations are taken off the expected number of ends.
	margin = 0.75
	// frequentArrivals within two start times keep the last worker: it would be started again so
	// soon that removing it saves under a tenth of its cost.
	frequentArrivals = 20
)

// waitRule sizes a pool for a wait target. Pods waste time only while they start or idle. So the rule
// adds a worker only for jobs that would be late, and keeps it for as long as it has work.
type waitRule struct {
	first, last Observation
	// waiting are the runnable jobs. Their ages are inferred from the counts, because brokers report
	// none, and a job's own age includes the time for which it was scheduled or blocked.
	waiting cohorts
	// running are the jobs by their start, assuming that they end in that order.
	running cohorts
	// recent are the arrivals within two start times.
	recent  cohorts
	lengths lengths
	mixture mixture
	// onlyFailures says that the latest executions have all failed.
	onlyFailures bool
}

func newWaitRule(o Observation) *waitRule {
	o.Runnable, o.Running, o.Long = 0, 0, 0 // the jobs count as new
	return &waitRule{first: o, last: o}
}

// lower reduces the decision for one slot per job to what the target needs.
func (r *waitRule) lower(d Decision, s Settings, o Observation) Decision {
	start := cmp.Or(o.StartTime, s.TargetWait/2)
	r.record(s, o, 2*start)
	need := r.slotsNeeded(s, o, start, 0)
	if d.Demand > 0 {
		d.Demand = max(ceilDiv(need, s.Concurrency), s.workersFor(r.neededAfterStart(need, start)))
	}
	d.Unmet = r.diagnose(s, o, ceilDiv(need, s.Concurrency))

	if o.Runnable > 0 && (d.Demand <= s.Max || !r.late(s, o)) {
		d.againIn(s.period())
	}
	if start >= s.TargetWait {
		return d // only workers that are ready can meet the target, so they stay for the whole delay
	}
	busy := min(o.Ready*s.Concurrency, o.Running+o.Runnable)
	if len(r.recent) > 0 {
		busy += s.SpareSlots // a job's end must not remove the spare worker that its start has added
	}
	keep := max(d.Demand, s.workersFor(max(busy, r.recentLoad(2*start))))
	if len(o.Starting) > 0 {
		keep = r.keptWhileStarting(s, o, start, keep)
	}
	// The previous operator knew the ages of the backlog, so its plan stays until they are known here.
	if left := s.TargetWait - o.Now.Sub(r.first.Now); left > 0 && r.first.Replicas > keep {
		keep = r.first.Replicas
		d.againIn(left)
	}
	d.Peak = min(d.Peak, keep)
	if d.Peak > d.Demand && len(r.recent) > 0 {
		d.againIn(2*start - o.Now.Sub(r.recent[0].at))
	}
	return d
}

// period is the longest time between two plans while jobs wait.
func (s Settings) period() time.Duration { return max(time.Second, s.TargetWait/100) }

func (r *waitRule) record(s Settings, o Observation, span time.Duration) {
	target := s.TargetWait
	ended, endedSeconds, ok := o.endedSince(r.last)
	if ok {
		if ended > 0 || endedSeconds > 0 {
			r.onlyFailures = ended == 0
		}
		seconds := max(o.Now.Sub(r.last.Now).Seconds(), 0)
		minSample := max(trial*target.Seconds(), minLengthSample.Seconds())
		endedSeconds += float64(ended) * s.startShare(o.StartTime)
		r.lengths.record(seconds, r.last.Running, ended, endedSeconds, minSample)
		longAfter := s.LongAfter().Seconds()
		changed := r.mixture.record(seconds, o.Long-r.last.Long, ended, endedSeconds, longAfter)
		if changed && r.lengths.endedSeconds < longAfter*r.lengths.ends { // the short jobs have misled
			r.lengths = lengths{sinceEnd: r.lengths.sinceEnd, busySinceEnd: r.lengths.busySinceEnd}
		}
	}
	started := max(o.Running-r.last.Running+ended, 0)
	arrived := max(o.Runnable-r.last.Runnable+started, 0)
	r.waiting = r.waiting.add(arrived, o.Now, target).keepNewest(o.Runnable)
	r.running = r.running.add(started, o.Now, max(target, duration(r.lengths.mean))).keepNewest(o.Running)
	r.recent = slices.DeleteFunc(r.recent.add(arrived, o.Now, span), func(c cohort) bool { return o.Now.Sub(c.at) >= span })
	r.last = o
}

// slotsNeeded returns the fewest slots with which every waiting cohort starts in time. A slot takes
// one job when it is ready, and another whenever a job ends. New workers count as created headStart ago.
func (r *waitRule) slotsNeeded(s Settings, o Observation, startTime, headStart time.Duration) int {
	target := s.TargetWait.Seconds()
	start := min(startTime.Seconds(), (1-catchUp)*target) // a slower start must not lengthen the queue
	readyIn := max(start-headStart.Seconds(), 0)
	horizon := readyIn + catchUp*target
	length := cmp.Or(r.lengths.mean, max(r.lengths.sinceEnd-2*reportDelay.Seconds(), minLength))
	lastCall := start
	if r.lengths.sinceEnd < trial*target {
		lastCall -= trial * target
	}
	ages := slices.Sorted(slices.Values(ages(o.Starting)))

	suffices := func(slots int) bool {
		lost, missing := 0.0, max(slots-o.Ready*s.Concurrency, 0) // slot time is lost to starts
		for _, age := range slices.Backward(ages) {
			n := min(missing, s.Concurrency)
			lost, missing = lost+float64(n)*max(start-age.Seconds(), 0), missing-n
		}
		lost += float64(missing) * readyIn

		jobs := o.Running
		for _, c := range r.waiting {
			jobs += c.jobs
			left := target - (o.Now.Sub(c.at) + reportDelay + s.period()).Seconds()
			// The time to catch up shrinks, by up to half, for jobs that no new worker reaches in time.
			within := max(left, horizon-min(max(readyIn-left, 0), catchUp*target/2))
			ends := (float64(slots)*within - lost) / length
			// Only chance within the horizon needs a margin. More workers can make up for the rest.
			ends -= margin * math.Sqrt(min(ends, float64(slots)*horizon/length))
			// Jobs of equal length that start together also end together, and none before.
			free := float64(slots - o.Running)
			ends = min(ends, r.running.ends(o.Now, within, length)+free*math.Floor((within-lost/max(free, 1))/length))
			if !r.lengths.known && left <= lastCall {
				ends = 0 // this is the last moment to start workers, and the jobs may take hours
			}
			if quick := slots - min(o.Long, o.Running); quick > 0 {
				ends = max(ends, r.mixture.ends(quick, within-lost/float64(quick), length))
			}
			if float64(slots)+max(ends, 0) < float64(jobs) {
				return false
			}
		}
		return true
	}
	return o.Running + sort.Search(o.Runnable, func(more int) bool { return suffices(o.Running + more) })
}

// recentLoad returns the slots that the recent arrivals keep at least three quarters busy.
func (r *waitRule) recentLoad(span time.Duration) int {
	arrivals := 0
	for _, c := range r.recent {
		arrivals += c.jobs
	}
	slots := int(float64(arrivals)*min(r.lengths.mean/span.Seconds(), 1) + 0.25)
	if arrivals >= frequentArrivals {
		return max(slots, 1)
	}
	return slots
}
