package intake

import (
	"context"
	"net/http"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/tracing"
)

// submitSpans are the spans of jobs that are stored together, in their order; nil without tracing.
type submitSpans []tracing.Submission

// startSpans starts a span for each job, and puts its trace context into the job. The request's
// header is the parent for events that could not be decoded.
func (i *Intake) startSpans(ctx context.Context, header http.Header, jobs []decoded) submitSpans {
	if i.tracer == nil {
		return nil
	}
	ctx = tracing.WithRemote(ctx, header.Get(protocol.HeaderTraceParent), header.Get(protocol.HeaderTraceState))
	spans := make(submitSpans, len(jobs))
	for n := range jobs {
		jobs[n].job, spans[n] = i.tracer.Submit(ctx, jobs[n].job)
	}
	return spans
}

// end ends the span of the nth job with its final answer.
func (spans submitSpans) end(n int, a *answer) {
	switch {
	case spans == nil:
	case a.Err != nil:
		spans[n].Refused(protocol.RefusalCode(strings.TrimPrefix(problemOf(a.Err).Type, ProblemBase)))
	default:
		spans[n].Stored(a.Stored)
	}
}
