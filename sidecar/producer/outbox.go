package producer

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// outboxKey is the metadata key of the last day on which the flow had an outbox source.
	outboxKey = "outbox/day"
	// outboxWarning is how long a flow warns after that day has ended.
	outboxWarning = 7 * 24 * time.Hour
	outboxPoll    = 2 * time.Second
)

// outboxRecord remembers that a flow had an outbox source. The SDKs go on inserting rows for a flow
// whose source is gone, and nothing else would tell.
type outboxRecord struct {
	// day is nil until the queue has been read, and empty if it has no record.
	day atomic.Pointer[string]
}

func hasOutbox(document runtimeconfig.Producer) bool {
	return slices.ContainsFunc(document.Sources, func(s runtimeconfig.ProducerSource) bool { return s.Outbox })
}

// recordOutbox keeps the term's record up to date until ctx ends.
func (m *member) recordOutbox(ctx context.Context, term *leaderTerm) {
	for m.sources.document != nil {
		now := time.Now() //nolint:forbidigo // a date for people
		if err := term.outbox.update(ctx, term.producer.Occurrences(), hasOutbox(m.sources.document()), now); err != nil {
			m.log.V(1).Info("The record of the flow's outbox is not up to date", "cause", err.Error())
		}
		if !backoff.Sleep(ctx, outboxPoll) {
			return
		}
	}
}

// update reads the record once, and writes it once a day if the flow has an outbox source.
func (r *outboxRecord) update(ctx context.Context, producer occurrences.Producer, present bool, now time.Time) error {
	known, today := r.day.Load(), now.UTC().Format(time.DateOnly)
	if known != nil && (!present || *known == today) {
		return nil
	}
	flow, err := producer.Observe(ctx, "")
	if err != nil {
		return err
	}
	day := ""
	if !present {
		stored, err := producer.ListMetadata(ctx, "outbox/", "outbox0", 1)
		if _, err := queue.DamagedKeys(err); err != nil {
			return err
		}
		if len(stored) > 0 {
			day = string(stored[0].Value)
			present = stored[0].Damaged // the source may have been there until today
		}
	}
	if present {
		day = today
		err = producer.WriteMetadata(ctx, flow.Epoch, []queue.Metadata{{Key: outboxKey, Value: []byte(today)}}, nil)
	}
	if err == nil {
		r.day.Store(&day)
	}
	return err
}

// recentDay returns the recorded day, or "" if it is absent or too long ago.
func (r *outboxRecord) recentDay(now time.Time) string {
	day := r.day.Load()
	if day == nil {
		return ""
	}
	began, err := time.Parse(time.DateOnly, *day)
	if err != nil || now.Sub(began.AddDate(0, 0, 1)) > outboxWarning {
		return ""
	}
	return *day
}

// lostOutbox returns FlowStats.LostOutbox.
func (m *member) lostOutbox(document runtimeconfig.Producer) string {
	term := m.term.Load()
	if term == nil || hasOutbox(document) {
		return ""
	}
	return term.outbox.recentDay(time.Now()) //nolint:forbidigo // a date for people
}
