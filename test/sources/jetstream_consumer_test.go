//go:build sources

package sources

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

func TestJetStreamConsumer(t *testing.T) {
	onBothServers(t, func(t *testing.T, j *jetStream) {
		runWith(t, j, map[string]func(*testing.T, *jetStream){
			"StaysAlive":                        consumerStaysAlive,
			"IsCreatedOnce":                     consumerIsCreatedOnce,
			"StartsAtNewMessages":               consumerStartsAtNewMessages,
			"NeverLacksItsFilter":               consumerNeverLacksItsFilter,
			"RedeliversLargeInOrder":            consumerRedeliversLargeMessagesInOrder,
			"ReportsALongStrictWait":            consumerReportsALongStrictWait,
			"ReportsMaxAckPending":              consumerReportsMaxAckPending,
			"ReportsAPause":                     consumerReportsAPause,
			"EndsTheWaitWhenAllAreAcknowledged": consumerEndsTheStrictWaitEarly,
		})
	})
}

// streamBed has a stream that keeps its history, and begins with five messages.
type streamBed struct {
	*bed
	server *jetStream
	spec   *runtimeconfig.JetStreamSource
}

func newStreamBed(t *testing.T, j *jetStream, strict bool) streamBed {
	name := rand.Text()
	must(t, j.createStream(name, jetstream.LimitsPolicy))
	b := newBed(t, j.queue(name), strict)
	b.publishUntilConfirmed(numbered(0, 5, 1)...)
	return streamBed{b, j, b.queue.Document.JetStream}
}

func (b streamBed) put(config jetstream.ConsumerConfig) {
	must(b.t, b.server.putConsumer(b.spec.Stream, config))
}

func (b streamBed) tryOpen(settings source.Settings) (source.Reader, error) {
	loop := b.newLoop("direct")
	settings.Files, settings.Log, settings.Strict, settings.MaxPayload = loop.Files, loop.Log, b.flow.StrictKeys, maxPayload
	reader, err := loop.Open(b.t.Context(), settings)
	if err == nil {
		b.t.Cleanup(reader.Close)
	}
	return reader, err
}

func (b streamBed) mustOpen(settings source.Settings) source.Reader {
	b.t.Helper()
	reader, err := b.tryOpen(settings)
	must(b.t, err)
	return reader
}

func (b streamBed) checkRefused(settings source.Settings, want error) {
	b.t.Helper()
	if _, err := b.tryOpen(settings); !errors.Is(err, want) {
		b.t.Fatalf("Open returned %v, want %v", err, want)
	}
}

func (b streamBed) awaitFailure(reader source.Reader, want error) {
	b.t.Helper()
	b.until(want.Error(), func() bool {
		_, err := reader.Depth(b.t.Context())
		return errors.Is(err, want)
	})
}

// checkBlocked starts the flow, expects a cause, and then all messages after the remedy.
func (b streamBed) checkBlocked(cause string, remedy func()) {
	b.t.Helper()
	b.startAll()
	b.awaitReason(runtimeconfig.SourceBlocked)
	if status := b.status(); !strings.Contains(status.GetCause(), cause) || status.GetDepth() != 5 {
		b.t.Errorf("the source is %v, want five messages and the cause %q", status, cause)
	}
	remedy()
	checkNumbered(b.t, b.awaitJobs(5), 5, 1)
	b.awaitReason(runtimeconfig.SourceReading)
}

func consumerStaysAlive(t *testing.T, j *jetStream) {
	const threshold = 8 * time.Second
	for name, c := range map[string]struct {
		standby, edited bool
		taken           int
	}{"Busy": {}, "Standby": {standby: true}, "StrictWait": {taken: 2}, "ThresholdAddedLater": {edited: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newStreamBed(t, j, true)
			if c.edited {
				b.put(jetstream.ConsumerConfig{})
			}
			b.put(jetstream.ConsumerConfig{InactiveThreshold: threshold, AckWait: 4 * time.Second})
			if c.taken > 0 {
				b.receive(b.mustOpen(source.Settings{}), c.taken, c.taken)
			}
			reader := b.mustOpen(source.Settings{Standby: c.standby})
			must(t, retry(func(ctx context.Context) error {
				_, err := j.js.CreateConsumer(ctx, b.spec.Stream, jetstream.ConsumerConfig{Durable: "unused", InactiveThreshold: 2 * threshold})
				return err
			}))
			b.until("the removal of an unused consumer with a longer threshold", func() bool {
				<-time.After(time.Second) // the loop's pace
				_, err := reader.Depth(t.Context())
				must(t, err)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second) // no answer comes during the removal
				defer cancel()
				_, err = j.js.Consumer(ctx, b.spec.Stream, "unused")
				return errors.Is(err, jetstream.ErrConsumerNotFound)
			})
			consumer, err := j.js.Consumer(t.Context(), b.spec.Stream, defaultConsumer)
			must(t, err)
			if got := int(consumer.CachedInfo().Delivered.Consumer); got != c.taken {
				t.Errorf("the consumer has made %d deliveries, want %d", got, c.taken)
			}
			checkInOrder(t, b.receive(b.mustOpen(source.Settings{}), 5, 5))
		})
	}
}

