package main

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestTraceDependsOnlyOnItsSeed(t *testing.T) {
	if diff := cmp.Diff(newTrace(1, 1), newTrace(1, 1)); diff != "" {
		t.Errorf("one seed gave two traces:\n%s", diff)
	}
	one, other := newTrace(1, 1), newTrace(2, 1)
	if cmp.Equal(one, other) || one.work() != other.work() {
		t.Errorf("two seeds must give different traces with equal work, got %v and %v", one, other)
	}
}

func TestEachBurstSpansAllLengths(t *testing.T) {
	for _, tc := range []struct {
		scale                            float64
		shortest, longest, period, burst time.Duration
	}{
		{1, time.Second, 90 * time.Second, 115 * time.Second, 10 * time.Second},
		{0.1, 100 * time.Millisecond, 9 * time.Second, 11500 * time.Millisecond, time.Second},
	} {
		trace := newTrace(7, tc.scale)
		lengths := make([][]time.Duration, bursts)
		for i, j := range trace.Jobs {
			if j.ID != i || j.Arrival%tc.period > tc.burst || j.Arrival < trace.Jobs[max(i-1, 0)].Arrival {
				t.Errorf("scale %g: job %d is out of order or outside a burst: %+v", tc.scale, i, j)
			}
			lengths[j.Arrival/tc.period] = append(lengths[j.Arrival/tc.period], j.Length)
		}
		for _, burst := range lengths {
			if len(burst) != jobsPerBurst || slices.Min(burst) != tc.shortest || slices.Max(burst) != tc.longest {
				t.Errorf("scale %g: a burst has the lengths %v", tc.scale, burst)
			}
		}
		if trace.Rollout/tc.period != 1 || trace.Drain/tc.period != 2 {
			t.Errorf("scale %g: rollout at %s and drain at %s, want the second and third burst", tc.scale, trace.Rollout, trace.Drain)
		}
	}
}
