package tracing

import (
	"context"
	"maps"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// submittedKey is the tracestate entry that holds the time of a submission, in Unix microseconds.
// A worker has no other way to learn when a job's wait began.
const submittedKey = "workpulling"

// WithRemote returns ctx with the W3C trace context of a request or a stream, if that is valid.
func WithRemote(ctx context.Context, traceparent, tracestate string) context.Context {
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{
		protocol.HeaderTraceParent: traceparent, protocol.HeaderTraceState: tracestate,
	})
}

// origin is the trace context that a job came with.
type origin struct {
	parent trace.SpanContext
	// others are valid contexts that lost to parent.
	others []trace.Link
	// submitted is zero unless a sampled submit span wrote parent.
	submitted time.Time
}

// originOf chooses the parent of a job's next span. The CloudEvents extension decides the trace,
// because a batch carries events of many traces in one request. Within that trace, traceparent is
// the more recent span. The span of ctx is the parent only of a job without a context of its own.
func originOf(ctx context.Context, headers map[string]string) origin {
	event, header := extract(headers, protocol.HeaderCloudEvent), extract(headers, "")
	candidates := [...]trace.SpanContext{event, header, trace.SpanContextFromContext(ctx)}
	if event.TraceID() == header.TraceID() {
		candidates[0], candidates[1] = header, event
	}
	var o origin
	for n, c := range candidates {
		if !c.IsValid() || n > 0 && sameSpan(c, candidates[n-1]) || sameSpan(c, o.parent) {
			continue
		}
		stamp := c.TraceState().Get(submittedKey)
		c = c.WithTraceState(c.TraceState().Delete(submittedKey))
		if o.parent.IsValid() {
			o.others = append(o.others, trace.Link{SpanContext: c})
			continue
		}
		o.parent = c
		if micros, err := strconv.ParseInt(stamp, 10, 64); err == nil && micros > 0 {
			o.submitted = time.UnixMicro(micros)
		}
	}
	return o
}

// sameSpan compares both ids, because a span id is unique only within its trace.
func sameSpan(a, b trace.SpanContext) bool {
	return a.TraceID() == b.TraceID() && a.SpanID() == b.SpanID()
}

func extract(headers map[string]string, prefix string) trace.SpanContext {
	traceparent := headers[prefix+protocol.HeaderTraceParent]
	if traceparent == "" {
		return trace.SpanContext{}
	}
	return trace.SpanContextFromContext(WithRemote(context.Background(), traceparent, headers[prefix+protocol.HeaderTraceState]))
}

// withSubmitted records the time of a submission in the tracestate of span.
func withSubmitted(span trace.SpanContext, at time.Time) trace.SpanContext {
	state, _ := span.TraceState().Insert(submittedKey, strconv.FormatInt(at.UnixMicro(), 10)) // both are valid
	return span.WithTraceState(state)
}

// inject returns job with span as its trace context. Where the headers have no room for that, it
// leaves tracestate out, and then returns job unchanged: tracing must not get a job refused.
func inject(job protocol.Job, span trace.SpanContext) protocol.Job {
	if !span.IsValid() || job.Validate(0) != nil {
		return job
	}
	traced := job
	traced.Headers = make(map[string]string, len(job.Headers)+2)
	maps.Copy(traced.Headers, job.Headers)
	delete(traced.Headers, protocol.HeaderTraceState)
	propagation.TraceContext{}.Inject(trace.ContextWithSpanContext(context.Background(), span), propagation.MapCarrier(traced.Headers))
	if traced.Validate(0) == nil {
		return traced
	}
	delete(traced.Headers, protocol.HeaderTraceState)
	if traced.Validate(0) == nil {
		return traced
	}
	return job
}
