package endpoint

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/tracing"
)

// tracedHandler runs each attempt of next in a span.
type tracedHandler struct {
	tracer *tracing.Tracer
	next   Handler
}

// Handle implements Handler. The span of an abandoned attempt ends at once, because a handler that
// hangs would otherwise never be seen.
func (h tracedHandler) Handle(ctx context.Context, d protocol.Delivery) (result Result) {
	abandoned := func() bool { return errors.Is(context.Cause(AfterCancel(ctx)), ErrAbandoned) }
	traced, d, span := h.tracer.Process(ctx, d)
	stop := context.AfterFunc(ctx, func() {
		<-AfterCancel(ctx).Done()
		if abandoned() {
			span.End(protocol.Abandoned)
		}
	})
	defer func() { // also after a panic
		stop()
		if abandoned() {
			span.End(protocol.Abandoned)
		} else {
			span.End(outcomeOf(result))
		}
	}()
	return h.next.Handle(traced, d)
}

// maxStreamSpans bounds the open spans of one producer stream. Only a client that repeats tokens
// which it has acknowledged gets no answers, and so comes near it.
const maxStreamSpans = DefaultCredits

// streamSpans are the spans of one producer stream's unanswered submissions. A nil one does nothing.
type streamSpans struct {
	tracer *tracing.Tracer
	parent context.Context //nolint:containedctx // holds the trace context of the stream's metadata

	mu   sync.Mutex
	open map[streamToken]tracing.Submission // nil after the end of the stream
}

type streamToken struct {
	session string
	token   uint64
}

func newStreamSpans(stream context.Context, tracer *tracing.Tracer) *streamSpans {
	if tracer == nil {
		return nil
	}
	value := func(key string) string {
		if values := metadata.ValueFromIncomingContext(stream, key); len(values) > 0 {
			return values[0]
		}
		return ""
	}
	return &streamSpans{
		tracer: tracer, open: map[streamToken]tracing.Submission{},
		parent: tracing.WithRemote(stream, value(protocol.HeaderTraceParent), value(protocol.HeaderTraceState)),
	}
}

// start starts a span for each submission among messages, and puts its trace context into the job.
func (s *streamSpans) start(messages []protocol.FromProducer) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, message := range messages {
		produced, ok := message.(protocol.Produced)
		key := streamToken{produced.Session, produced.Token}
		if _, repeated := s.open[key]; ok && !repeated && s.open != nil && len(s.open) < maxStreamSpans {
			produced.Job, s.open[key] = s.tracer.Submit(s.parent, produced.Job)
			messages[i] = produced
		}
	}
}

// answer ends the spans of the submissions that messages answer.
func (s *streamSpans) answer(messages []protocol.ToProducer) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, message := range messages {
		switch m := message.(type) {
		case protocol.Stored:
			if span, ok := s.take(m.Session, m.Token); ok {
				span.Stored(m)
			}
		case protocol.Refused:
			if span, ok := s.take(m.Session, m.Token); ok {
				span.Refused(m.Code)
			}
		}
	}
}

func (s *streamSpans) take(session string, token uint64) (tracing.Submission, bool) {
	span, ok := s.open[streamToken{session, token}]
	delete(s.open, streamToken{session, token})
	return span, ok
}

// close ends the spans of the submissions that the stream will not answer any more.
func (s *streamSpans) close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, span := range s.open {
		span.Refused(protocol.RefusedUndecided)
	}
	s.open = nil
}

// reasonWorkerLost ends the Controller's reason for an attempt whose worker could not report its end.
const reasonWorkerLost = "the worker was lost while it ran the job"

const (
	// maxUnreadFailures is how many failures may wait for their job to be read.
	maxUnreadFailures = 4096
	// failureGrace is how long a stopping producer goes on reading those jobs.
	failureGrace = time.Second
)

// traceFailures queues a span for each dead letter and each lost attempt of a step. The Controller
// no longer has these jobs' headers, so recordFailures reads them from the queue.
func (p *Producer) traceFailures(todo *delivery.Todo) {
	queue := func(f tracing.Failure) {
		f.At = p.options.Clock.Now()
		select {
		case p.unreadFailures <- f:
		default:
			p.tracer.Fail(f, nil)
		}
	}
	for _, f := range todo.Failures {
		if strings.HasSuffix(f.Reason, reasonWorkerLost) {
			queue(tracing.Failure{MessageID: f.Ref.MessageID, Sequence: f.Ref.StoreSeq, LostAttempt: f.Attempt})
		}
	}
	for _, s := range todo.Settled {
		if s.DeadLettered {
			queue(tracing.Failure{MessageID: s.Ref.MessageID, Sequence: s.Ref.StoreSeq})
		}
	}
}

// recordFailures records the queued failures until stop is called, after the end of the loop. The
// span of a job that cannot be read starts a trace of its own.
func (p *Producer) recordFailures() (stop func()) {
	p.unreadFailures = make(chan tracing.Failure, maxUnreadFailures)
	ctx, cancel := context.WithCancel(context.Background())
	var reader sync.WaitGroup
	reader.Go(func() {
		for f := range p.unreadFailures {
			job, _ := p.ReadJob(ctx, f.Sequence)
			p.tracer.Fail(f, job.Headers)
		}
	})
	return func() {
		defer cancel()
		defer time.AfterFunc(failureGrace, cancel).Stop()
		close(p.unreadFailures)
		reader.Wait()
	}
}
