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
	// ErrUnavailable means that the endpoint is loading, failed or stopping, or its queue is down. A
	// submitted job may or may not be stored; retrying under the same MessageID is safe.
	ErrUnavailable = errors.New("endpoint: unavailable")
	// ErrHalted is the ErrUnavailable of a submission to a flow that has already failed. Nothing
	// was stored.
	ErrHalted = fmt.Errorf("%w: the flow is halted", ErrUnavailable)
	// ErrSuspended means that the flow takes no new jobs.
	ErrSuspended = errors.New("endpoint: the flow is suspended")
	// ErrAbandoned is the cause of a handler's context that ended because the attempt ran past its timeout: only an uninterrupted success
	// still counts, but its slot is taken until the handler returns. Any other cause means that the worker stops.
	// It also matches context.DeadlineExceeded.
	ErrAbandoned error = abandonedError{}
	// ErrNotFound means that no job has this id.
	ErrNotFound = errors.New("endpoint: not found")
)

type abandonedError struct{}

func (abandonedError) Error() string { return "endpoint: the attempt was abandoned at its timeout" }
func (abandonedError) Unwrap() error { return context.DeadlineExceeded }

// NoCreditError refuses a submission under back-pressure. Nothing was stored.
type NoCreditError struct {
	// RetryAfter is when to try again.
	RetryAfter time.Duration
	// Key is set if only this key of jobs has no room.
	Key string
}

func (e *NoCreditError) Error() string {
	if e.Key != "" {
		return fmt.Sprintf("endpoint: the key %q has too many unfinished jobs, retry after %s", e.Key, e.RetryAfter)
	}
	return fmt.Sprintf("endpoint: no credit, retry after %s", e.RetryAfter)
}

// QueueFullError refuses a submission that the queue has no room for. The job was not stored.
// Stored jobs keep running.
type QueueFullError struct {
	// Reason is the queue's human-readable explanation.
	Reason string
	// RetryAfter is when to try again.
	RetryAfter time.Duration
}

func (e *QueueFullError) Error() string { return "endpoint: " + e.Reason }

// Unwrap returns ErrUnavailable.
func (e *QueueFullError) Unwrap() error { return ErrUnavailable }

// RefusedError is a permanent refusal of a submission. Nothing was stored.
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
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, ErrFailureJobOwed):
		return fmt.Errorf("%s: %w", doing, err)
	default:
		return fmt.Errorf("%w: %s: %w", ErrUnavailable, doing, err)
	}
}