func consumerIsCreatedOnce(t *testing.T, j *jetStream) {
	b := newStreamBed(t, j, false)
	b.checkRefused(source.Settings{Standby: true}, source.ErrNotFound)
	var notes []source.Consumer
	settings := source.Settings{NoteConsumer: func(c source.Consumer) { notes = append(notes, c) }}
	first := b.mustOpen(settings)
	settings.UsedConsumer = b.spec.Stream + "/" + defaultConsumer

	must(t, first.Ack(t.Context(), b.receive(first, 3, 3)))
	b.untilDepth(first, "three acknowledgements", func(d source.Depth) bool { return d.Waiting == 2 })
	must(t, j.js.DeleteConsumer(t.Context(), b.spec.Stream, defaultConsumer))
	b.until("the position to resume from", func() bool {
		_, err := first.Depth(t.Context())
		return errors.Is(err, source.ErrConsumerLost) && strings.Contains(err.Error(), "sequence 4")
	})
	b.checkRefused(settings, source.ErrConsumerLost)

	resumed := jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 4, AckWait: 10 * time.Second}
	b.put(resumed)
	b.awaitFailure(first, source.ErrReopen)
	second := b.mustOpen(settings)

	resumed.HeadersOnly = true
	b.put(resumed)
	b.awaitFailure(second, source.ErrMisconfigured)

	b.spec.Consumer = "another"
	b.mustOpen(settings)
	want := []source.Consumer{
		{Name: settings.UsedConsumer, Created: true, Pending: 5},
		{Name: settings.UsedConsumer, Pending: 2},
		{Name: b.spec.Stream + "/another", Created: true, Pending: 5},
	}
	if diff := cmp.Diff(want, notes); diff != "" {
		t.Errorf("the noted consumers differ:\n%s", diff)
	}
}

func consumerStartsAtNewMessages(t *testing.T, j *jetStream) {
	b := newStreamBed(t, j, false)
	for i, start := range []string{"New", "All"} { // the edit is reported, and replays nothing
		b.spec.Start = start
		reader := b.mustOpen(source.Settings{})
		b.publish(outgoing{Body: []byte(start)})
		messages := b.receive(reader, 1, 1)
		must(t, reader.Ack(t.Context(), messages))
		depth, err := reader.Depth(t.Context())
		must(t, err)
		if string(messages[0].Body) != start || (depth.Unapplied.Cause != "") != (i > 0) {
			t.Errorf("with start %s, got the message %q and %+v", start, messages[0].Body, depth)
		}
	}
}

func consumerNeverLacksItsFilter(t *testing.T, j *jetStream) {
	b := newStreamBed(t, j, false)
	b.spec.Subjects = []string{b.spec.Stream + ".b", b.spec.Stream + ".a"}
	for range 2 {
		if strings.HasPrefix(j.js.Conn().ConnectedServerVersion(), "2.9.") {
			b.checkRefused(source.Settings{}, source.ErrMisconfigured)
			continue
		}
		depth, err := b.mustOpen(source.Settings{}).Depth(t.Context())
		must(t, err)
		if diff := cmp.Diff(source.Depth{Known: true}, depth); diff != "" {
			t.Errorf("the depth differs:\n%s", diff)
		}
	}
}

func consumerRedeliversLargeMessagesInOrder(t *testing.T, j *jetStream) {
	b := newStreamBed(t, j, true)
	for range 6 {
		b.publish(outgoing{Body: bytes.Repeat([]byte("x"), 600<<10)}) // two exceed a pull's bytes
	}
	b.receive(b.mustOpen(source.Settings{}), 9, 9)
	for i, m := range b.receive(b.mustOpen(source.Settings{}), 11, 11) {
		if m.ID != strconv.Itoa(i+1) {
			t.Fatalf("message %s arrived at position %d", m.ID, i+1)
		}
	}
}

func consumerReportsALongStrictWait(t *testing.T, j *jetStream) {
	b := newStreamBed(t, j, true)
	b.put(jetstream.ConsumerConfig{AckWait: time.Hour})
	b.receive(b.mustOpen(source.Settings{}), 1, 1)
	b.checkBlocked("after 1h", func() { b.put(jetstream.ConsumerConfig{AckWait: 10 * time.Second}) })
}

func consumerEndsTheStrictWaitEarly(t *testing.T, j *jetStream) {
	b := newStreamBed(t, j, true)
	b.put(jetstream.ConsumerConfig{AckWait: time.Hour})
	other := b.mustOpen(source.Settings{})
	messages := b.receive(other, 1, 1)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceBlocked)
	must(t, other.Ack(t.Context(), messages))
	checkNumbered(t, b.awaitJobs(4), 4, 1)
}

func consumerReportsMaxAckPending(t *testing.T, j *jetStream) {
	b := newStreamBed(t, j, false)
	b.put(jetstream.ConsumerConfig{AckWait: time.Hour, MaxAckPending: 1})
	other := b.mustOpen(source.Settings{})
	b.receive(other, 1, 1)
	b.checkBlocked("max_ack_pending of 1", other.Close)
}

func consumerReportsAPause(t *testing.T, j *jetStream) {
	if len(j.nodes) == 1 {
		t.Skip("pausing needs NATS 2.11")
	}
	b := newStreamBed(t, j, false)
	b.put(jetstream.ConsumerConfig{PauseUntil: new(time.Now().Add(time.Hour))})
	b.checkBlocked("paused", func() {
		_, err := j.js.ResumeConsumer(t.Context(), b.spec.Stream, defaultConsumer)
		must(t, err)
	})
}
