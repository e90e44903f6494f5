package workpulling

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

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
	err := endpoint.AttemptOf(ctx).SaveCheckpoint(wait, data)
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
