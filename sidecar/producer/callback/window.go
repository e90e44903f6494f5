package callback

import "time"

const (
	overloadThreshold = 24
	// An answer that takes growthLatency adds one request to a window, and a faster one adds more.
	growthLatency = 500 * time.Millisecond
)

// window is the congestion window of a scan. A receiver that queues requests also works on those
// that have timed out, so it answers none in time until it gets fewer. Only timeouts in a row shrink
// the window, because a single one may be due to its outcome.
type window struct {
	size     float64
	timeouts int
	// responsive is the key of the latest fast answer, until that key times out. It can always have
	// one request, even if other keys fill the window.
	responsive *string
}

func (w *window) reduced() bool { return w.size < maxRequests }

func (w *window) isResponsive(key string) bool { return w.responsive != nil && *w.responsive == key }

func (w *window) timedOut(key string) {
	if w.isResponsive(key) {
		w.responsive = nil
	}
	w.timeouts++
	if w.timeouts >= min(int(w.size), overloadThreshold) {
		w.size = 1
	}
}

func (w *window) answered(key string, latency time.Duration) {
	if latency < time.Second {
		w.responsive = &key
	}
	w.timeouts = 0
	w.size = min(w.size+float64(growthLatency)/float64(max(latency, 1)), maxRequests)
}
