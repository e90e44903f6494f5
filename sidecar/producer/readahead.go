package producer

import (
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
)

// A flow's sources keep slotsAhead jobs waiting for each slot, or timeAhead of work if jobs are
// short.
const (
	slotsAhead = 2
	timeAhead  = 250 * time.Millisecond
)

// roomForSources returns how many more jobs the sources may store. rate is jobs finished a second.
func roomForSources(s endpoint.ProducerStats, rate float64) int {
	if s.BacklogFull {
		return 0
	}
	target := max(1, slotsAhead*min(s.Slots, s.SlotLimit), int(rate*timeAhead.Seconds()))
	if room := target - s.Jobs.Scheduled - s.Jobs.Blocked - s.Jobs.Runnable; room > 0 {
		return room
	}
	// The waiting jobs are all scheduled or behind others of their keys. The broker may have others.
	if !hasRunnable(s) {
		return target
	}
	return 0
}

// hasRunnable reports whether a stored job waits only for a slot or for the flow's limits.
func hasRunnable(s endpoint.ProducerStats) bool { return s.Jobs.Runnable > 0 || s.Startable > 0 }

// wantedWithDepth adds the messages that wait at the brokers to the flow's wanted slots.
func wantedWithDepth(s endpoint.ProducerStats, depth int64) int {
	if !hasRunnable(s) && s.Jobs.Scheduled+s.Jobs.Blocked > 0 {
		// What was read cannot start, so the rest probably cannot either. One more slot finds out.
		depth = min(depth, 1)
		if s.BacklogFull {
			depth = 0
		}
	}
	return s.WantedSlots + int(min(depth, int64(max(s.SlotLimit-s.WantedSlots, 0))))
}

// finishRate measures how many jobs a flow finishes in a second.
type finishRate struct {
	at       time.Time
	finished uint64
	rate     float64
}

// update takes a sample, and returns the rate between the last two that were timeAhead apart.
func (r *finishRate) update(now time.Time, finished uint64) float64 {
	switch elapsed := now.Sub(r.at); {
	case r.at.IsZero() || finished < r.finished:
		*r = finishRate{at: now, finished: finished}
	case elapsed >= timeAhead:
		*r = finishRate{at: now, finished: finished, rate: float64(finished-r.finished) / elapsed.Seconds()}
	}
	return r.rate
}
