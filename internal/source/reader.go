package source

import (
	"context"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Open connects to a broker. It reads the credentials from settings.Files on each call, and checks
// that the queue exists. ctx bounds only the call.
type Open func(ctx context.Context, settings Settings) (Reader, error)

// Settings are what an adapter needs besides its part of the source's document. The loop opens a
// new Reader when Strict, MaxPayload, App or Level changes.
type Settings struct {
	Files Files
	Log   logr.Logger
	// Strict says that the flow runs the jobs of a key in store order. Receive must then return the
	// messages of a key in the broker's order, also those that an earlier Reader left unacknowledged.
	// An adapter whose queue has ordered groups fails with ErrNeedsStrict if Strict is false.
	Strict bool
	// MaxPayload is the largest body that can become a job.
	MaxPayload int
	// App says that the producer gives the source's jobs to the flow's app. Only then may a message have
	// an AppKey, and are unique jobs merged.
	App bool
	// Level is the protocol.Level that both the source and its producer have, or 0 with a producer of 0.8.
	Level int
	// Standby says that only Depth and Close will be called, because the producer cannot be reached.
	// Another pod may be reading, so the Reader must create nothing and must not disturb that pod.
	Standby bool

	// UsedConsumer is the Consumer.Name that the source last noted, also before a restart. An adapter
	// fails with ErrConsumerLost instead of creating that consumer again.
	UsedConsumer string
	// NoteConsumer, if set, is called by an Open that has found or created a consumer.
	NoteConsumer func(Consumer)
}

// Consumer is an object at the broker that holds the source's position.
type Consumer struct {
	// Name is <stream>/<consumer>.
	Name string
	// Created says that Open has made the consumer, and Pending how many messages it then had.
	Created bool
	Pending int64
}

// Timing of the calls of a Reader.
const (
	// KeepEvery is how often Keep is called for the messages that the loop holds.
	KeepEvery = 2 * time.Second
	// RetryAsideAfter is how long a message stays set aside before it is tried again.
	RetryAsideAfter = 5 * time.Minute
	// MaxReceiveWait is the longest that Receive may wait for a first message.
	MaxReceiveWait = 30 * time.Second
	// MaxBatch is the largest Limit.Messages.
	MaxBatch = 128
)

// Reader is one connection to a broker. Each method has at most one call at a time, but different
// methods run concurrently, except for Close. Every method returns promptly when ctx ends, but
// Receive may take a few seconds to finish a request that the broker would carry out anyway.
//
// After any error the loop closes the Reader and opens another, so an adapter neither reconnects nor
// retries. Errors should wrap one of this package's, and must not contain credentials.
type Reader interface {
	// Receive returns up to limit.Messages messages, as soon as it has one. It returns none after a
	// wait of its own choice. It should not return a message again while this Reader holds it.
	Receive(ctx context.Context, limit Limit) ([]Message, error)
	// Ack removes messages from the broker, and returns nil only if the broker has confirmed all of
	// them. The messages of different keys may be acknowledged in any order.
	Ack(ctx context.Context, messages []Message) error
	// Keep prevents the redelivery of messages that the flow has not stored yet. One of them may be
	// acknowledged or set aside during the call, which is no error.
	Keep(ctx context.Context, messages []Message) error
	// SetAside gives up a message that cannot become a job. The message must stay at the broker,
	// must not be received again for RetryAsideAfter, or ever if it has Conflict, and must hold up only
	// its own ordered group.
	// If the message has HoldsKey, no Receive runs during the call, and SetAside also releases the other
	// held messages with its JobKey, which the loop forgets.
	SetAside(ctx context.Context, message Message, reason string) error
	// Depth counts the messages at the broker. It is called about once a second, also while nothing
	// is received, so it also renews whatever the broker deletes after a time without a reader.
	Depth(ctx context.Context) (Depth, error)
	// Close releases the messages that are neither acknowledged nor set aside, so that the broker
	// delivers them again. It returns within a few seconds.
	Close()
}

// Limit bounds one Receive.
type Limit struct {
	// Messages is between 1 and MaxBatch.
	Messages int
	// Bytes bounds the bodies together as closely as the broker allows. A first message is returned
	// whatever its size.
	Bytes int
}

// Action is what a message asks of the flow.
type Action string

const (
	// Submit stores the message's job, unless the flow has it.
	Submit Action = ""
	// Replace stores it in the place of a job with its id that waits, was cancelled or has failed.
	Replace Action = "replace"
	// Cancel cancels the app's job with that id. The body is the reason.
	Cancel Action = "cancel"
)

// Message is one delivery of a broker.
type Message struct {
	// ID is the same in every delivery of the message, or empty if the broker has no such id.
	ID string
	// AppKey, if set, is the id that the flow's app gave the job. The job then equals the app's direct
	// submission: its id derives from AppKey alone, and Attributes are its headers as they are.
	AppKey string
	// Action needs an AppKey, unless it is Submit.
	Action Action
	// Conflict is set by the loop if the job that has AppKey rules the message out.
	Conflict bool
	// Generation tells queues apart whose ids could be equal: another queue, or a recreated one.
	Generation string
	// HoldsKey says that the broker withholds the later messages of the key while this one is set aside.
	HoldsKey bool
	// FirstDelivery is set by a broker whose publishers can repeat an id, unless the message may have
	// been delivered before. If the flow already has its job, it counts as a skipped repeat.
	FirstDelivery bool
	// AlwaysRun makes a new job of this delivery, even if an earlier one had its id and content.
	AlwaysRun bool
	// Key is the broker's ordered group. It replaces a key among the attributes.
	Key         string
	ContentType string
	// Attributes are those of the publisher, including trace context and scheduling options. Values
	// may be binary. Leave out what changes between deliveries: attributes are part of the job's id.
	Attributes map[string]string
	Body       []byte
	// OmittedBytes is the size of a body above Settings.MaxPayload that the adapter did not keep.
	OmittedBytes int64
	// Invalid, if set, is the adapter's reason to have the message set aside.
	Invalid error
	// Handle is the adapter's own reference to this delivery, such as a receipt handle.
	Handle string
}

// AppID returns the id of the job that a message with an AppKey means.
func (m Message) AppID() string {
	if m.Action == Cancel { // it takes the id of a handle, which may be a hash already
		return jobid.HashIfLong(m.AppKey)
	}
	return jobid.OfApp(m.AppKey)
}

// JobKey returns the key of the message's job, however the message gives it, or "".
func (m Message) JobKey() string { return protocol.KeyOf(headersOf(m)) }

// Depth is what a broker holds for a source.
type Depth struct {
	// Known is false if the broker does not tell, for example for lack of a permission.
	Known bool
	// Waiting counts the messages that Receive has not returned yet and could return now.
	Waiting int64
	// Repeated says that Waiting is the result of an earlier call.
	Repeated bool
	// SetAside counts the messages that are set aside, as far as the adapter can tell. Unless
	// CountsAside says that this is all of them, the loop also counts those that it has seen lately.
	SetAside    int64
	CountsAside bool
	// AsideID and AsideReason describe one of those, if the broker keeps the reason.
	AsideID, AsideReason string
	// Blocked says why the broker withholds messages that it has. The Reader stays open.
	Blocked Trouble
	// Unapplied names a setting of the JobSource that is not in effect. The reading goes on.
	Unapplied Trouble
}

// Trouble is a problem that does not end a Reader. The zero value means none.
type Trouble struct{ Cause, Remedy string }
