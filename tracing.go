package workpulling

import (
	"errors"

	"github.com/workpulling/workpulling/internal/runtime/tracing"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// tracedReply ends the span of a submission before it passes the answer on.
type tracedReply struct {
	span tracing.Submission
	next endpoint.Reply
}

// Answered implements endpoint.Reply.
func (r tracedReply) Answered(answer endpoint.Answer) (acknowledge bool) {
	if answer.Receipt != nil {
		r.span.Stored(answer.Receipt.Stored)
	} else {
		r.span.Refused(refusalCode(answer.Err))
	}
	return r.next.Answered(answer)
}

// refusalCode classifies an error of the endpoint.
func refusalCode(err error) protocol.RefusalCode {
	refused, hasCode := errors.AsType[*endpoint.RefusedError](err)
	_, noCredit := errors.AsType[*endpoint.NoCreditError](err)
	_, full := errors.AsType[*endpoint.QueueFullError](err)
	switch {
	case hasCode:
		return refused.Code
	case noCredit:
		return protocol.RefusedNoCredit
	case full:
		return protocol.RefusedQueueFull
	case errors.Is(err, protocol.ErrInvalid):
		return protocol.RefusedInvalid
	case errors.Is(err, endpoint.ErrSuspended):
		return protocol.RefusedSuspended
	default:
		return protocol.RefusedUnavailable
	}
}
