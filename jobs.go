package workpulling

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// ErrCannotForce refuses ForceCancel: the pool's hang policy is Wait, or the job's worker has none.
var ErrCannotForce = errors.New("workpulling: nothing was cancelled")

// jobClient has the operations on stored jobs that Producer and Client have in common. Besides the
// errors that each method names, all can return ErrUnavailable, ErrUnsupported, ErrInvalid and, in a
// Client, ErrForbidden. Those that take an ID can return ErrUnknown.
type jobClient struct {
	jobs jobs.Client
	life *lifecycle // nil in a Client
	flow string
	// allowWaitInJob lets the tasks of flow call WaitResult.
	allowWaitInJob bool
	failed         *failedBatches
}

// Capabilities returns the optional features of the producer and its queue, such as "scheduling".
func (c jobClient) Capabilities(ctx context.Context) ([]string, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.GetCapabilities(ctx, &pb.GetCapabilitiesRequest{})
	return response.GetCapabilities(), callError(ctx, err)
}

// Replace is Submit, but puts the job in the place of an earlier one with its ID that waits, was
// cancelled or is a dead letter. A job that a worker holds, or whose success is on record, is left alone:
// the verdict is then that of a repeat, and the error ErrConflict if the content differs.
func (c jobClient) Replace(ctx context.Context, job Job) (Receipt, error) {
	if job.Options.isUnique() {
		return Receipt{}, translated(errUniqueNeedsSubmit)
	}
	ctx, release := c.life.bound(ctx)
	defer release()
	wire := protocol.Job{MessageID: job.ID, Headers: job.Options.addTo(job.Headers), Payload: job.Payload}
	if err := wire.Validate(protocol.MaxPayloadBytes); err != nil {
		return Receipt{}, translated(err)
	}
	response, err := c.jobs.ReplaceJob(ctx, &pb.ReplaceJobRequest{MessageId: wire.MessageID, Headers: wire.Headers, Payload: wire.Payload})
	if err != nil {
		return Receipt{}, callError(ctx, err)
	}
	return Receipt{ID: job.ID, Sequence: response.GetSequence(), Verdict: verdicts[protocol.StoreVerdict(response.GetVerdict())]}, nil
}

// Lookup describes a job. A finished one is known until the deduplication window has passed, or for as
// long as its result is kept.
func (c jobClient) Lookup(ctx context.Context, id string) (JobStatus, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.GetJob(ctx, &pb.GetJobRequest{MessageId: id})
	return jobStatusOf(response), callError(ctx, err)
}

// ListJobs returns one page of jobs, in the order in which they were stored. next is the After of
// the following page, or 0 at the end. An empty page can have a successor.
func (c jobClient) ListJobs(ctx context.Context, filter JobFilter) (page []JobStatus, next int64, err error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.List(ctx, filter.Batch, filter.encode())
	for _, job := range response.GetJobs() {
		page = append(page, jobStatusOf(job))
	}
	return page, response.GetNext(), callError(ctx, err)
}

// ListKeys returns the keys that a dead letter blocks, and then those with the most jobs. A limit of
// 0 means 100, and at most 1,000 are returned.
func (c jobClient) ListKeys(ctx context.Context, limit int) ([]KeyStatus, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.ListKeys(ctx, &pb.ListKeysRequest{Limit: limit32(limit)})
	var keys []KeyStatus
	for _, k := range response.GetKeys() {
		keys = append(keys, KeyStatus{
			Key: k.GetKey(), Waiting: int(k.GetWaiting()), Running: int(k.GetRunning()), DeadLetter: k.GetDeadLetter(), Failing: k.GetFailing(),
		})
	}
	return keys, callError(ctx, err)
}

// ReadJob returns an unfinished job or a dead letter with its payload, or a success whose input the flow
// has kept. Otherwise it returns ErrFinished.
func (c jobClient) ReadJob(ctx context.Context, id string) (Job, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.GetPayload(ctx, &pb.GetPayloadRequest{MessageId: id})
	if err != nil {
		return Job{}, callError(ctx, err)
	}
	return Job{ID: id, Headers: response.GetHeaders(), Payload: response.GetPayload()}, nil
}

// Result returns what the handler of a confirmed job gave to SetResult. Otherwise it returns
// ErrNotFinished, ErrCancelled, a *DeadLetterError or ErrNoResult.
func (c jobClient) Result(ctx context.Context, id string) (Output, error) {
	return c.result(ctx, id, 0)
}

