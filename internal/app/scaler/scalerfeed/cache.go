package scalerfeed

import (
	"cmp"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// cache holds the counts that a client has received, by flow or pool.
type cache struct {
	lastUpdate time.Time // of the last complete update or heartbeat; zero before the first
	entries    map[autoscale.Subject]cacheEntry
}

type cacheEntry struct {
	autoscale.Numbers

	// staleSince is when a stream that has since ended last confirmed these counts. It is zero if they
	// came on the current stream.
	staleSince time.Time
}

// apply stores one update, which may span several messages, and reports whether a count may have changed.
func (c *cache) apply(messages []*protocolv1.ScaleMetricsUpdate, now time.Time) (changed bool) {
	previous := c.entries
	if messages[0].Full {
		c.entries = make(map[autoscale.Subject]cacheEntry, len(previous))
		changed = true
	}
	for _, message := range messages {
		for _, m := range message.Subjects {
			subject, received := decode(m)
			if old, found := previous[subject]; found && old.standsInFor(received) {
				c.entries[subject] = old.markedStale(c.lastUpdate)
			} else {
				c.entries[subject] = cacheEntry{Numbers: received}
			}
			changed = true
		}
		for _, m := range message.Gone {
			subject, _ := decode(m)
			delete(c.entries, subject)
			changed = true
		}
	}
	c.lastUpdate = now
	return changed
}

// standsInFor reports whether e is kept instead of received: a new leader has had no report about
// the object yet, and e has counts of that same object, not of an earlier one with its name.
func (e cacheEntry) standsInFor(received autoscale.Numbers) bool {
	return received.Unheard && e.Unknown == "" && e.UID == received.UID
}

// markedStale returns e as stale. An earlier time is kept, so repeated failovers do not renew it.
func (e cacheEntry) markedStale(since time.Time) cacheEntry {
	e.staleSince = cmp.Or(e.staleSince, since)
	return e
}

// markAllStale records that the stream has ended, so its heartbeats no longer confirm the entries.
func (c *cache) markAllStale() {
	for subject, entry := range c.entries {
		c.entries[subject] = entry.markedStale(c.lastUpdate)
	}
}

// value returns a count that a leader has confirmed within maxAge. An error's text stays the same while
// its cause lasts, because an autoscaler writes its status and a new Event whenever the text changes.
func (c *cache) value(subject autoscale.Subject, metric autoscale.Metric, now time.Time, maxAge time.Duration) (int64, error) {
	unknown := func(why string) (int64, error) {
		return 0, &autoscale.UnknownError{Subject: subject, Metric: metric, Why: why}
	}
	entry, found := c.entries[subject]
	hasCounts := entry.Unknown == "" || entry.Desired > 0
	switch {
	case c.lastUpdate.IsZero():
		return unknown("the operator's leader has not been reached yet")
	case now.Sub(c.lastUpdate) > maxAge:
		return unknown(fmt.Sprintf("the operator's leader has not been heard for more than %s", maxAge))
	case !found:
		return autoscale.Snapshot{}.Value(subject, metric) // the error for a missing flow or pool
	case hasCounts && !entry.staleSince.IsZero() && now.Sub(entry.staleSince) > maxAge:
		return unknown(fmt.Sprintf("it was last known more than %s ago, and the operator's leader has not heard of it since", maxAge))
	}
	return entry.Value(subject, metric)
}
