package endpoint

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/traffic"
	"github.com/workpulling/workpulling/runtime/transport"
)

// logEvery paces the log lines about a producer that cannot be reached.
const logEvery = time.Minute

// link is a worker's connection to the producer of one flow.
type link struct {
	worker *Worker
	source Source

	// Owned by the worker's loop. out and close are nil while no stream is open.
	conn       delivery.ConnID
	out        *transport.Outbox[protocol.FromWorker]
	close      func()
	pauseLimit time.Duration

	refusalLog logLimiter // of lines about refused deliveries

	malformedLog logLimiter // of lines about malformed frames; owned by the receiving goroutine
}

// logLimiter lets a line into the log once in logEvery.
type logLimiter struct{ last time.Time }

func (p *logLimiter) due(now time.Time) bool {
	due := now.Sub(p.last) >= logEvery
	if due {
		p.last = now
	}
	return due
}

// connect keeps one stream open until ctx ends. It retries with jittered back-off up to
// ReconnectMax, which resets after a stream that got a binding. It honours a refusal's longer
// RetryAfter.
func (l *link) connect(ctx context.Context) {
	w := l.worker
	delays := backoff.Exponential{Initial: w.options.ReconnectMin, Max: w.options.ReconnectMax}
	var failures logLimiter
	for ctx.Err() == nil {
		result, err := l.serveStream(ctx, delivery.ConnID(w.conns.Add(1)))
		if ctx.Err() != nil {
			return
		}
		if result.bound {
			delays.Reset()
			failures = logLimiter{}
		}
		if failures.due(w.options.Clock.Now()) {
			w.log.Info("no stream to the producer, trying again", "flow", l.source.Flow, "cause", err.Error())
		}
		sleep(ctx, w.options.Clock, jitter(max(delays.Next(), result.retryAfter), w.options.Random))
	}
}

// streamResult records whether a stream got a binding, and the delay that the producer asked for.
type streamResult struct {
	bound      bool
	retryAfter time.Duration
}

// serveStream opens one stream and serves it until it ends, which is always an error.
func (l *link) serveStream(ctx context.Context, id delivery.ConnID) (streamResult, error) {
	w := l.worker
	var meter atomic.Pointer[traffic.Meter]
	stream, err := l.source.Dial(traffic.OnDial(ctx, meter.Store))
	if err != nil {
		return streamResult{}, err
	}
	out := transport.NewOutbox[protocol.FromWorker]()
	var sent = make(chan error, 1)
	sending, stop := context.WithCancel(ctx)
	go func() {
		err := out.Run(sending, stream.Send)
		stream.Close()
		sent <- err
	}()
	w.loop.post(func() {
		l.conn, l.out, l.close = id, out, stream.Close
		w.step(delivery.Connected{Conn: id, Flow: l.source.Flow})
	})
	go l.watchTraffic(sending, id, meter.Load())
	ended, err := l.receive(id, stream)
	stop()
	stream.Close()
	if sendErr := <-sent; errors.Is(err, context.Canceled) && sendErr != nil {
		err = sendErr
	}
	w.loop.post(func() {
		if l.conn == id {
			l.out, l.close = nil, nil
		}
		w.step(delivery.Disconnected{Conn: id})
	})
	return ended, err
}

// watchTraffic tells the loop of messages that are on their way, until ctx ends.
func (l *link) watchTraffic(ctx context.Context, id delivery.ConnID, meter *traffic.Meter) {
	w := l.worker
	meter.Watch(ctx, w.options.Clock, func(s traffic.Sample) {
		if s.Received || s.Unsent {
			w.loop.post(func() { w.step(delivery.StreamBusy{Conn: id, Moving: s.Received || s.Sent, Unsent: s.Unsent}) })
		}
	})
}

// receive hands the stream's messages to the loop until it ends. Malformed ones are dropped and counted.
func (l *link) receive(id delivery.ConnID, stream Stream) (ended streamResult, err error) {
	for {
		message, err := stream.Recv()
		switch {
		case errors.Is(err, protocol.ErrInvalid):
			l.malformed(id, err)
			continue
		case errors.Is(err, io.EOF):
			return ended, errors.New("the producer ended the stream")
		case err != nil:
			return ended, err
		}
		switch m := message.(type) {
		case protocol.RegistrationAck:
			ended = streamResult{bound: true}
		case protocol.RegistrationRefused:
			ended.retryAfter = m.RetryAfter
		case protocol.BindingEnded:
			ended.retryAfter = m.RetryAfter
		}
		if !l.worker.loop.do(func() { l.received(id, message) }) {
			return ended, ErrUnavailable
		}
	}
}

// malformed counts an undecodable frame. Logging is rate-limited, so that the sender cannot flood
// the log.
func (l *link) malformed(id delivery.ConnID, err error) {
	w := l.worker
	if l.malformedLog.due(w.options.Clock.Now()) {
		w.log.Info("dropped a malformed message of the producer", "flow", l.source.Flow, "cause", err.Error())
	}
	w.loop.post(func() { w.step(delivery.Malformed{Conn: id}) })
}

// refused logs an inadmissible delivery, rate-limited like malformed.
func (l *link) refused(a delivery.DeliveryRefused) {
	w := l.worker
	if l.refusalLog.due(w.options.Clock.Now()) {
		w.log.Info("refused a delivery that is not admissible", "flow", a.Flow, "workerSeq", a.WorkerSeq, "cause", a.Cause.Error())
	}
}

func (l *link) received(id delivery.ConnID, message protocol.ToWorker) {
	if ack, ok := message.(protocol.RegistrationAck); ok && ack.Heartbeat > 0 {
		l.pauseLimit = pauseThreshold(ack.Heartbeat, ack.Deadline)
		l.worker.pauseLimit = l.worker.minPauseLimit()
	}
	l.worker.step(delivery.FromController{Conn: id, Message: message})
}
