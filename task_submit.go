package workpulling

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/propagation"

	"github.com/workpulling/workpulling/runtime/jobs"
)

// Submitter is a *Client, a *Producer, the result of [InTx], or a test's replacement for them.
type Submitter interface {
	Submit(ctx context.Context, job Job) (Receipt, error)
	WaitResult(ctx context.Context, id string) (Output, error)
}

// Submit stores a job that continues the trace of ctx. Its errors are those of Client.Submit. After
// ErrUnavailable, repeat it with WithID(handle.ID), so that the job is stored only once. Repeat a Unique call as it is.
//
// The ID of a cancelled job or a dead letter is ErrConflict, except in a job that may have run before.
func (t Task[In, Out]) Submit(ctx context.Context, to Submitter, in In, options ...JobOptions) (Handle[Out], error) {
	job, err := t.tracedJob(ctx, in, optional(options))
	if err != nil {
		return Handle[Out]{Client: to}, err
	}
	receipt, err := to.Submit(ctx, job)
	if job.Options.isUnique() && err == nil {
		job.ID = receipt.ID
	}
	if tx, inTx := to.(txSubmitter); inTx && t.id != "" {
		tx.submitted = &job
		to = tx
	}
	isRepeatExpected := t.id == "" || receipt.resent || callerHasRunBefore(ctx)
	if receipt.Verdict == AlreadyDeadLettered && !isRepeatExpected {
		err = fmt.Errorf("%w: job %q does not run, because its ID is that of a cancelled job or a dead letter; to run it, call Replace", ErrConflict, job.ID)
	}
	return Handle[Out]{ID: job.ID, Client: to}, err
}

// Replacer is a *Client, a *Producer, the result of [InTx], or a test's replacement for them.
type Replacer interface {
	Submitter
	Replace(ctx context.Context, job Job) (Receipt, error)
	Lookup(ctx context.Context, id string) (JobStatus, error)
}

// Replace is Submit, but takes the place of the job with the ID of WithID if that waits, was cancelled or is a
// dead letter. A job that has succeeded or that a worker has is ErrConflict. A job that may have run before can repeat its call.
//
// With [InTx], the flow sets the row aside instead, and the handle has no Result.
func (t Task[In, Out]) Replace(ctx context.Context, to Replacer, in In, options ...JobOptions) (Handle[Out], error) {
	handle := Handle[Out]{ID: t.id, Client: to}
	if t.id == "" {
		return handle, fmt.Errorf("%w: task %q has no ID; name the job to replace with WithID", ErrInvalid, t.name)
	}
	job, err := t.tracedJob(ctx, in, optional(options))
	if err != nil {
		return handle, err
	}
	receipt, err := to.Replace(ctx, job)
	if tx, inTx := to.(txSubmitter); inTx {
		tx.replaced = job.ID
		handle.Client = tx
	}
	if err != nil || receipt.Verdict == Stored || callerHasRunBefore(ctx) {
		return handle, err
	}
	if receipt.Verdict == AlreadyStored {
		status, err := to.Lookup(ctx, job.ID)
		equalJobWaits := status.State == StateStored && status.Worker == ""
		if err != nil || equalJobWaits {
			return handle, err
		}
	}
	return handle, fmt.Errorf("%w: job %q was not replaced, because it has started; "+
		"to run a task after the last of several changes, use the option Unique", ErrConflict, job.ID)
}

func (t Task[In, Out]) tracedJob(ctx context.Context, in In, options JobOptions) (Job, error) {
	job, err := t.Job(in, options)
	if err == nil {
		propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(job.Headers))
	}
	return job, err
}

// callerHasRunBefore reports whether the calling job may have made a submission in an earlier run,
// and must be able to go on.
func callerHasRunBefore(ctx context.Context) bool {
	call, ok := ctx.Value(handlerCallKey{}).(*handlerCall)
	return ok && call.hasRunBefore
}

// Handle refers to a task's job. You can also make one from the ID of an earlier job.
type Handle[Out any] struct {
	ID     string
	Client Submitter
}

// Result waits for the job and returns its result. The errors are those of Client.WaitResult, but it
// waits at least two minutes for an unavailable flow. A result that does not fit Out is ErrNoResult.
//
// If Client is from [InTx], it waits until ctx ends, also while the flow is down or does not know the job, as after a rollback.
// It then returns ErrConflict instead of the result of another job that had the ID first.
func (h Handle[Out]) Result(ctx context.Context) (out Out, err error) {
	output, err := h.Client.WaitResult(jobs.WithRetryLimit(ctx, 2*time.Minute), h.ID)
	if err != nil {
		return out, err
	}
	return decodeResult[Out](output)
}
