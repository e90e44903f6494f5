// Package retention decides which finished jobs fit into a flow's room for them. A queue counts only
// its results, so this package counts them together with their logs and inputs. It also counts the
// ids alone, which go only when they exceed the room by themselves. It is pure.
//
// Invariants:
//   - A Count covers every job that has ended after its Horizon and within the retention. It can be
//     too high by one span.
//   - A horizon never moves back, and that of the ids is never the later one.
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
	// Count has the whole jobs, with their results, logs and inputs.
	Count
	IDs Count `json:"ids,omitzero"`
	// UnlistedTo is the end of the newest job that an eviction may have taken out of the lists.
	UnlistedTo time.Time `json:"evictedTo,omitzero"`
}

// Count is the size of one part of the finished jobs.
type Count struct {
	// Horizon is the end of the newest job whose part no longer fits, or the zero time.
	Horizon time.Time `json:"horizon,omitzero"`
	// Spans are in the order of time.
	Spans []Span `json:"spans,omitempty"`
}

// Span is the size of the jobs that have ended after the previous span, and until End.
type Span struct {
	End   time.Time `json:"end"`
	Bytes int64     `json:"bytes"`
}

// Sizes are what some jobs count as a whole, and with only their ids.
type Sizes struct{ Data, IDs int64 }

// Size returns what the jobs that a batch ends count. The logs of failed attempts do not count,
// because they stay for as long as their job is unfinished, and have an allowance of their own.
func Size(batch *queue.Batch) Sizes {
	ended, bytes := len(batch.Results), 0
	for i := range batch.Results {
		bytes += len(batch.Results[i].Body)
	}
	for i := range batch.History {
		if a := &batch.History[i]; a.Outcome == protocol.Confirmed {
			bytes += a.Bytes()
		}
	}
	for _, c := range batch.Cancels {
		if c.Final { // the job has no result, but its id stays
			ended++
		}
	}
	ids := int64(ended) * queue.ResultOverhead
	return Sizes{Data: ids + int64(bytes), IDs: ids}
}

// Add counts the jobs that a batch has ended now. It reports whether that has filled a span.
func (u *Usage) Add(now time.Time, size Sizes, bounds queue.ResultBounds) (filled bool) {
	filledData := u.add(now, size.Data, bounds)
	filledIDs := u.IDs.add(now, size.IDs, bounds)
	return filledData || filledIDs
}

// Trim forgets the spans that have expired, and moves the horizons past those that do not fit.
func (u *Usage) Trim(now time.Time, bounds queue.ResultBounds) {
	u.trim(now, bounds)
	u.IDs.trim(now, bounds)
	u.Horizon = later(u.Horizon, u.IDs.Horizon) // no result outlasts its id
}

// Evict notes that the jobs which had ended by then have lost their results.
func (u *Usage) Evict(endedBy time.Time) { u.Horizon = later(u.Horizon, endedBy) }

// Unlist notes that the jobs which had ended by then may be missing from lists.
func (u *Usage) Unlist(endedBy time.Time) { u.UnlistedTo = later(u.UnlistedTo, endedBy) }

// Continue puts what an earlier producer has counted before this count.
func (u *Usage) Continue(earlier Usage) {
	u.prepend(earlier.Count)
	u.IDs.prepend(earlier.IDs)
	u.Unlist(earlier.UnlistedTo)
}

// Age returns for how long what is counted stays now: the retention, or less if older jobs do not fit.
func (c *Count) Age(now time.Time, retention time.Duration) time.Duration {
	return min(now.Sub(c.Horizon), retention) // Sub saturates for the zero time
}

func (c *Count) add(now time.Time, bytes int64, bounds queue.ResultBounds) (filled bool) {
	spanBytes := bounds.MaxBytes / spansPerBound
	if n := len(c.Spans); n == 0 || c.Spans[n-1].Bytes >= spanBytes {
		c.Spans = append(c.Spans, Span{})
	}
	last := &c.Spans[len(c.Spans)-1]
	last.End = now
	last.Bytes += bytes
	return last.Bytes >= spanBytes
}

func (c *Count) trim(now time.Time, bounds queue.ResultBounds) {
	c.Spans = slices.DeleteFunc(c.Spans, func(s Span) bool { return now.Sub(s.End) >= bounds.MaxAge })
	room := bounds.MaxBytes
	for i, s := range slices.Backward(c.Spans) {
		room -= s.Bytes
		if room < 0 {
			c.Horizon = later(c.Horizon, s.End)
			c.Spans = slices.Delete(c.Spans, 0, i+1)
			return
		}
	}
}

func (c *Count) prepend(earlier Count) {
	c.Horizon = later(c.Horizon, earlier.Horizon)
	c.Spans = slices.Concat(earlier.Spans, c.Spans)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
