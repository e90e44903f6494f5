package endpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// ProducerStream is a producer endpoint's stream to a Producer elsewhere, such as *transport.ProducerStream. Recv and Send are used by one
// goroutine each; Close unblocks both.
type ProducerStream interface {
	// Send writes messages in order and does not retain them.
	Send(...protocol.FromProducer) error
	// Recv returns the messages of one frame, in order.
	Recv() ([]protocol.ToProducer, error)
	// CloseSend closes the sending side. Recv fails once the peer has read all earlier messages.
	CloseSend() error
	Close()
}

// ClientOptions configure a Client. Dial is required; the other zero values mean the defaults stated.
type ClientOptions struct {
	// Dial opens one stream, which ends with ctx. It must fail within seconds if the producer is
	// unreachable.
	Dial func(ctx context.Context) (ProducerStream, error)
	Log  logr.Logger
	// CreditWait is how long a submission waits for a stream and for credit before it is refused (30 s).
	CreditWait time.Duration
	// AnswerWait is how much longer a submission waits for its answer, across reconnects, before it
	// fails with ErrUnavailable (1 min). Neither wait counts the time that a slow network takes to carry jobs,
	// unless the stream breaks before they have arrived.
	AnswerWait time.Duration
	// StopGrace bounds how long Run keeps sending pending submissions after its context ends (5 s).
	StopGrace time.Duration
	// OnConfirmed, if set, is called when any job of the flow is confirmed, whoever submitted it. It
	// is best effort and needs the flow's deliveryConfirmation. It runs on the client's event loop
	// and must not block.
	OnConfirmed func(protocol.DeliveryConfirmed)
	// ReconnectMin and ReconnectMax bound the jittered wait between attempts to connect (100 ms, 1 s).
	ReconnectMin, ReconnectMax time.Duration
	Random                     delivery.Random
	Clock                      clock.Clock
}

// Client submits jobs to a remote Producer. When a stream breaks, it resends the unanswered
// submissions on the next one under the same MessageID, so each job is stored once.
type Client struct {
	options ClientOptions
	loop    *loop

	// Owned by the loop.
	submitter *submitter
	out       *transport.Outbox[protocol.FromProducer] // nil while no stream is open
	stopping  bool
	stopBy    time.Time
	uploading uploadTime
	broken    bool // since the last answer, a stream has ended with unanswered jobs
}

// NewClient returns a client that connects with Run.
func NewClient(options ClientOptions) *Client {
	setDefault(&options.CreditWait, 30*time.Second)
	setDefault(&options.AnswerWait, time.Minute)
	setDefault(&options.StopGrace, 5*time.Second)
	setDefault(&options.ReconnectMin, 100*time.Millisecond)
	setDefault(&options.ReconnectMax, time.Second)
	if options.Random == nil {
		options.Random = CryptoRandom{}
	}
	if options.Clock == nil {
		options.Clock = clock.RealClock{}
	}
	c := &Client{options: options, loop: newLoop(options.Clock)}
	c.submitter = newSubmitter(streamHost{c})
	return c
}

// DialProducerPeer returns a ClientOptions.Dial. It calls peer for every attempt, to pick up a
// changed address.
func DialProducerPeer(peer func() transport.Peer) func(context.Context) (ProducerStream, error) {
	return func(ctx context.Context) (ProducerStream, error) {
		stream, err := peer().DialProducer(ctx)
		if err != nil {
			return nil, err
		}
		return stream, nil
	}
}

// Post is Producer.Post over the stream.
func (c *Client) Post(entry Submission) {
	if s := entry.valid(checkRemote); s != nil {
		c.submitter.enqueue([]*submission{s}, c.loop.post)
	}
}

// Push is Producer.Push over the stream.
func (c *Client) Push(entry Submission) {
	if s := entry.valid(checkRemote); s != nil {
		c.submitter.enqueue([]*submission{s}, c.loop.do)
	}
}

// PushAll is Producer.PushAll over the stream.
func (c *Client) PushAll(entries []Submission) {
	c.submitter.enqueue(allValid(entries, checkRemote), c.loop.do)
}

// checkRemote validates a submission. Its options are left to the producer, whose clock counts.
func checkRemote(s *submission) error {
	if protocol.HasOptions(s.entry.Job.Headers) {
		s.needs = protocol.CanSchedule
	}
	return s.entry.Job.Validate(0)
}

// Run connects and submits until ctx ends. It then refuses new submissions, sends the pending ones
// for up to StopGrace, and fails the rest with ErrUnavailable. It returns nil.
func (c *Client) Run(ctx context.Context) error {
	lifetime, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	connected := make(chan struct{})
	go func() {
		defer close(connected)
		c.connect(lifetime)
	}()
	c.loop.begin(c)
	c.loop.run(ctx, c.stopped)
	select { // the last acknowledgements are on their way
	case <-connected:
	case <-c.options.Clock.After(flushTimeout):
	}
	stop()
	<-connected
	refuse(c.submitter.inbox.close(), ErrUnavailable)
	c.submitter.refuseAll(ErrUnavailable)
	return nil
}

func (c *Client) stopped() bool {
	now := c.options.Clock.Now()
	if !c.stopping {
		c.submitter.takeInbox() // those that were posted just before the stop
		c.stopping = true
		c.stopBy = now.Add(c.options.StopGrace)
	}
	if !c.submitter.idle() && now.Before(c.stopBy) {
		return false
	}
	if c.out != nil {
		c.out.Close()
	}
	return true
}

func (c *Client) deadline() (delivery.Now, bool) {
	at, waits := c.submitter.nextDeadline()
	return at + c.uploading.total(), waits
}

func (c *Client) tick()                { c.submitter.expire() }
func (c *Client) flush()               {}
func (c *Client) paused(time.Duration) {}

