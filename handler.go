package workpulling

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Handler runs one job. Returning nil confirms the job, [Reject] makes it a dead letter, and [RetryAfter]
// delays it. Any other error, or a panic, fails the attempt.
//
// ctx ends when the attempt times out, a Worker's DrainTimeout passes, or Serve loses its sidecar. The handler
// then keeps its slot until it returns, and another worker may have the job. After a timeout, context.Cause(ctx)
// matches context.DeadlineExceeded. A late nil still confirms the job if the handler cannot have stopped early:
// neither it nor anything that it gave ctx has called Done, or seen an error from Err or from a checkpoint.
//
// ctx also ends when the job is cancelled, with the cause ErrCancelRequested. Then nil still confirms
// the job, and any error ends it as cancelled. SetResult, ReportProgress, ExtendTimeout,
// SaveCheckpoint and QueueCheckpoint take ctx, or a context derived from it.
type Handler func(ctx context.Context, d Delivery) error

// Delivery is one attempt of a job, as a handler receives it.
type Delivery struct {
	Job
	// Flow is the name of the job's flow.
	Flow string
	// Attempt counts the tries of this job, from 1.
	Attempt int
	// Redelivered says that a worker may have started the job before. An ID that is submitted again after the
	// deduplication window is a new job, so it starts with false.
	Redelivered bool
	// Sequence is the place of the job in the queue of its flow, from 1: jobs with a lower one were stored earlier.
	Sequence int64
	// Checkpoint is what an earlier attempt gave to SaveCheckpoint or QueueCheckpoint last, or empty.
	Checkpoint []byte
	// Expires is the time by which this attempt had to start, or zero. It does not end the attempt.
	Expires time.Time
	// LastAttempt says that a failure would use up the job's attempts. It can be true more than once.
	LastAttempt bool
	// Failure is zero unless the job runs as the OnFailure of a task.
	Failure JobFailure
}

// JobFailure says why a failure task runs.
type JobFailure struct {
	// ID is that of the dead letter, and Reason why the job became one.
	ID, Reason string
}

// failureOf reads the headers, which a failure job that is run again under a new ID has too.
func failureOf(headers map[string]string) JobFailure {
	return JobFailure{ID: headers[protocol.HeaderFailed], Reason: headers[protocol.HeaderFailureReason]}
}

// deliveryOf copies the job, except for its payload, which must belong to this attempt alone.
func deliveryOf(flow string, d protocol.Delivery) Delivery {
	return Delivery{
		ID: d.Job.MessageID, Headers: maps.Clone(d.Job.Headers), Payload: d.Job.Data(),
		Flow: flow, Attempt: d.Attempt, Redelivered: d.Redelivered, Sequence: d.StoreSeq, Checkpoint: bytes.Clone(d.Job.Checkpoint),
		Expires: d.Expires, LastAttempt: d.LastAttempt, Failure: failureOf(d.Job.Headers),
	}
}

// Reject returns an error that makes the job a dead letter at once. The text of err, or "rejected" for nil, is
// logged and shown as the reason, so keep payloads out of it.
func Reject(err error) error { return &rejection{because(err, "rejected")} }

// With errors.Is, code that wraps a handler can tell how its error ends the attempt. Test for ErrRejected
// first, because it takes precedence.
var (
	// ErrRejected matches the errors of [Reject].
	ErrRejected = errors.New("workpulling: the job is rejected")
	// ErrDelayed matches the errors of [RetryAfter].
	ErrDelayed = errors.New("workpulling: the job is delayed")
)

type rejection struct{ error }

func (r *rejection) Unwrap() error        { return r.error }
func (r *rejection) Is(target error) bool { return target == ErrRejected }

// RetryAfter returns an error that delays the job without using an attempt. err says why, and may be nil.
// Under Serve the wait is at least a second. In a Worker, zero or less means up to BackoffInitial.
// For more than 3650 days, it returns an ordinary error that wraps ErrInvalid.
func RetryAfter(wait time.Duration, err error) error {
	if wait > protocol.MaxRetryAfter {
		return fmt.Errorf("%w: a delay is at most 3650 days, and not %v", ErrInvalid, wait)
	}
	return &delay{because(err, "asked for later"), max(wait, 0)}
}

type delay struct {
	error
	wait time.Duration
}

func (d *delay) Unwrap() error        { return d.error }
func (d *delay) Is(target error) bool { return target == ErrDelayed }

func because(err error, otherwise string) error {
	if err == nil {
		return errors.New(otherwise)
	}
	return err
}

// runHandler calls a handler and converts its answer.
func runHandler(ctx context.Context, handler Handler, d Delivery, view producerView) endpoint.Result {
	watched := &watchedContext{Context: ctx}
	result := resultOf(callHandler(watched, handler, d, view))
	result.Uninterrupted = result.Outcome == protocol.Confirmed && watched.uninterrupted()
	return result
}

