// Package retention decides which finished jobs fit into a flow's room for them. A queue counts only
// its results, so this package counts them together with the logs, inputs and ids that stay as long.
// It is pure.
//
// Invariants:
//   - The count covers every job that has ended after Usage.Horizon and within the retention. It can
//     be too high by one span.
//   - The horizon never moves back.
//   - Memory use does not depend on the number of jobs.
package retention

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// spansPerBound is how many spans fill ResultBounds.MaxBytes. Jobs go one span at a time.
const spansPerBound = 64

// Usage is the size of the finished jobs, by the time of their end. Its JSON form is stored.
type Usage struct {
	// Horizon is the end of the newest job that no longer fits, or the zero time.
	Horizon time.Time `json:"horizon,omitzero"`
	// EvictedTo is the end of the newest job that has lost its result early. It lags behind Horizon,
	// because a job stays for the shortest window, and an erased one has no result to lose.
	EvictedTo time.Time `json:"evictedTo,omitzero"`
	// Spans are in the order of time.
	Spans []Span `json:"spans,omitempty"`
}

// Span is the size of the jobs that have ended after the previous span, and until End.
type Span struct {
	End   time.Time `json:"end"`
	Bytes int64     `json:"bytes"`
}

// Size returns what the jobs that a batch ends count. The logs of failed attempts do not count,
// because they stay for as long as their job is unfinished, and have an allowance of their own.
func Size(batch *queue.Batch) (bytes int64) {
	for i := range batch.Results {
		bytes += queue.ResultOverhead + int64(len(batch.Results[i].Body))
	}
	for i := range batch.History {
		if a := &batch.History[i]; a.Outcome == protocol.Confirmed {
			bytes += int64(a.Bytes())
		}
	}
	for _, c := range batch.Cancels {
		if c.Final { // the job has no result, but its id stays
			bytes += queue.ResultOverhead
		}
	}
	return bytes
}

// Add counts jobs that have ended now. It reports whether that has filled a span.
func (u *Usage) Add(now time.Time, bytes int64, bounds queue.ResultBounds) (filled bool) {
	spanBytes := bounds.MaxBytes / spansPerBound
	if n := len(u.Spans); n == 0 || u.Spans[n-1].Bytes >= spanBytes {
		u.Spans = append(u.Spans, Span{})
	}
	last := &u.Spans[len(u.Spans)-1]
	last.End = now
	last.Bytes += bytes
	return last.Bytes >= spanBytes
}

// Trim forgets the spans that have expired, and moves the horizon past those that do not fit.
func (u *Usage) Trim(now time.Time, bounds queue.ResultBounds) {
	u.Spans = slices.DeleteFunc(u.Spans, func(s Span) bool { return now.Sub(s.End) >= bounds.MaxAge })
	room := bounds.MaxBytes
	for i, s := range slices.Backward(u.Spans) {
		room -= s.Bytes
		if room < 0 {
			u.Horizon = later(u.Horizon, s.End)
			u.Spans = slices.Delete(u.Spans, 0, i+1)
			return
		}
	}
}

// Evict notes that the jobs which had ended by then have lost their results.
func (u *Usage) Evict(endedBy time.Time) {
	u.Horizon, u.EvictedTo = later(u.Horizon, endedBy), later(u.EvictedTo, endedBy)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Continue puts what an earlier producer has counted before this count.
func (u *Usage) Continue(earlier Usage) {
	u.Horizon = later(u.Horizon, earlier.Horizon)
	u.Evict(earlier.EvictedTo)
	u.Spans = slices.Concat(earlier.Spans, u.Spans)
}

// Age returns for how long finished jobs stay now: the retention, or less if older ones do not fit.
func (u *Usage) Age(now time.Time, retention time.Duration) time.Duration {
	return min(now.Sub(u.Horizon), retention) // Sub saturates for the zero time
}
