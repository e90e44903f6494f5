package sizing

import (
	"math"
	"time"
)

const (
	// cohortsPerSpan bounds the memory for arrival times, whatever the number of jobs.
	cohortsPerSpan = 32
	// lengthMemory is about the fewest executions that the mean length covers.
	lengthMemory = 100
	// overdue is how many expected ends may fail to come before jobs count as longer. Chance explains
	// four once in fifty times.
	overdue = 4
)

// cohort counts the jobs that became runnable, or started, at a time or shortly after it.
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

// ends counts the jobs that the slots of running cohorts end within some seconds, if all jobs have
// the same length.
func (c cohorts) ends(now time.Time, within, length float64) (ends float64) {
	for _, started := range c {
		ends += float64(started.jobs) * math.Floor((min(now.Sub(started.at).Seconds(), length)+within)/length)
	}
	return ends
}

// lengths estimates how long a job occupies a slot.
type lengths struct {
	// These sums decay with each end. busy is the slot time of all jobs, ended or not.
	ends, endedSeconds, busy float64
	// sinceEnd is the seconds for which jobs have run since the latest end, and busySinceEnd their
	// slot time.
	sinceEnd, busySinceEnd float64
	// longest is a lower bound for the longest recent execution.
	longest float64
	// mean is in seconds, and 0 before the first end.
	mean float64
	// known says that jobs have ended, and that the running ones resemble them.
	known bool
}

// record notes an interval, and the executions that ended in it. Reports come unevenly, so nothing
// is concluded from less than minSample seconds.
func (l *lengths) record(seconds float64, running, ended int, endedSeconds, minSample float64) {
	if running > 0 || ended > 0 {
		l.sinceEnd += seconds
		l.busySinceEnd += seconds * float64(running)
	}
	switch {
	case ended > 0:
		decay := math.Exp(-min(float64(ended)/lengthMemory, l.sinceEnd/minSample))
		*l = lengths{
			ends:         l.ends*decay + float64(ended),
			endedSeconds: l.endedSeconds*decay + endedSeconds,
			busy:         l.busy*decay + l.busySinceEnd,
			longest:      max(l.longest*math.Sqrt(decay), endedSeconds/float64(ended), l.sinceEnd),
			known:        true,
		}
		l.mean = l.estimate(running)
	case l.ends > 0 && l.sinceEnd > minSample:
		l.mean = l.estimate(running)
		if l.sinceEnd <= l.longest {
			return // such a pause is usual for these jobs
		}
		l.mean = max(l.mean, l.busySinceEnd/overdue)
		// One long job may be an exception. Several, with no short one between them, are a change.
		l.known = running < overdue || l.sinceEnd < overdue*l.endedSeconds/l.ends
	}
}

// endedMean returns the mean seconds of the jobs that have ended.
func (l *lengths) endedMean() float64 { return max(l.endedSeconds/l.ends, minLength) }

// predictsEnds reports whether the running jobs end about as soon as the earlier ones did.
func (l *lengths) predictsEnds() bool {
	return l.known && l.sinceEnd <= max(overdue*l.endedMean(), minLengthSample.Seconds())
}

// estimate returns the mean length. Short jobs end first, so the time of running jobs counts too.
// Those that outnumber the ended jobs may just have started, and count only beyond the usual length.
func (l *lengths) estimate(running int) float64 {
	ended := l.endedSeconds / l.ends
	return max(ended, (l.busy+l.busySinceEnd-max(float64(running)-l.ends, 0)*ended)/l.ends, minLength)
}