// resultOf converts a handler's error. Reject takes precedence over RetryAfter.
func resultOf(err error) endpoint.Result {
	if err == nil {
		return endpoint.Result{Outcome: protocol.Confirmed}
	}
	result := endpoint.Result{Outcome: protocol.Nacked, Reason: protocol.ClipReason(err.Error())}
	if errors.Is(err, ErrRejected) {
		result.Outcome = protocol.Rejected
	} else if later, ok := errors.AsType[*delay](err); ok {
		result.Outcome, result.RetryAfter = protocol.Delayed, later.wait
	} else if errors.Is(err, ErrDelayed) {
		result.Outcome = protocol.Delayed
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

// attemptControl is an endpoint.Attempt in a Worker, and otherwise an *appAttempt.
type attemptControl interface {
	SetOutput(protocol.Output)
	ReportProgress(protocol.Progress)
	ExtendTimeout(time.Duration)
	DeclareLimits(delivery.TaskLimits) (warning string, ok bool)
	SaveCheckpoint(context.Context, []byte) error
	QueueCheckpoint(context.Context, []byte, time.Duration) (durable bool, err error)
	Drain() *drainnotice.Tracker
}

type attemptKey struct{}

func attemptOf(ctx context.Context) attemptControl {
	inWorker := endpoint.AttemptOf(ctx)
	// A handler may itself run a Worker or RunJob. The inner attempt counts.
	if a, ok := ctx.Value(attemptKey{}).(*appAttempt); ok && endpoint.AttemptOf(a.ctx) == inWorker {
		return a
	}
	return inWorker
}

// SetResult sets the answer of the handler whose context ctx is. If the handler succeeds and the
// flow keeps results, it is stored with the confirmation; of an oversized one only the size is. If
// the handler fails, the first KiB is kept with the attempt. It copies body.
func SetResult(ctx context.Context, contentType string, body []byte) {
	attemptOf(ctx).SetOutput(protocol.Output{ContentType: contentType, Body: bytes.Clone(body)})
}

// ReportProgress sets what a look-up shows of the job whose handler has ctx: a percentage from 0 to
// 100 and a message. The worker cuts a message above 256 bytes, and logs that. The call does not wait
// for the producer, and may be made often.
func ReportProgress(ctx context.Context, percent float64, message string) {
	attemptOf(ctx).ReportProgress(protocol.Progress{Percent: percent, Message: message})
}

// ExtendTimeout gives the handler whose context ctx is at least d from now, and at most a day. It
// has no effect once ctx has ended.
func ExtendTimeout(ctx context.Context, d time.Duration) { attemptOf(ctx).ExtendTimeout(d) }

// Draining returns a channel that is closed once the worker of a handler's ctx drains. From then on
// it also returns the drain's deadline, if that is known. The handler can finish its job, or save a
// checkpoint and return RetryAfter(0, nil), which moves the job to another worker at once.
func Draining(ctx context.Context) (begun <-chan struct{}, deadline time.Time) {
	drain := attemptOf(ctx).Drain()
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

// SaveCheckpoint stores up to 1 MiB that the job's next attempt receives as Delivery.Checkpoint, and
// returns when they are durable. Empty data removes the checkpoint. After ErrFenced the handler should
// stop. The error for more data is ErrInvalid, and rejects the job if the handler returns it. The handler may go on
// after ErrUnavailable (no producer has answered for 30 s, or ErrQueueFull) and ErrUnsupported (the queue stores none).
// It works for 5 s after DrainTimeout has ended ctx. Then the worker stops, which is ErrUnavailable too.
func SaveCheckpoint(ctx context.Context, data []byte) error {
	wait := ctx
	if drain := attemptOf(ctx).Drain(); drain != nil && drain.Expired() {
		wait = context.WithoutCancel(ctx) // the worker's stop ends the wait
	}
	return checkpointError(ctx, attemptOf(ctx).SaveCheckpoint(wait, data))
}

// QueueCheckpoint is like SaveCheckpoint, but does not wait: nil means that the worker has the
// checkpoint, not that it is durable. The worker stores the newest one as soon as it can, also after
// the handler has returned an error, and logs it if it has to give up.
func QueueCheckpoint(ctx context.Context, data []byte) error {
	_, err := attemptOf(ctx).QueueCheckpoint(context.WithoutCancel(ctx), data, 0)
	return checkpointError(ctx, err)
}

// checkpointError translates an endpoint's error into those of this package.
func checkpointError(ctx context.Context, err error) error {
	if err != nil {
		noteToldToStop(ctx)
	}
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
	case protocol.RefusedInvalid: // each retry would repeat the work since the last checkpoint that fits
		err = Reject(ErrInvalid)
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
