package sizing

import (
	"testing"
	"time"
)

func TestDemandWindowKeepsEachPeakForTheDelay(t *testing.T) {
	const delay = 10 * time.Second
	w := demandWindow{current: 2}
	for _, step := range []struct{ at, demand, peak, lasts int }{
		{0, 0, 2, 10}, // the replicas that a new leader finds
		{1, 6, 6, 0},
		{100, 4, 6, 10}, // the delay counts from the end of a demand
		{103, 1, 6, 7},
		{105, 2, 6, 5},
		{110, 2, 4, 3},
		{112, 4, 4, 0},
		{113, 0, 4, 10},
		{123, 0, 0, 0},
	} {
		peak, lasts := w.record(step.demand, time.Unix(int64(step.at), 0), delay)
		if peak != step.peak || lasts != time.Duration(step.lasts)*time.Second {
			t.Errorf("after %+v: the peak is %d for %s", step, peak, lasts)
		}
	}
}