// pauseThreshold only sets how often the loop wakes up, because a Client ignores pauses.
func (c *Client) pauseThreshold() time.Duration { return clientPollInterval }

// flushTimeout is how long a producer may take to read what a client has sent last.
const flushTimeout = 2 * time.Second

// clientPollInterval bounds how late the end of StopGrace is noticed.
const clientPollInterval = 200 * time.Millisecond

// connect keeps one stream open until ctx ends.
func (c *Client) connect(ctx context.Context) {
	delays := backoff.Exponential{Initial: c.options.ReconnectMin, Max: c.options.ReconnectMax}
	var failures logLimiter
	for {
		granted, err := c.serveStream(ctx)
		select {
		case <-c.loop.done:
			return
		default:
		}
		if granted {
			delays.Reset()
			failures = logLimiter{}
		}
		if failures.due(c.options.Clock.Now()) {
			c.options.Log.Info("no stream to the producer, trying again", "cause", err.Error())
		}
		select {
		case <-c.loop.done:
			return
		case <-c.options.Clock.After(jitter(delays.Next(), c.options.Random)):
		}
	}
}

// serveStream opens one stream and serves it until it ends. err is never nil. granted reports
// whether the producer granted credit on it.
func (c *Client) serveStream(ctx context.Context) (granted bool, err error) {
	stream, err := c.options.Dial(askForUploadNotices(ctx))
	if err != nil {
		return false, err
	}
	out := transport.NewOutbox[protocol.FromProducer]()
	sent := make(chan error, 1)
	go func() {
		err := out.Run(ctx, stream.Send)
		if err == nil {
			err = stream.CloseSend()
		}
		if err != nil {
			stream.Close()
		}
		sent <- err
	}()
	if !c.loop.post(func() { c.out = out }) {
		out.Close()
	}
	granted, err = c.receive(stream)
	out.Abort(context.Canceled)
	stream.Close()
	if sendErr := <-sent; errors.Is(err, context.Canceled) && sendErr != nil {
		err = sendErr
	}
	c.loop.post(func() {
		c.out = nil
		c.uploading.streamEnded()
		if _, unanswered := c.submitter.oldestSent(); unanswered {
			c.broken = true
		}
		c.submitter.dropExpired()
		c.submitter.startSession("") // its credit ended with the stream
	})
	return granted, err
}

// receive hands the stream's messages to the loop until it ends.
func (c *Client) receive(stream ProducerStream) (granted bool, err error) {
	for {
		messages, err := stream.Recv()
		switch {
		case errors.Is(err, protocol.ErrInvalid):
			continue // skip a malformed frame; the producer repeats its answers
		case errors.Is(err, io.EOF):
			return granted, errors.New("the producer ended the stream")
		case err != nil:
			return granted, err
		}
		for _, message := range messages {
			_, grant := message.(protocol.RequestNext)
			granted = granted || grant
		}
		c.loop.do(func() {
			if len(messages) == 0 {
				c.uploadNotice()
			}
			for _, message := range messages {
				c.received(message)
			}
		})
	}
}

func (c *Client) uploadNotice() {
	if sentAt, unanswered := c.submitter.oldestSent(); unanswered {
		c.uploading.notice(c.loop.last, sentAt)
	}
}

func (c *Client) answered(token uint64) {
	if s := c.submitter.open[token]; s != nil && s.storedIn != c.submitter.session { // the producer repeats answers
		c.uploading.answer(c.loop.last, s.sentAt)
		c.broken = false
	}
}

func (c *Client) received(message protocol.ToProducer) {
	switch m := message.(type) {
	case protocol.DeliveryConfirmed:
		if c.options.OnConfirmed != nil {
			c.options.OnConfirmed(m)
		}
		return
	case protocol.Stored:
		if c.submitter.open[m.Token] == nil && c.uploading.active(c.loop.last) {
			return // a repeat, whose acknowledgement waits behind the upload; further ones would fill the network
		}
		c.answered(m.Token)
	case protocol.Refused:
		c.answered(m.Token)
	}
	c.submitter.receive(message)
}

// streamHost is a Client as the host of its submitter.
type streamHost struct{ *Client }

func (h streamHost) produce(message protocol.Produced, _ queue.Digest) {
	s := h.submitter.open[message.Token]
	s.sentAt, s.lastTry = h.loop.last, s.answered
	h.send(message)
}

func (h streamHost) acknowledge(message protocol.StoredAck) { h.send(message) }

func (h streamHost) send(message protocol.FromProducer) {
	if h.out != nil {
		h.out.Offer(message)
	}
}

func (h streamHost) refusal() error {
	if h.stopping {
		return ErrUnavailable
	}
	return nil
}

func (h streamHost) creditError() error {
	if h.out == nil {
		return ErrUnavailable
	}
	return &NoCreditError{RetryAfter: time.Second}
}

func (h streamHost) answerError() error {
	if h.broken {
		return fmt.Errorf("%w: the connection broke before the producer had answered; if this repeats, check the network and the size of the jobs", ErrUnavailable)
	}
	return fmt.Errorf("%w: the producer has not answered in time", ErrUnavailable)
}

// expedite does nothing, because a Client sends no replacements.
func (streamHost) expedite(*submission) {}

// creditWait adds the pending upload time, which a new submission must not lose with the stream.
func (h streamHost) creditWait() delivery.Now { return h.options.CreditWait + h.uploading.pending }
func (h streamHost) answerWait() delivery.Now { return h.options.AnswerWait }
func (h streamHost) now() delivery.Now        { return h.loop.last - h.uploading.total() }
func (h streamHost) post(f func()) bool       { return h.loop.post(f) }
