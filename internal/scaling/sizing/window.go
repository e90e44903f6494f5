package sizing

import (
	"slices"
	"time"
)

// demandWindow finds the highest demand within the scale-down delay. A demand lasts until the next
// one is recorded.
type demandWindow struct {
	current int
	// higher are the earlier demands above current, oldest and highest first.
	higher []pastDemand
}

type pastDemand struct {
	workers int
	ended   time.Time
}

// record notes the demand at now. It returns the peak, and how long that lasts if it is an earlier one.
func (w *demandWindow) record(demand int, now time.Time, delay time.Duration) (peak int, lasts time.Duration) {
	w.higher = slices.DeleteFunc(append(w.higher, pastDemand{w.current, now}), func(p pastDemand) bool {
		return p.workers <= demand || now.Sub(p.ended) >= delay
	})
	w.current = demand
	if len(w.higher) == 0 {
		return demand, 0
	}
	return w.higher[0].workers, delay - now.Sub(w.higher[0].ended)
}
