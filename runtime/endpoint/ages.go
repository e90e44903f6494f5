package endpoint

import (
	"sort"
	"time"
)

const (
	// maxAges bounds the samples. At the limit, thin drops those that old ages do not need.
	maxAges = 4096
	// An age is too high by at most a millisecond plus one part in agePrecision.
	agePrecision = 50
)

// ages estimates when a store sequence was stored, from the first sequence of each millisecond. It
// uses the wall clock and serves only statistics.
type ages struct{ samples []ageSample }

type ageSample struct {
	seq int64
	at  time.Time
}

func (a *ages) add(seq int64, at time.Time) {
	if n := len(a.samples); n > 0 {
		newest := a.samples[n-1]
		if seq <= newest.seq || at.Sub(newest.at) < time.Millisecond {
			return
		}
		if n >= maxAges {
			a.thin(at)
		}
	}
	a.samples = append(a.samples, ageSample{seq, at})
}

// thin drops each sample whose neighbours are close together for their age. Fewer than 3,000 remain.
func (a *ages) thin(now time.Time) {
	last := len(a.samples) - 1
	kept := a.samples[:1]
	for i := 1; i < last; i++ {
		next := a.samples[i+1].at
		if next.Sub(kept[len(kept)-1].at) > now.Sub(next)/agePrecision {
			kept = append(kept, a.samples[i])
		}
	}
	kept = append(kept, a.samples[last])
	a.samples = kept
}

// of returns how long ago seq was stored. It returns 0 for sequence 0, which means no job.
func (a *ages) of(seq int64, now time.Time) time.Duration {
	if seq == 0 || len(a.samples) == 0 {
		return 0
	}
	after := sort.Search(len(a.samples), func(i int) bool { return a.samples[i].seq > seq })
	return max(now.Sub(a.samples[max(after-1, 0)].at), 0)
}
