package jetstream

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

const (
	pullWait = time.Second
	// maxRecoveredBytes bounds the redeliveries that are sorted together. It is more than one reader
	// can leave behind, apart from one large message.
	maxRecoveredBytes = 8 << 20
)

type reader struct {
	conn                      *nats.Conn
	settings                  source.Settings
	consumer                  jetstream.Consumer
	pullSubject, inbox        string
	deliveries, confirmations *nats.Subscription

	// spec is what the JobSource asks for, and defaultName says that it names no consumer.
	spec        runtimeconfig.JetStreamSource
	defaultName bool
	// resumeAt is the stream sequence after the acknowledged ones, or 0. It outlasts the reader.
	resumeAt *atomic.Uint64
	// config and created are the consumer's at the start.
	config  jetstream.ConsumerConfig
	created time.Time
	// orderedFrom is the end of a strict reader's wait for redeliveries, if it has one.
	orderedFrom time.Time

	// These belong to Receive. delivered is the consumer's sequence of the last delivery.
	pulls, delivered uint64
	redeliveriesDue  <-chan time.Time
	recovered        []delivery

	mu sync.Mutex
	// held has a message without content for each one that the loop holds, and aside the time at which
	// each was set aside. The keys are Message.Handle.
	held  map[string]*nats.Msg
	aside map[string]time.Time
	// inherited counts the messages that were unacknowledged at the start and have not come back. Their
	// stream sequences are at most inheritedUpTo. Those that miss a pull after inheritedDue are
	// overdue, which means that an earlier reader has set them aside.
	inherited     int
	inheritedUpTo uint64
	inheritedDue  time.Time
	overdue       bool
	// emptyFor is the time spent in pulls that got nothing although messages were waiting, since the
	// consumer's delivery with the sequence lastDelivery.
	emptyFor     time.Duration
	lastDelivery uint64
}

type delivery struct {
	*nats.Msg
	meta *nats.MsgMetadata
}

// pullRequest is the documented request of a pull consumer. The client's Fetch bounds either the
// number of messages or their bytes, and the loop needs both.
type pullRequest struct {
	Batch    int           `json:"batch"`
	MaxBytes int           `json:"max_bytes,omitempty"`
	NoWait   bool          `json:"no_wait,omitempty"`
	Expires  time.Duration `json:"expires,omitempty"`
}

// Receive implements source.Reader.
func (r *reader) Receive(ctx context.Context, limit source.Limit) ([]source.Message, error) {
	if r.redeliveriesDue != nil {
		select {
		case <-r.redeliveriesDue:
		case <-time.After(pullWait):
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		r.redeliveriesDue = nil
		if err := r.collectRedeliveries(ctx, limit.Bytes); err != nil {
			return nil, classify(r.conn, err)
		}
	}
	if n := min(len(r.recovered), limit.Messages); n > 0 {
		messages := r.hold(r.recovered[:n])
		r.recovered = slices.Delete(r.recovered, 0, n)
		return messages, nil
	}
	began := time.Now() //nolint:forbidigo // for a report
	deliveries, err := r.fetch(ctx, limit)
	if err == nil && len(deliveries) == 0 {
		r.mu.Lock()
		r.overdue = began.After(r.inheritedDue)
		r.emptyFor += time.Since(began) //nolint:forbidigo // for a report
		r.mu.Unlock()
	}
	return r.hold(deliveries), classify(r.conn, err)
}

// collectRedeliveries fetches up to the first new message, and sorts what it got. The server
// redelivers in the order of the timeouts, which is not that of the stream.
func (r *reader) collectRedeliveries(ctx context.Context, batchBytes int) error {
	limit := source.Limit{Messages: source.MaxBatch, Bytes: batchBytes}
	if olderThan(r.conn.ConnectedServerVersion(), 2, 10, 29) { // it may postpone a redelivery that exceeds max_bytes
		limit = source.Limit{Messages: 1}
	}
	for bytes := 0; bytes < maxRecoveredBytes; {
		batch, err := r.fetch(ctx, limit)
		if err != nil {
			return err
		}
		r.recovered = append(r.recovered, batch...)
		if len(batch) == 0 || batch[len(batch)-1].meta.NumDelivered == 1 {
			break
		}
		for _, d := range batch {
			bytes += d.Size()
		}
	}
	slices.SortStableFunc(r.recovered, func(a, b delivery) int { return cmp.Compare(a.meta.Sequence.Stream, b.meta.Sequence.Stream) })
	return nil
}

// fetch returns the messages that are ready, or else waits for one of any size.
func (r *reader) fetch(ctx context.Context, limit source.Limit) ([]delivery, error) {
	// Even no_wait needs an expiry: older servers keep the request if they count messages that they
	// cannot deliver, as at the consumer's max_ack_pending.
	expires := within(pullWait, r.config.MaxRequestExpires)
	deliveries, err := r.pull(ctx, pullRequest{
		Batch: within(limit.Messages, r.config.MaxRequestBatch), MaxBytes: within(limit.Bytes, r.config.MaxRequestMaxBytes),
		NoWait: true, Expires: expires,
	})
	if err != nil || len(deliveries) > 0 {
		return deliveries, err
	}
	return r.pull(ctx, pullRequest{Batch: 1, Expires: expires})
}

// within applies a limit of the consumer, where 0 is none.
func within[T int | time.Duration](value, limit T) T {
	if limit > 0 {
		return min(value, limit)
	}
	return value
}

func (r *reader) sendPull(reply string, request pullRequest) error {
	body, _ := json.Marshal(request) // it has only numbers
	return r.conn.PublishRequest(r.pullSubject, reply, body)
}

func (r *reader) pull(ctx context.Context, request pullRequest) (deliveries []delivery, err error) {
	r.pulls++
	reply := r.inbox + ".pull." + strconv.FormatUint(r.pulls, 10)
	if err := r.sendPull(reply, request); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, request.Expires+requestTimeout)
	defer cancel()
	for expected := request.Batch; len(deliveries) < expected; {
		m, err := r.deliveries.NextMsgWithContext(ctx)
		switch {
		case err != nil && len(deliveries) > 0: // no status follows if max_bytes was met exactly
			return deliveries, nil // the next pull meets a lasting error
		case err != nil:
			return nil, err
		case m.Reply == "" && m.Subject != reply: // the status of an earlier pull
			continue
		case m.Reply == "":
			if err := statusError(m.Header.Get("Status"), m.Header.Get("Description")); err != nil {
				return deliveries, err
			}
			// A cluster sends a delivery only once it is replicated, so the status can overtake it.
			expected = 0
			if unsent, err := strconv.Atoi(m.Header.Get("Nats-Pending-Messages")); err == nil {
				expected = request.Batch - unsent
			}
			continue
		}
		meta, err := m.Metadata()
		if err != nil {
			return nil, err
		}
		// A sequence that goes back is of a new consumer, whose messages old acknowledgements could hit.
		if next := meta.Sequence.Consumer; next <= r.delivered || r.settings.Strict && next != r.delivered+1 {
			return nil, fmt.Errorf("delivery %d followed delivery %d: the consumer's leader has changed, or another client uses it", next, r.delivered)
		}
		r.delivered = meta.Sequence.Consumer
		deliveries = append(deliveries, delivery{m, meta})
	}
	return deliveries, nil
}

