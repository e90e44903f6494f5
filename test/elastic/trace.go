package main

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// The shape of the trace.
const (
	bursts, jobsPerBurst = 3, 20
	shortest, longest    = time.Second, 90 * time.Second
	// burstLength is the time within which the jobs of a burst arrive.
	burstLength = 10 * time.Second
	// burstPeriod makes the three bursts meet the HPA's 15 s cycle at evenly spaced points.
	burstPeriod = 115 * time.Second
	// disruptAfter is when the rollout follows the start of the second burst, and the drain that of
	// the third. Every system has scaled up by then.
	disruptAfter = 40 * time.Second
)

// job is one message. Its id is its index in the trace.
type job struct {
	ID              int
	Arrival, Length time.Duration
}

// trace is what every system is put through. All times count from its start.
type trace struct {
	Jobs []job
	// Rollout and Drain are both 0 in a run without them.
	Rollout, Drain time.Duration
}

// newTrace multiplies all times by scale. Each burst has the same lengths, evenly spaced on a
// logarithmic axis, so the seed changes the order and the arrivals but not the amount of work.
func newTrace(seed uint64, scale float64) trace {
	random := rand.New(rand.NewPCG(seed, 0))
	scaled := func(d time.Duration) time.Duration { return time.Duration(float64(d) * scale).Round(time.Millisecond) }
	t := trace{Rollout: scaled(burstPeriod + disruptAfter), Drain: scaled(2*burstPeriod + disruptAfter)}
	for burst := range bursts {
		for i := range jobsPerBurst {
			length := float64(shortest) * math.Pow(float64(longest/shortest), float64(i)/(jobsPerBurst-1))
			arrival := time.Duration(burst)*burstPeriod + time.Duration(random.Int64N(int64(burstLength)))
			t.Jobs = append(t.Jobs, job{Arrival: scaled(arrival), Length: scaled(time.Duration(length))})
		}
	}
	slices.SortStableFunc(t.Jobs, func(a, b job) int { return cmp.Compare(a.Arrival, b.Arrival) })
	for i := range t.Jobs {
		t.Jobs[i].ID = i
	}
	return t
}

// work is the sum of the jobs' lengths.
func (t trace) work() (sum time.Duration) {
	for _, j := range t.Jobs {
		sum += j.Length
	}
	return sum
}
