package workpulling

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Handler does one job. nil confirms it; Reject and RetryAfter say what else is meant; every other error and a panic is a failed attempt.
// ctx ends when the attempt is past its timeout or the worker gives up its drain. A handler that goes on then keeps its slot until it
// returns, and what it returns counts for nothing: the job is with another worker by then.
// After a timeout, context.Cause(ctx) matches context.DeadlineExceeded.
//
// ctx also ends when the job is cancelled, with the cause ErrCancelRequested. Then nil still confirms
// the job, and any error ends it as cancelled. SetResult, ReportProgress, ExtendTimeout,
// SaveCheckpoint and QueueCheckpoint take ctx, or a context derived from it.
type Handler func(ctx context.Context, d Delivery) error

// Delivery is a job in the hands of a worker.
type Delivery struct {
	Job
	// Flow is the name of the flow that it came by.
	Flow string
	// Attempt counts the tries of this job, from 1.
	Attempt int
	// Redelivered says that the job was given to a worker before, which may have had some of its effect. False does not exclude it
	// after the submitter has used the same ID beyond the deduplication window.
	Redelivered bool
	// Sequence is the place of the job in the queue of its flow, from 1: jobs with a lower one were stored earlier.
	Sequence int64
	// Checkpoint is what an earlier attempt gave to SaveCheckpoint or QueueCheckpoint last, or empty.
	Checkpoint []byte
	// Expires is the time by which this attempt had to start, or zero. It does not end the attempt.
	Expires time.Time
}

// deliveryOf copies the job, except for its payload, which must belong to this attempt alone.
func deliveryOf(flow string, d protocol.Delivery) Delivery {
	return Delivery{
		Job:  Job{ID: d.Job.MessageID, Headers: maps.Clone(d.Job.Headers), Payload: d.Job.Data()},
		Flow: flow, Attempt: d.Attempt, Redelivered: d.Redelivered, Sequence: d.StoreSeq, Checkpoint: bytes.Clone(d.Job.Checkpoint),
		Expires: d.Expires,
	}
}

// Reject is the error of a handler for a job that no repeat can help: it goes to the dead letters at once. The text of err, without which
// it is "rejected", is what a person reads there, so that it must not hold a payload.
func Reject(err error) error { return &rejection{because(err, "rejected")} }

type rejection struct{ error }

func (r *rejection) Unwrap() error { return r.error }

// RetryAfter is the error of a handler that wants a job later, such as when a service that it calls is busy. It costs no attempt. The wait
// is at most an hour; zero or less means up to BackoffInitial, and does not grow.
// err, which may be nil, says why.
func RetryAfter(wait time.Duration, err error) error {
	return &delay{because(err, "asked for later"), min(max(wait, 0), protocol.MaxRetryAfter)}
}

type delay struct {
	error
	wait time.Duration
}

func (d *delay) Unwrap() error { return d.error }

func because(err error, otherwise string) error {
	if err == nil {
		return errors.New(otherwise)
	}
	return err
}

// resultOf is what the protocol says for a handler's error. Reject beats RetryAfter.
func resultOf(err error) endpoint.Result {
	if err == nil {
		return endpoint.Result{Outcome: protocol.Confirmed}
	}
	result := endpoint.Result{Outcome: protocol.Nacked, Reason: protocol.ClipReason(err.Error())}
	if _, ok := errors.AsType[*rejection](err); ok {
		result.Outcome = protocol.Rejected
	} else if later, ok := errors.AsType[*delay](err); ok {
		result.Outcome, result.RetryAfter = protocol.Delayed, later.wait
	}
	return result
}

var (
	// ErrCancelRequested is the context.Cause of a handler's context that ended because somebody
	// cancelled the job.
	ErrCancelRequested = endpoint.ErrCancelRequested
	// ErrFenced refuses a checkpoint: the attempt has ended, or another worker may have the job.
	ErrFenced = errors.New("workpulling: the attempt no longer holds its job")
)

