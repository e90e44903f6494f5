package endpoint

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

var (
	// ErrUnavailable: the answer cannot be had now (loading, failed, stopping, queue down). What was submitted may or may not
	// be stored; repeating it under the same MessageID is safe.
	ErrUnavailable = errors.New("endpoint: unavailable")
	// ErrHalted is the ErrUnavailable of a submission to a flow that has already failed. Nothing
	// was stored.
	ErrHalted = fmt.Errorf("%w: the flow is halted", ErrUnavailable)
	// ErrSuspended: the flow takes no new jobs.
	ErrSuspended = errors.New("endpoint: the flow is suspended")
	// ErrAbandoned is the cause of a handler's context that ended because the attempt ran past its timeout: its outcome does not count any
	// more, but its slot is taken until the handler returns. Any other cause means that the worker stops.
	// It also matches context.DeadlineExceeded.
	ErrAbandoned error = abandonedError{}
	// ErrNotFound: no job is known under this id.
	ErrNotFound = errors.New("endpoint: not found")
)

type abandonedError struct{}

func (abandonedError) Error() string { return "endpoint: the attempt was abandoned" }
func (abandonedError) Unwrap() error { return context.DeadlineExceeded }

// NoCreditError refuses a submission under back-pressure. Nothing was stored.
type NoCreditError struct {
	// RetryAfter is when to try again.
	RetryAfter time.Duration
}

func (e *NoCreditError) Error() string {
	return fmt.Sprintf("endpoint: no credit, retry after %s", e.RetryAfter)
}

// QueueFullError refuses a submission that the queue has no room for. Nothing was stored, and what was stored before goes on.
type QueueFullError struct {
	// Reason is what the queue says, for people.
	Reason string
	// RetryAfter is when to try again.
	RetryAfter time.Duration
}

func (e *QueueFullError) Error() string { return "endpoint: " + e.Reason }

// Unwrap says that it is ErrUnavailable too.
func (e *QueueFullError) Unwrap() error { return ErrUnavailable }

// RefusedError is a submission that the controller refused for good. Nothing was stored.
type RefusedError struct {
	Code   protocol.RefusalCode
	Reason string
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("endpoint: refused (%s): %s", e.Code, e.Reason)
}

func queueError(doing string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, queue.ErrNotFound):
		return ErrNotFound
	default:
		return fmt.Errorf("%w: %s: %w", ErrUnavailable, doing, err)
	}
}

func unsupported(capability protocol.Capabilities) error {
	return fmt.Errorf("%w: the flow's queue lacks the capability %q", errors.ErrUnsupported, capability)
}
