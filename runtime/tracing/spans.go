package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/workpulling/workpulling/runtime/protocol"
)

const scope = "github.com/workpulling/workpulling"

// Attributes that the conventions leave to each messaging system.
const (
	keySequence    = attribute.Key("messaging.workpulling.sequence")
	keyDuplicate   = attribute.Key("messaging.workpulling.duplicate")
	keyAttempt     = attribute.Key("messaging.workpulling.attempt")
	keyRedelivered = attribute.Key("messaging.workpulling.redelivered")
	keyOutcome     = attribute.Key("messaging.workpulling.outcome")
)

// operation describes one kind of span.
type operation struct {
	name string
	kind trace.SpanKind
	// typ is messaging.operation.type, or the zero value where the conventions define none.
	typ attribute.KeyValue
}

var (
	submit     = operation{"submit", trace.SpanKindProducer, semconv.MessagingOperationTypeSend}
	wait       = operation{name: "wait", kind: trace.SpanKindInternal}
	process    = operation{"process", trace.SpanKindConsumer, semconv.MessagingOperationTypeProcess}
	nack       = operation{"nack", trace.SpanKindClient, semconv.MessagingOperationTypeSettle}
	deadLetter = operation{"dead-letter", trace.SpanKindClient, semconv.MessagingOperationTypeSettle}
)

// Tracer records the spans of one flow.
type Tracer struct {
	tracer trace.Tracer
	flow   string
}

// New returns nil if provider is nil. Callers take a nil Tracer to mean that tracing is off.
func New(provider trace.TracerProvider, flow string) *Tracer {
	if provider == nil {
		return nil
	}
	return &Tracer{tracer: provider.Tracer(scope, trace.WithSchemaURL(semconv.SchemaURL)), flow: flow}
}

// start starts a span about one job. Samplers see the attributes that are set here.
func (t *Tracer) start(
	ctx context.Context, op operation, parent trace.SpanContext, id string, options ...trace.SpanStartOption,
) (context.Context, trace.Span) {
	name := op.name
	attributes := append(make([]attribute.KeyValue, 0, 5), semconv.MessagingSystemKey.String("workpulling"), semconv.MessagingOperationName(op.name))
	if op.typ.Valid() {
		attributes = append(attributes, op.typ)
	}
	if t.flow != "" {
		name += " " + t.flow
		attributes = append(attributes, semconv.MessagingDestinationName(t.flow))
	}
	if protocol.CheckID("message id", id) == nil { // invalid UTF-8 would fail a whole export
		attributes = append(attributes, semconv.MessagingMessageID(id))
	}
	options = append(options, trace.WithSpanKind(op.kind), trace.WithAttributes(attributes...))
	return t.tracer.Start(trace.ContextWithSpanContext(ctx, parent), name, options...)
}

// fail ends span as an error of a type from a small, closed set.
func fail(span trace.Span, errorType string) {
	span.SetAttributes(semconv.ErrorTypeKey.String(errorType))
	span.SetStatus(codes.Error, "")
	span.End()
}

// Submission is the span of a submission that has no answer yet.
type Submission struct{ span trace.Span }

// Submit starts the span of a submission, and returns the job to store in place of job. The span
// of ctx is the parent if job has no trace context.
func (t *Tracer) Submit(ctx context.Context, job protocol.Job) (protocol.Job, Submission) {
	now := time.Now() //nolint:forbidigo // a measurement, no decision
	from := originOf(ctx, job.Headers)
	_, span := t.start(ctx, submit, from.parent, job.MessageID, trace.WithTimestamp(now), trace.WithLinks(from.others...))
	created := span.SpanContext()
	if created.IsSampled() {
		created = withSubmitted(created, now)
	}
	return inject(job, created), Submission{span}
}

// Stored ends the span with the queue's answer.
func (s Submission) Stored(stored protocol.Stored) {
	if stored.Verdict == protocol.BodyMismatch {
		s.Refused("id-reused")
		return
	}
	s.span.SetAttributes(keySequence.Int64(stored.StoreSeq), keyDuplicate.Bool(stored.Verdict != protocol.StoredNew))
	if stored.MessageID != "" { // the member of a fan-out is stored under another id than it came with
		s.span.SetAttributes(semconv.MessagingMessageID(stored.MessageID))
	}
	s.span.End()
}

// Refused ends the span as an error. code becomes error.type, so it must not be free text.
func (s Submission) Refused(code protocol.RefusalCode) { fail(s.span, string(code)) }

// Attempt is the span of a running handler.
type Attempt struct{ span trace.Span }

// Process starts the span of an attempt, and returns the context and the delivery for its handler.
// For a first attempt it also records the job's wait, which only the worker sees end. The wait
// always begins at the submission: a delivery does not tell a restart of its producer from a
// delay, nor a redrive from a new job.
func (t *Tracer) Process(ctx context.Context, d protocol.Delivery) (context.Context, protocol.Delivery, Attempt) {
	now := time.Now() //nolint:forbidigo // a measurement, no decision
	from := originOf(context.Background(), d.Job.Headers)
	attributes := trace.WithAttributes(keySequence.Int64(d.StoreSeq), keyAttempt.Int(d.Attempt), keyRedelivered.Bool(d.Redelivered))
	if began := from.submitted; d.Attempt == 1 && !began.IsZero() {
		if began.After(now) { // the producer's clock is ahead
			began = now
		}
		_, span := t.start(ctx, wait, from.parent, d.Job.MessageID, attributes, trace.WithTimestamp(began))
		span.End(trace.WithTimestamp(now))
	}
	// The conventions ask for a link to the creation context even where it is the parent.
	ctx, span := t.start(ctx, process, from.parent, d.Job.MessageID, attributes, trace.WithTimestamp(now),
		trace.WithLinks(trace.Link{SpanContext: from.parent}), trace.WithLinks(from.others...))
	d.Job = inject(d.Job, span.SpanContext())
	return ctx, d, Attempt{span}
}

// End ends the span. An outcome that uses up an attempt is an error. Later calls do nothing.
func (a Attempt) End(outcome protocol.Outcome) {
	a.span.SetAttributes(keyOutcome.String(outcome.String()))
	switch outcome {
	case protocol.Confirmed, protocol.Delayed, protocol.HandedBack:
		a.span.End()
	default:
		fail(a.span, outcome.String())
	}
}

// Failure is something that happened to a job and that only its producer knows.
type Failure struct {
	MessageID string
	Sequence  int64
	At        time.Time
	// LostAttempt is the attempt whose worker was lost, or 0 if the job became a dead letter.
	LostAttempt int
}

// Fail records f as an error without duration. headers are the job's, or nil if they are unknown.
func (t *Tracer) Fail(f Failure, headers map[string]string) {
	op, errorType, attributes := deadLetter, "dead-lettered", []attribute.KeyValue{keySequence.Int64(f.Sequence)}
	if f.LostAttempt > 0 {
		op, errorType, attributes = nack, "worker-lost", append(attributes, keyAttempt.Int(f.LostAttempt))
	}
	ctx := context.Background()
	_, span := t.start(ctx, op, originOf(ctx, headers).parent, f.MessageID, trace.WithTimestamp(f.At),
		trace.WithAttributes(append(attributes, semconv.ErrorTypeKey.String(errorType))...))
	span.SetStatus(codes.Error, "")
	span.End(trace.WithTimestamp(f.At))
}