// statusError returns nil for a status that only ends a pull.
func statusError(code, description string) error {
	switch {
	case code == "404", code == "408", description == "Batch Completed", strings.HasPrefix(description, "Message Size Exceeds MaxBytes"):
		return nil
	case description == "Consumer Deleted": // the next Open finds out whether the stream is gone too
		return source.ErrReopen
	case description == "Exceeded MaxWaiting":
		return fmt.Errorf("%w: other clients use up the consumer's max_waiting; stop some of them", source.ErrMisconfigured)
	}
	return fmt.Errorf("the server ended a pull: %s %s", code, description)
}

// hold converts deliveries, and leaves out those that the loop holds already.
func (r *reader) hold(deliveries []delivery) (messages []source.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range deliveries {
		// A recreated stream repeats sequences, but not their times.
		m := source.Message{
			ID:         strconv.FormatUint(d.meta.Sequence.Stream, 10),
			Generation: r.spec.Stream + "@" + strconv.FormatInt(d.meta.Timestamp.UnixNano(), 10),
			Attributes: map[string]string{"nats-subject": d.Subject},
			Body:       d.Data,
		}
		m.Handle = m.Generation + "/" + m.ID
		for name, values := range d.Header {
			m.Attributes[name] = strings.Join(values, ", ")
		}
		if len(m.Body) > r.settings.MaxPayload {
			m.Body, m.OmittedBytes = nil, int64(len(d.Data))
		}
		if r.held[m.Handle] == nil {
			messages = append(messages, m)
			if _, again := r.aside[m.Handle]; !again && d.meta.Sequence.Stream <= r.inheritedUpTo {
				r.inherited = max(0, r.inherited-1)
			}
		}
		r.held[m.Handle] = &nats.Msg{Reply: d.Reply, Sub: d.Sub}
		delete(r.aside, m.Handle)
	}
	return messages
}

// Ack implements source.Reader.
func (r *reader) Ack(ctx context.Context, messages []source.Message) error {
	return r.settle(ctx, messages, "+ACK")
}

// SetAside implements source.Reader. Terminating the message would delete it from a work queue.
func (r *reader) SetAside(ctx context.Context, m source.Message, _ string) error {
	err := r.settle(ctx, []source.Message{m}, fmt.Sprintf(`-NAK {"delay": %d}`, source.RetryAsideAfter))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.aside[m.Handle] = time.Now() //nolint:forbidigo // for a report
	return err
}

// settle sends an answer for each message, and waits until the server has confirmed them all. The
// client's own AckSync would wait for each in turn.
func (r *reader) settle(ctx context.Context, messages []source.Message, answer string) (err error) {
	r.mu.Lock()
	for _, m := range messages {
		err = cmp.Or(err, r.conn.PublishRequest(r.held[m.Handle].Reply, r.confirmations.Subject, []byte(answer)))
		delete(r.held, m.Handle)
	}
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for i := 0; i < len(messages) && err == nil; i++ {
		_, err = r.confirmations.NextMsgWithContext(ctx)
	}
	return classify(r.conn, err)
}

// Keep implements source.Reader.
func (r *reader) Keep(_ context.Context, messages []source.Message) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		if held := r.held[m.Handle]; held != nil {
			err = cmp.Or(err, held.InProgress())
		}
	}
	return classify(r.conn, err)
}

// Close implements source.Reader. Without strict keys it asks for redelivery at once. With them, the
// next reader waits in any case.
func (r *reader) Close() {
	var err error
	for _, held := range r.held {
		if !r.settings.Strict {
			err = errors.Join(err, held.Nak())
		}
	}
	if err != nil {
		r.settings.Log.V(1).Info("Messages are redelivered only after their timeout", "cause", err.Error())
	}
	r.conn.Close() // it flushes
}
