package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/workpulling/workpulling/internal/source"
)

// blockedAfter is the longest delay of messages that is not reported. It exceeds the usual wait for
// redeliveries.
const blockedAfter = ackWait + 5*time.Second

// Depth implements source.Reader.
func (r *reader) Depth(ctx context.Context) (source.Depth, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	info, err := r.consumer.Info(ctx)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		err = fmt.Errorf("reading the consumer %s of the stream %s: %w", r.spec.Consumer, r.spec.Stream, r.lost())
	}
	now := time.Now() //nolint:forbidigo // for a report
	if err == nil {
		err = cmp.Or(r.keepAlive(info), checkConsumer(info.Config), r.checkUnchanged(info, now))
	}
	if err != nil {
		return source.Depth{}, classify(r.conn, err)
	}
	if floor := info.AckFloor.Stream; floor > 0 {
		r.resumeAt.Store(floor + 1)
	}
	return r.measure(info, now), nil
}

// checkUnchanged asks for another reader if what this one learned at its start is out of date.
func (r *reader) checkUnchanged(info *jetstream.ConsumerInfo, now time.Time) error {
	var cause string
	switch {
	case !info.Created.Equal(r.created):
		cause = "it was created again"
	case redeliveryWait(info.Config) != redeliveryWait(r.config):
		cause = "its ack_wait or backoff was edited"
	case now.Before(r.orderedFrom) && info.NumAckPending == 0:
		cause = "no redelivery is left to wait for"
	default:
		return nil
	}
	r.settings.Log.Info("Opening the consumer again", "cause", cause, "messages", info.NumPending)
	return source.ErrReopen
}

func (r *reader) measure(info *jetstream.ConsumerInfo, now time.Time) source.Depth {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.aside, func(_ string, at time.Time) bool { return now.Sub(at) > source.RetryAsideAfter })
	abandoned := max(0, info.NumAckPending-len(r.held)-len(r.aside))
	earlier := 0
	if r.overdue && info.AckFloor.Stream < r.inheritedUpTo { // else another client has acknowledged them
		earlier = min(abandoned, r.inherited)
	}
	depth := source.Depth{
		Known: true, Waiting: int64(info.NumPending) + int64(abandoned-earlier), SetAside: int64(len(r.aside) + earlier),
		Unapplied: unapplied(r.spec, r.defaultName, info.Config),
	}
	if depth.Waiting == 0 || len(r.held) > 0 || info.Paused || info.Delivered.Consumer != r.lastDelivery {
		r.emptyFor, r.lastDelivery = 0, info.Delivered.Consumer
	}
	if depth.Waiting > 0 {
		depth.Blocked = r.blocked(info, int(depth.SetAside), now)
	}
	return depth
}

// blocked says why waiting messages cannot be read. A state that also occurs in ordinary work counts
// only once pulls have stayed empty for blockedAfter.
func (r *reader) blocked(info *jetstream.ConsumerInfo, aside int, now time.Time) (t source.Trouble) {
	wait, limit, stalled := redeliveryWait(info.Config), info.Config.MaxAckPending, r.emptyFor > blockedAfter
	full := limit > 0 && info.NumAckPending >= limit && info.NumPending > 0
	lowerWait := fmt.Sprintf("once its other clients have stopped, lower the consumer's ack_wait and backoff to %s", ackWait)
	switch {
	case info.Paused:
		t.Cause, t.Remedy = fmt.Sprintf("is paused until %v", info.Config.PauseUntil), "resume the consumer"
	case now.Before(r.orderedFrom) && wait > blockedAfter:
		t.Cause = fmt.Sprintf("redelivers unacknowledged messages after %s, so the source waits until %s to keep their order",
			wait, r.orderedFrom.UTC().Format(time.RFC3339))
		t.Remedy = lowerWait
	case full && aside >= limit:
		t.Cause = fmt.Sprintf("has reached its max_ack_pending of %d with messages that are set aside", limit)
		t.Remedy = "raise max_ack_pending, or correct the cause for those messages"
	case full && stalled:
		t.Cause = fmt.Sprintf("has reached its max_ack_pending of %d with messages that another or an earlier client has not acknowledged", limit)
		t.Remedy = "raise max_ack_pending, or, " + lowerWait
	case stalled && info.NumPending > 0:
		t.Cause, t.Remedy = "counts messages but delivers none", "check the consumer's state and the NATS server's log"
	case stalled && wait > time.Minute: // else they come back soon, or their client is alive
		t.Cause = fmt.Sprintf("has messages that another or an earlier client has not acknowledged, and redelivers them after %s", wait)
		t.Remedy = lowerWait
	default:
		return t
	}
	t.Cause = "the consumer " + r.spec.Consumer + " " + t.Cause
	return t
}
