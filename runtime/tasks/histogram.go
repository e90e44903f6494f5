package tasks

import (
	"slices"
	"time"
)

// Bounds are the upper bounds of a Histogram's buckets.
var Bounds = [...]time.Duration{
	10 * time.Millisecond, 50 * time.Millisecond, 250 * time.Millisecond, time.Second, 2500 * time.Millisecond,
	5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute,
	30 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 8 * time.Hour, 24 * time.Hour,
}

// recentSamples is how many of the latest values decide what is typical.
const recentSamples = 32

// Histogram counts durations.
type Histogram struct {
	// Buckets has a count for each of the Bounds. It is not cumulative.
	Buckets [len(Bounds)]uint64
	Count   uint64
	Seconds float64
	recent  [recentSamples]time.Duration
}

func (h *Histogram) add(d time.Duration) {
	h.recent[h.Count%recentSamples] = d
	h.Count++
	h.Seconds += d.Seconds()
	if i, _ := slices.BinarySearch(Bounds[:], d); i < len(Bounds) {
		h.Buckets[i]++
	}
}

// Typical returns the median of the latest values, or 0 if there is none.
func (h *Histogram) Typical() time.Duration {
	sorted := h.recent
	n := min(h.Count, recentSamples)
	slices.Sort(sorted[:n])
	return sorted[n/2]
}