// WaitResult is Result, but waits for an unfinished job until ctx ends or the producer stops. Both
// are ErrUnavailable, after which the call can be repeated. If ctx has ended, the error also matches ctx.Err().
//
// In a task of the same flow, it does not wait without the option AllowWaitInJob. For an unfinished
// job, it returns an error of [Reject] instead.
func (c jobClient) WaitResult(ctx context.Context, id string) (Output, error) {
	if c.forbidsWait(ctx) {
		output, err := c.Result(ctx, id)
		if errors.Is(err, ErrNotFinished) {
			return Output{}, errWaitInJob
		}
		return output, err
	}
	for {
		if output, err := c.result(ctx, id, jobs.MaxWait); !errors.Is(err, ErrNotFinished) {
			return output, err
		}
	}
}

// errWaitInJob rejects the task, because a retry would submit its children again, and fail again.
var errWaitInJob = Reject(errors.New("workpulling: a task must not wait for jobs of its own flow, because the pool stops once all slots do so; " +
	"use Task.Batch with a final step, or set the client's option AllowWaitInJob"))

func (c jobClient) forbidsWait(ctx context.Context) bool {
	job := CurrentJob(ctx)
	return job.ID != "" && job.Flow == c.flow && !c.allowWaitInJob
}

func (c jobClient) result(ctx context.Context, id string, wait time.Duration) (Output, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.GetResult(ctx, &pb.GetResultRequest{MessageId: id, Wait: durationpb.New(wait)})
	return outputOf(response), callError(ctx, err)
}

// Cancel cancels a job and the batches that it has submitted, and returns when the request is durable. It can be
// repeated, and returns ErrFinished if the job had ended in another way and left no batch to cancel. The reason is for the audit trail.
func (c jobClient) Cancel(ctx context.Context, id, reason string) (Cancellation, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.CancelJob(ctx, &pb.CancelJobRequest{MessageId: id, Reason: protocol.ClipReason(reason)})
	return Cancellation{Cancelled: response.GetCancelled()}, callError(ctx, err)
}

// ForceCancel is Cancel, and applies the pool's hang policy to a running handler at once. It needs the
// verb cancel. After ErrCannotForce nothing has changed.
func (c jobClient) ForceCancel(ctx context.Context, id, reason string) (Cancellation, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.CancelJob(ctx, &pb.CancelJobRequest{MessageId: id, Reason: protocol.ClipReason(reason), Force: true})
	return Cancellation{Cancelled: response.GetCancelled(), HangPolicy: response.GetHangPolicy()}, callError(ctx, err)
}

// CancelJobs cancels one page of jobs. The filter must not be empty;
// StateStored matches every unfinished job.
func (c jobClient) CancelJobs(ctx context.Context, filter JobFilter, reason string) (BulkCancellation, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.CancelMatching(ctx, filter.Batch, filter.encode(), protocol.ClipReason(reason))
	return BulkCancellation{
		Cancelled: int(response.GetCancelled()), Requested: int(response.GetRequested()), Next: response.GetNext(),
	}, callError(ctx, err)
}

// RunNow ends a job's delay or back-off, or returns ErrFinished. Keys and limits still apply.
func (c jobClient) RunNow(ctx context.Context, id, reason string) error {
	ctx, release := c.life.bound(ctx)
	defer release()
	_, err := c.jobs.RunJob(ctx, &pb.RunJobRequest{MessageId: id, Reason: protocol.ClipReason(reason)})
	return callError(ctx, err)
}

// Retry redrives a dead letter, ends the back-off of a job that has failed, or releases a held final step. Any
// other unfinished job keeps its start time, and a finished one is ErrFinished. The app's own jobs need no further right.
func (c jobClient) Retry(ctx context.Context, id, reason string) error {
	ctx, release := c.life.bound(ctx)
	defer release()
	_, err := c.jobs.RetryJob(ctx, &pb.RetryJobRequest{MessageId: id, Reason: protocol.ClipReason(reason)})
	return callError(ctx, err)
}

