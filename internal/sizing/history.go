package sizing

import (
	"math"
	"time"
)

const (
	// cohortsPerSpan bounds the memory for arrival times, whatever the number of jobs.
	cohortsPerSpan = 32
	// lengthMemory is about how many executions the mean length covers.
	lengthMemory = 100
)

// cohort counts the jobs that became runnable at a time or shortly after it.
type cohort struct {
	at   time.Time
	jobs int
}

// cohorts are ordered from the oldest.
type cohorts []cohort

// add appends jobs, and merges the cohorts that are older than span.
func (c cohorts) add(jobs int, now time.Time, span time.Duration) cohorts {
	for len(c) > 1 && now.Sub(c[1].at) >= span {
		c[1].jobs += c[0].jobs
		c = c[1:]
	}
	if n := len(c); n > 0 && now.Sub(c[n-1].at) < span/cohortsPerSpan {
		c[n-1].jobs += jobs
	} else if jobs > 0 {
		c = append(c, cohort{now, jobs})
	}
	return c
}

// keepNewest drops all but the given number of jobs.
func (c cohorts) keepNewest(jobs int) cohorts {
	i := len(c)
	for i > 0 && jobs > 0 {
		i--
		c[i].jobs = min(c[i].jobs, jobs)
		jobs -= c[i].jobs
	}
	return c[i:]
}

// lengths estimates how long a job occupies a slot.
type lengths struct {
	// These sums decay with each end. busy is the slot time of all jobs, ended or not.
	ends, endedSeconds, busy float64
	// busySinceEnd is the slot time since the latest end.
	busySinceEnd float64
	// observed is the seconds during which any job ran.
	observed float64
}

// record notes an interval, and the executions that ended in it.
func (l *lengths) record(seconds float64, running, ended int, endedSeconds float64) {
	if running > 0 {
		l.observed += seconds
		l.busySinceEnd += seconds * float64(running)
	}
	if ended > 0 {
		decay := math.Exp(-float64(ended) / lengthMemory)
		l.ends = l.ends*decay + float64(ended)
		l.endedSeconds = l.endedSeconds*decay + endedSeconds
		l.busy, l.busySinceEnd = l.busy*decay+l.busySinceEnd, 0
	}
}

// mean returns seconds, or 0 before the first end. Short jobs end first, so the time of running jobs
// counts too. If four ends are overdue, which chance explains once in fifty, jobs have become longer.
func (l *lengths) mean() float64 {
	if l.ends == 0 {
		return 0
	}
	return max(l.endedSeconds/l.ends, (l.busy+l.busySinceEnd)/l.ends, l.busySinceEnd/4, minLength)
}
