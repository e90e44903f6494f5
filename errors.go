package workpulling

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
)

var (
	// ErrUnavailable: the answer cannot be had now, because the flow is loading, out of reach or stopping, or its queue is down. The job may
	// or may not be stored; submitting it again under the same ID is safe.
	ErrUnavailable = errors.New("workpulling: unavailable")
	// ErrSuspended: the flow takes no new jobs. This call stored nothing, but an earlier one with the ID may have.
	ErrSuspended = errors.New("workpulling: the flow takes no new jobs")
	// ErrQueueFull: the queue has no room, because its volume or its database is full or read-only. Nothing was stored; what was stored before
	// goes on. It comes with ErrUnavailable, for whom submitting again is all that counts.
	ErrQueueFull = errors.New("workpulling: the queue is full")
	// ErrConflict: another job is stored under this ID. Nothing was stored, and a repeat cannot help.
	// A [Task] also returns it if the job with its ID will not run, or for a new member of a batch that has its final step.
	ErrConflict = errors.New("workpulling: another job has this ID")
	// ErrInvalid: the job breaks a limit. Nothing was stored, and a repeat cannot help.
	ErrInvalid = errors.New("workpulling: invalid job")
	// ErrBatchLimit is the answer to the jobs of a batch for which no receipt is left, with
	// ManualAcknowledge. They were not stored: acknowledge the others, and submit these again.
	// The answer also matches *BackPressureError, so that a loop that retries those covers it.
	ErrBatchLimit = errors.New("workpulling: the batch is too large for ManualAcknowledge")
	// ErrUnknown: no job is known under this ID, or it was settled so long ago that it is forgotten.
	ErrUnknown = errors.New("workpulling: unknown job")
	// ErrUnsupported means that the producer or its queue lacks a feature. The text names the feature.
	// A submitted job was not stored, unless the error also matches ErrUnavailable.
	ErrUnsupported = fmt.Errorf("workpulling: %w", errors.ErrUnsupported)
	// ErrForbidden means that the producer does not accept a Client's token, or that it lacks a right.
	ErrForbidden = errors.New("workpulling: forbidden")
	// ErrNotFinished is the answer about the result of a job that is waiting or running.
	ErrNotFinished = errors.New("workpulling: the job has not finished")
	// ErrFinished refuses an operation that needs an unfinished job.
	ErrFinished = errors.New("workpulling: too late")
	// ErrCancelled is the outcome of a job that was cancelled, and the answer to a new member of a cancelled batch.
	ErrCancelled = errors.New("workpulling: the job was cancelled")
	// ErrNoResult means that the flow keeps no results, or that the result of a confirmed job has expired,
	// was erased or was too large. The text says more.
	ErrNoResult = errors.New("workpulling: no result")
	// ErrNotDrained: a worker ended before its drain was over. The flow runs what was left once more.
	ErrNotDrained = errors.New("workpulling: ended before the drain was over")
	// ErrNoIdentity: a connection to another process needs an Identity, and there is none.
	ErrNoIdentity = errors.New("workpulling: no identity: outside of Kubernetes use SharedSecret")
)

// BackPressureError says that the flow has no room for another job now. As with ErrSuspended, this call stored nothing.
// A Client also gets it from a suspended flow, because that grants no credit either.
type BackPressureError struct {
	// RetryAfter is when to try again.
	RetryAfter time.Duration
	// Key is set if only this key has no room, because it has KeyOptions.MaxJobs unfinished jobs.
	Key string
}

func (e *BackPressureError) Error() string {
	if e.Key != "" {
		return fmt.Sprintf("workpulling: the key %q has too many unfinished jobs, retry after %s", e.Key, e.RetryAfter)
	}
	return fmt.Sprintf("workpulling: the flow is full or suspended, retry after %s", e.RetryAfter)
}

// batchLimitError is ErrBatchLimit with the limit.
type batchLimitError int

func (e batchLimitError) Error() string {
	return fmt.Sprintf("%v: acknowledge the first %d jobs, then submit the rest", ErrBatchLimit, int(e))
}

func (batchLimitError) Unwrap() []error { return []error{ErrBatchLimit, &BackPressureError{}} }

// DeadLetterError says that a job ended among the dead letters: it was rejected, had all its attempts, or was dropped by a person.
type DeadLetterError struct {
	// Reason is that of the last attempt, for people.
	Reason string
}