// RetryJobs is Retry for all jobs that match a filter, whose State must be "retrying" or StateDeadLettered.
// It returns how many it has retried, also with an error. If the caller may not retry the jobs of schedules
// and other accounts, it retries its own and then returns ErrForbidden.
func (c jobClient) RetryJobs(ctx context.Context, filter JobFilter, reason string) (retried int, err error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	var forbidden int64
	for more := true; more; more = filter.After != 0 {
		request := &pb.RetryMatchingJobsRequest{Filter: filter.encode(), Batch: filter.Batch, Reason: protocol.ClipReason(reason)}
		page, err := c.jobs.RetryMatchingJobs(ctx, request)
		if err != nil {
			return retried, callError(ctx, err)
		}
		retried += int(page.GetRetried())
		forbidden += page.GetForbidden()
		filter.After = page.GetNext()
	}
	if forbidden > 0 {
		return retried, fmt.Errorf("%w: retried %d of the jobs, but not %d from schedules or other accounts, which need the verb update; "+
			"an admin can use `workpulling jobs retry`", ErrForbidden, retried, forbidden)
	}
	return retried, nil
}

// JobCounts are the unfinished jobs by their phase, and the dead letters.
type JobCounts struct {
	Scheduled, Blocked, Runnable, Running, DeadLetters int64
}

// Counts counts the jobs of one type, such as a task's name, or those of the whole flow if jobType is empty.
func (c jobClient) Counts(ctx context.Context, jobType string) (JobCounts, error) {
	n, err := c.jobs.CountJobs(ctx, &pb.CountJobsRequest{Type: jobType})
	return JobCounts{
		Scheduled: n.GetScheduled(), Blocked: n.GetBlocked(), Runnable: n.GetRunnable(), Running: n.GetRunning(),
		DeadLetters: n.GetDeadLetters(),
	}, callError(ctx, err)
}

// Erase removes the input, logs, attempts and result of a job that has succeeded, or was cancelled or dropped.
// Its ID still prevents a second run. Erase needs the verb erase, also for the caller's own job. It returns
// ErrNotFinished for an unfinished job, and a *DeadLetterError for a dead letter.
func (c jobClient) Erase(ctx context.Context, id, reason string) error {
	ctx, release := c.life.bound(ctx)
	defer release()
	_, err := c.jobs.EraseJob(ctx, &pb.EraseJobRequest{MessageId: id, Reason: protocol.ClipReason(reason)})
	return callError(ctx, err)
}

// DeadLetter is a job that failed permanently and waits for Redrive or Drop.
type DeadLetter struct {
	ID           string
	Sequence     int64
	PayloadBytes int
	Attempts     int
	// Reason and Since say why and when the job became a dead letter.
	Reason string
	Since  time.Time
	// Type is as in JobStatus.
	Type string
}

// ListDeadLetters returns one page of the dead letters with a sequence above after. next is the after
// of the following page, which may be empty, or 0 at the end. A limit of 0 means 100, and at most
// 1,000 are returned.
func (c jobClient) ListDeadLetters(ctx context.Context, after int64, limit int) (page []DeadLetter, next int64, err error) {
	response, err := c.jobs.ListDeadLetters(ctx, &pb.ListDeadLettersRequest{After: after, Limit: limit32(limit)})
	for _, l := range response.GetDeadLetters() {
		page = append(page, DeadLetter{
			ID: l.GetMessageId(), Sequence: l.GetSequence(), PayloadBytes: int(l.GetPayloadBytes()),
			Attempts: int(l.GetAttempts()), Reason: l.GetReason(), Since: timeOf(l.GetSince()), Type: l.GetType(),
		})
	}
	return page, response.GetNext(), callError(ctx, err)
}

// Redrive gives a dead letter new attempts, so that it no longer blocks its key. It returns
// ErrUnknown if the job is not a dead letter, or no longer one. The reason is for the audit trail.
func (c jobClient) Redrive(ctx context.Context, id, reason string) error {
	ctx, release := c.life.bound(ctx)
	defer release()
	_, err := c.jobs.RedriveDeadLetter(ctx, &pb.DeadLetterRequest{MessageId: id, Reason: protocol.ClipReason(reason)})
	return decisionError(ctx, id, err)
}

// Drop deletes a dead letter permanently, with its logs and attempts. It is otherwise like Redrive.
func (c jobClient) Drop(ctx context.Context, id, reason string) error {
	ctx, release := c.life.bound(ctx)
	defer release()
	_, err := c.jobs.DropDeadLetter(ctx, &pb.DeadLetterRequest{MessageId: id, Reason: protocol.ClipReason(reason)})
	return decisionError(ctx, id, err)
}