// SetResult sets the answer of the handler whose context ctx is. If the handler succeeds and the
// flow keeps results, it is stored with the confirmation; of an oversized one only the size is. If
// the handler fails, the first KiB is kept with the attempt. It copies body.
func SetResult(ctx context.Context, contentType string, body []byte) {
	endpoint.AttemptOf(ctx).SetOutput(protocol.Output{ContentType: contentType, Body: bytes.Clone(body)})
}

// ReportProgress sets what a look-up shows of the job whose handler has ctx: a percentage from 0 to
// 100 and a message of up to 256 bytes. It does not wait for the producer, and may be called often.
func ReportProgress(ctx context.Context, percent float64, message string) {
	endpoint.AttemptOf(ctx).ReportProgress(protocol.Progress{Percent: percent, Message: message})
}

// ExtendTimeout gives the handler whose context ctx is at least d from now, and at most a day. It
// has no effect once ctx has ended.
func ExtendTimeout(ctx context.Context, d time.Duration) { endpoint.AttemptOf(ctx).ExtendTimeout(d) }

// Draining returns a channel that is closed once the worker of a handler's ctx drains. From then on
// it also returns the time at which the drain ends ctx. The handler can finish its job, or save a
// checkpoint and return RetryAfter(0, nil), which moves the job to another worker at once.
func Draining(ctx context.Context) (begun <-chan struct{}, deadline time.Time) {
	drain := endpoint.AttemptOf(ctx).Drain()
	if drain == nil {
		return nil, time.Time{}
	}
	notice, changed := drain.Notice()
	if !notice.Draining {
		return changed, time.Time{}
	}
	closed := make(chan struct{})
	close(closed)
	return closed, notice.Deadline
}

// SaveCheckpoint stores up to 64 KiB that the job's next attempt receives as Delivery.Checkpoint, and
// returns when they are durable. Empty data removes the checkpoint. After ErrFenced the handler should
// stop. It may go on after the other errors: ErrUnavailable (no producer has answered for 30 s, or
// ErrQueueFull), ErrInvalid (too large) and ErrUnsupported (the producer or queue stores none).
// It works for 5 s after DrainTimeout has ended ctx. Then the worker stops, which is ErrUnavailable too.
func SaveCheckpoint(ctx context.Context, data []byte) error {
	wait := ctx
	if drain := endpoint.AttemptOf(ctx).Drain(); drain != nil && drain.Expired() {
		wait = context.WithoutCancel(ctx) // the worker's stop ends the wait
	}
	return checkpointError(ctx, endpoint.AttemptOf(ctx).SaveCheckpoint(wait, data))
}

// QueueCheckpoint is like SaveCheckpoint, but does not wait: nil means that the worker has the
// checkpoint, not that it is durable. The worker stores the newest one as soon as it can, also after
// the handler has returned an error, and logs it if it has to give up.
func QueueCheckpoint(ctx context.Context, data []byte) error {
	_, err := endpoint.AttemptOf(ctx).QueueCheckpoint(context.WithoutCancel(ctx), data, 0)
	return checkpointError(ctx, err)
}

// checkpointError translates an endpoint's error into those of this package.
func checkpointError(ctx context.Context, err error) error {
	refused, ok := errors.AsType[*endpoint.RefusedError](err)
	switch {
	case errors.Is(err, endpoint.ErrAbandoned):
		return ErrFenced
	case !ok:
		return err
	}
	switch refused.Code {
	case protocol.RefusedFenced:
		return ErrFenced
	case protocol.RefusedInvalid:
		err = ErrInvalid
	case protocol.RefusedUnsupported:
		err = errors.ErrUnsupported
	case protocol.RefusedQueueFull:
		err = fmt.Errorf("%w: %w", ErrUnavailable, ErrQueueFull)
	default:
		err = ErrUnavailable
		if cause := context.Cause(ctx); cause != nil {
			err = fmt.Errorf("%w: %w", err, cause)
		}
	}
	return fmt.Errorf("%w: %s", err, refused.Reason)
}