func (e *DeadLetterError) Error() string { return "workpulling: the job is a dead letter: " + e.Reason }

// FailedError is the end of a producer whose queue no repeat can heal: another producer has taken the queue, or its data are damaged or
// newer than this program.
type FailedError struct {
	// Stage is what failed: Load, Store, Accept, Confirm or Protocol.
	Stage string
	Cause error
}

func (e *FailedError) Error() string {
	return fmt.Sprintf("workpulling: reliable delivery failed at stage %s: %v", e.Stage, e.Cause)
}

// Unwrap returns the cause.
func (e *FailedError) Unwrap() error { return e.Cause }

// translated is an error of the endpoint in the words of this package.
func translated(err error) error {
	var full *endpoint.NoCreditError
	var refused *endpoint.RefusedError
	var noRoom *endpoint.QueueFullError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &full):
		return &BackPressureError{RetryAfter: full.RetryAfter, Key: full.Key}
	case errors.As(err, &noRoom):
		return fmt.Errorf("%w: %w: %s", ErrUnavailable, ErrQueueFull, noRoom.Reason)
	case errors.As(err, &refused) && refused.Code == protocol.RefusedInvalid:
		return fmt.Errorf("%w: %s", ErrInvalid, refused.Reason)
	case errors.As(err, &refused) && refused.Code == protocol.RefusedUnsupported:
		if errors.Is(err, endpoint.ErrUnavailable) { // an earlier producer may have stored the job
			return fmt.Errorf("%w: %w: %s", ErrUnavailable, ErrUnsupported, refused.Reason)
		}
		return fmt.Errorf("%w: %s", ErrUnsupported, refused.Reason)
	case errors.Is(err, protocol.ErrInvalid):
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	case errors.Is(err, endpoint.ErrSuspended):
		return ErrSuspended
	case errors.Is(err, endpoint.ErrNotFound):
		return ErrUnknown
	case errors.Is(err, endpoint.ErrUnavailable):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	default:
		return err
	}
}

// callError is translated for an operation on stored jobs.
func callError(ctx context.Context, err error) error {
	if last, ok := errors.AsType[jobs.InterruptedError](err); ok {
		return orNotStarted(ctx, fmt.Errorf("%w; the last try failed: %s", interrupted(ctx), last.Error()))
	}
	if err != nil && contextError(ctx) != nil {
		return interrupted(ctx)
	}
	if e, ok := errors.AsType[*jobs.Error](err); ok {
		switch e.Problem {
		case jobs.NotFinished:
			return ErrNotFinished
		case jobs.Cancelled:
			return ErrCancelled
		case jobs.BatchCancelled:
			return fmt.Errorf("%w: %s", ErrCancelled, e.Text)
		case jobs.DeadLettered:
			return &DeadLetterError{Reason: e.Text}
		case jobs.AlreadyFinished:
			return fmt.Errorf("%w: %s", ErrFinished, e.Text)
		case jobs.Mismatch, jobs.BatchSealed:
			return fmt.Errorf("%w: %s", ErrConflict, e.Text)
		case jobs.NoCredit:
			return &BackPressureError{RetryAfter: time.Second}
		case jobs.Suspended:
			return ErrSuspended
		case jobs.NoSuchBatch:
			return fmt.Errorf("%w: %s", ErrUnknownBatch, e.Text)
		case jobs.CannotForce:
			return fmt.Errorf("%w: %s", ErrCannotForce, e.Text)
		case jobs.ResultsOff, jobs.ResultExpired, jobs.ResultTooLarge, jobs.ResultOmitted:
			return fmt.Errorf("%w: %s", ErrNoResult, e.Text)
		default:
			return errors.New("workpulling: " + e.Text)
		}
	}
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return fmt.Errorf("%w by this producer: %w", ErrUnsupported, err)
	case errors.Is(err, jobs.ErrRefused):
		return fmt.Errorf("%w: %w", ErrForbidden, err)
	}
	return translated(err)
}

// decisionError is callError for Redrive and Drop, where an unknown job may exist in another state.
func decisionError(ctx context.Context, id string, err error) error {
	err = callError(ctx, err)
	if errors.Is(err, ErrUnknown) {
		return fmt.Errorf("%w: no dead letter has the ID %q", err, id)
	}
	return err
}
