package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

// createdBySource is the description of a consumer that a source has created.
const createdBySource = "Created by a Workpulling JobSource"

func (r *reader) findOrCreateConsumer(ctx context.Context) error {
	js, err := jetstream.New(r.conn)
	if err != nil {
		return err
	}
	note := source.Consumer{Name: r.spec.Stream + "/" + r.spec.Consumer}
	r.consumer, err = js.Consumer(ctx, r.spec.Stream, r.spec.Consumer)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		switch {
		case note.Name == r.settings.UsedConsumer:
			return r.lost()
		case r.settings.Standby:
			return err
		case len(r.spec.Subjects) > 1 && olderThan(r.conn.ConnectedServerVersion(), 2, 10, 0):
			// The server would create a consumer without a filter, and the next Open would use it.
			return fmt.Errorf("%w: several subjects need NATS 2.10; upgrade it, or name one subject", source.ErrMisconfigured)
		}
		r.consumer, err = js.CreateConsumer(ctx, r.spec.Stream, newConsumer(r.spec))
		note.Created = true
	}
	if err != nil {
		return err
	}
	// A refused consumer must last until it is corrected, but does not count as used.
	info := r.consumer.CachedInfo()
	err = cmp.Or(r.keepAlive(info), checkConsumer(info.Config))
	if err == nil && r.settings.NoteConsumer != nil {
		note.Pending = int64(info.NumPending)
		r.settings.NoteConsumer(note)
	}
	return err
}

// lost returns ErrConsumerLost, with the consumer's last position if this process has seen it.
func (r *reader) lost() error {
	if sequence := r.resumeAt.Load(); sequence > 0 {
		return fmt.Errorf("%w; unless the stream is new too, resume from its sequence %d", source.ErrConsumerLost, sequence)
	}
	return source.ErrConsumerLost
}

func newConsumer(spec runtimeconfig.JetStreamSource) jetstream.ConsumerConfig {
	config := jetstream.ConsumerConfig{
		Durable: spec.Consumer, Description: createdBySource, FilterSubjects: spec.Subjects,
		AckPolicy: jetstream.AckExplicitPolicy, AckWait: ackWait,
		MaxAckPending: -1, // messages that are set aside stay pending, and could stop all others
	}
	if len(spec.Subjects) == 1 { // servers before 2.10 know only this field
		config.FilterSubject, config.FilterSubjects = spec.Subjects[0], nil
	}
	if spec.Start == "New" {
		config.DeliverPolicy = jetstream.DeliverNewPolicy
	}
	return config
}

// checkConsumer refuses a consumer that would lose messages, or refuse every pull.
func checkConsumer(config jetstream.ConsumerConfig) error {
	var wanted string
	switch {
	case config.AckPolicy != jetstream.AckExplicitPolicy:
		wanted = "the ack policy explicit"
	case config.MaxDeliver > 0:
		wanted = "max_deliver -1, because the flow does the retries"
	case config.HeadersOnly:
		wanted = "headers_only false"
	case config.PriorityPolicy != jetstream.PriorityPolicyNone:
		wanted = "the priority policy none"
	default:
		return nil
	}
	return fmt.Errorf("%w: the consumer %s needs %s; edit it, or name a new one", source.ErrMisconfigured, config.Durable, wanted)
}

// unapplied reports a setting that the consumer does not have. An absent setting accepts whatever a
// user's consumer has; for the source's own consumer it means the default.
func unapplied(spec runtimeconfig.JetStreamSource, defaultName bool, actual jetstream.ConsumerConfig) source.Trouble {
	const orReplace = ", or name a new consumer in spec.jetStream.consumer"
	wanted, own := newConsumer(spec), actual.Description == createdBySource
	switch {
	case (len(spec.Subjects) > 0 || own || defaultName) && filter(actual) != filter(wanted):
		return source.Trouble{
			Cause:  fmt.Sprintf("spec.jetStream.subjects asks for %q, but the existing consumer %s delivers %q", filter(wanted), spec.Consumer, filter(actual)),
			Remedy: "edit the consumer's filter or the subjects so that they match" + orReplace,
		}
	case (spec.Start != "" || own) && actual.DeliverPolicy != wanted.DeliverPolicy:
		undo := "remove spec.jetStream.start"
		if actual.DeliverPolicy == jetstream.DeliverNewPolicy {
			undo = "set spec.jetStream.start to New"
		}
		return source.Trouble{
			Cause:  fmt.Sprintf("spec.jetStream.start is %s, but the existing consumer %s began elsewhere and keeps its position", cmp.Or(spec.Start, "All"), spec.Consumer),
			Remedy: undo + orReplace,
		}
	}
	return source.Trouble{}
}

// filter returns a consumer's subjects in a form that can be compared.
func filter(config jetstream.ConsumerConfig) string {
	return cmp.Or(config.FilterSubject, strings.Join(slices.Sorted(slices.Values(config.FilterSubjects)), " "), ">")
}

// redeliveryWait is the longest time until an unacknowledged message is delivered again.
func redeliveryWait(config jetstream.ConsumerConfig) time.Duration {
	return slices.Max(append([]time.Duration{config.AckWait}, config.BackOff...))
}

// keepAlive restarts the consumer's inactive_threshold without taking a message.
func (r *reader) keepAlive(info *jetstream.ConsumerInfo) error {
	if info.Config.InactiveThreshold == 0 {
		return nil
	}
	// Any acknowledgement counts as activity, even "in progress" for the unused sequence 0.
	err := r.conn.Publish("$JS.ACK."+r.spec.Stream+"."+r.spec.Consumer+".1.0.0.0.0", []byte("+WPI"))
	// If an edit added the threshold, only pulls count until the consumer's leader changes. No message
	// fits this pull. It is left out where the server could misplace the message that it tried (a
	// redelivery, or the last of a subject), and where it could displace a real pull.
	if info.NumAckPending == 0 && info.Config.DeliverPolicy != jetstream.DeliverLastPerSubjectPolicy && info.NumWaiting+1 < info.Config.MaxWaiting {
		err = cmp.Or(err, r.sendPull(r.inbox+".unread", pullRequest{Batch: 1, MaxBytes: 1, Expires: time.Millisecond}))
	}
	return err
}
