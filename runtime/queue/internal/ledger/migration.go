package ledger

import (
	"cmp"
	"encoding/json/v2"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Before format 6, an entry had no type and no outcome. A result was stored apart, and a finished job had
// a summary in the metadata. This file plans how a store moves those into its entries.

// SummariesBefore is above the keys of all summaries. The key of the sequence 0 is a record of the producer's own.
const SummariesBefore = "f0"

// SummaryKey returns the metadata key of a job's summary.
func SummaryKey(seq int64) string { return fmt.Sprintf("f/%016x", seq) }

// SummarySequence is the inverse of SummaryKey. It returns 0 for any other key.
func SummarySequence(key string) int64 {
	seq, _ := strconv.ParseInt(strings.TrimPrefix(key, "f/"), 16, 64)
	return max(seq, 0)
}

// summary has its times in Unix microseconds.
type summary struct {
	ID        string            `json:"id"`
	Type      string            `json:"t"`
	Worker    string            `json:"w"`
	StoredAt  int64             `json:"at"`
	StartedAt int64             `json:"s"`
	EndedAt   int64             `json:"e"`
	Key       string            `json:"k"`
	Priority  protocol.Priority `json:"p"`
	Attempts  int               `json:"a"`
}

// decodeSummary returns the zero value unless value is a sound summary of a job with the id.
func decodeSummary(value []byte, id string) (s summary) {
	if value == nil || json.Unmarshal(value, &s) != nil || s.ID != id || s.Priority > protocol.PriorityLow || s.Attempts < 0 {
		return summary{}
	}
	s.Type, s.Key, s.Worker = cut(s.Type, protocol.MaxKeyBytes), cut(s.Key, protocol.MaxKeyBytes), cut(s.Worker, protocol.MaxIDBytes)
	return s
}

func fromMicros(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return clamp(time.UnixMicro(n))
}

func (s *summary) addTo(e *Entry) {
	if s.ID == "" {
		return
	}
	e.setType(s.Type)
	e.Outcome = e.Outcome.edited(func(o *Outcome) {
		o.setCompletion(queue.Completion{Worker: s.Worker, StartedAt: fromMicros(s.StartedAt), EndedAt: fromMicros(s.EndedAt)})
	})
}

func (e *Entry) setType(jobType string) {
	d := e.Details.Value()
	d.Type = cmp.Or(d.Type, jobType)
	e.Details = e.Details.replace(d)
}

// MigrateType plans giving an unfinished job the type in its headers. ok is false if nothing changes.
func MigrateType(e Entry, headers map[string]string) (c Change, ok bool) {
	c = Change{Before: e, After: e, Job: -1}
	c.After.setType(typeOf(headers))
	return c, c.After.Details != e.Details
}

// MigrateCallback gives a callback the type of its job, from the entry or else from the stored summary.
// It reports whether that has changed the callback.
func MigrateCallback(view View, c *queue.Callback, storedSummary []byte) (bool, error) {
	e, found, err := view.BySequence(c.StoreSeq)
	if err != nil || c.Type != "" {
		return false, err
	}
	if found && e.JobRef == c.JobRef {
		c.Type = e.Details.Value().Type
	}
	c.Type = cmp.Or(c.Type, decodeSummary(storedSummary, c.MessageID).Type)
	return c.Type != "", nil
}

// MigrateResult plans moving a result and any summary into the entry of their job. If the job was compacted,
// it becomes a forgotten one. ok is false if another job has taken the id, which has made the result unreadable.
// The result needs no body if the store keeps that apart.
func MigrateResult(view View, r queue.StoredResult, bodyBytes int, storedSummary []byte) (c Change, ok bool, _ error) {
	s := decodeSummary(storedSummary, r.MessageID)
	e, known, err := view.BySequence(r.StoreSeq)
	c = Change{Before: e, After: e, Job: -1}
	if err == nil && !known {
		if _, taken, err := view.ByID(r.MessageID); taken || err != nil {
			return Change{}, false, err
		}
		c = Change{After: s.forgottenJob(&r), Job: -1}
	}
	if err != nil || c.After.JobRef != r.JobRef || c.After.Status != Confirmed {
		return Change{}, false, err
	}
	s.addTo(&c.After)
	r.StoredAt = normalizeTime(r.StoredAt)
	c.After.Outcome = c.After.Outcome.edited(func(o *Outcome) { o.setResult(r, bodyBytes) })
	if c.After.Forgotten() {
		c.After.Since = time.Time{}
	}
	return c, true, nil
}

func (s *summary) forgottenJob(r *queue.StoredResult) Entry {
	return Entry{
		JobRef: r.JobRef, Status: Confirmed, Accepted: true, Attempts: s.Attempts,
		StoredAt: cmp.Or(fromMicros(s.StoredAt), normalizeTime(r.StoredAt)),
		Details:  NewDetails(Details{Schedule: protocol.Schedule{Key: s.Key, Priority: s.Priority}}),
		Outcome:  &Outcome{Forgotten: true},
	}
}

// MigrateSummary plans moving the summary of a job without a result into its entry. ok is false if there is none.
func MigrateSummary(view View, stored queue.Metadata) (c Change, ok bool, _ error) {
	e, known, err := view.BySequence(SummarySequence(stored.Key))
	if err != nil || !known || !e.Settled() {
		return Change{}, false, err
	}
	s := decodeSummary(stored.Value, e.MessageID)
	c = Change{Before: e, After: e, Job: -1}
	s.addTo(&c.After)
	return c, s.ID != "", nil
}
