package workpulling

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// ErrUnknownBatch means that no job has joined a batch, or that it was removed with its results.
var ErrUnknownBatch = errors.New("workpulling: unknown batch")

// BatchState says whether a batch has finished.
type BatchState string

// The states of a batch.
const (
	BatchOpen     BatchState = "open"     // more jobs may follow
	BatchClosed   BatchState = "closed"   // no more jobs follow, but some have not finished
	BatchComplete BatchState = "complete" // it is closed, and no job is left to run
)

// Batch describes a named group of jobs.
type Batch struct {
	// ID is the owner's account, a "|" and the Name.
	ID, Name string
	State    BatchState
	// Total counts the jobs, and the other numbers those in each State.
	Total, Stored, Confirmed, DeadLettered, Dropped, Cancelled, Unknown int64
	// JobsPerSecond is how fast jobs have ended lately, and TimeLeft how long the stored ones take at
	// that rate. Both are 0 until a job has ended, and when none is stored. TimeLeft is also 0 while
	// a block, retries or a delay rule that time out.
	JobsPerSecond          float64
	TimeLeft               time.Duration
	CreatedAt, CompletedAt time.Time
	// FinalStep is zero if the batch has none.
	FinalStep FinalStep
}

// FinalStep describes the job that runs after a batch.
type FinalStep struct {
	ID string
	// State is one of the Step constants until the step is released, and then that of its job.
	State State
	// HeldBy is the ID of the first member that holds the step.
	HeldBy string
}

// The states of a final step that is not released.
const (
	StepWaiting State = "waiting" // waits for members that have not finished
	StepHeld    State = "held"    // a member has ended without success, or was not repeated; RunNow releases the step
	StepMissing State = "missing" // the submitter has stopped before it stored the step
)

// BatchResult is the outcome of one job of a batch.
type BatchResult struct {
	ID    string
	State State
	// Reason says why the job is a dead letter, or why a confirmed job has no Output.
	Reason string
	Output Output
}

// AddToBatch makes submitted jobs members of the caller's batch of that name, which it creates or
// reopens. It can be repeated, and leaves out the jobs that have a batch. Call it within the
// deduplication window, or before Acknowledge, because it also leaves out forgotten jobs.
func (c jobClient) AddToBatch(ctx context.Context, name string, receipts ...Receipt) error {
	ctx, release := c.life.bound(ctx)
	defer release()
	for part := range slices.Chunk(receipts, jobs.MaxPage) {
		request := &pb.AddToBatchRequest{Batch: name}
		for _, r := range part {
			request.Jobs = append(request.Jobs, &pb.BatchJob{MessageId: r.ID, Sequence: r.Sequence})
		}
		if _, err := c.jobs.AddToBatch(ctx, request); err != nil {
			return callError(ctx, err)
		}
	}
	return nil
}

// CloseBatch says that no more jobs follow, so that the batch can complete. Here and in the other
// methods, batch is a Batch.ID or the name of the caller's own batch; the error can be ErrUnknownBatch.
func (c jobClient) CloseBatch(ctx context.Context, batch string) (Batch, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.CloseBatch(ctx, &pb.BatchRequest{Batch: batch})
	return batchOf(response), callError(ctx, err)
}

// LookupBatch describes a batch.
func (c jobClient) LookupBatch(ctx context.Context, batch string) (Batch, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.GetBatch(ctx, &pb.BatchRequest{Batch: batch})
	return batchOf(response), callError(ctx, err)
}

// ListBatches returns one page of batches, the newest first. It pages like ListDeadLetters.
func (c jobClient) ListBatches(ctx context.Context, after int64, limit int) (page []Batch, next int64, err error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	response, err := c.jobs.ListBatches(ctx, &pb.ListBatchesRequest{After: after, Limit: limit32(limit)})
	for _, b := range response.GetBatches() {
		page = append(page, batchOf(b))
	}
	return page, response.GetNext(), callError(ctx, err)
}

// CancelBatch cancels the unfinished jobs of a batch and its final step. After an error, repeat the call.
func (c jobClient) CancelBatch(ctx context.Context, batch, reason string) error {
	if batch == "" {
		return fmt.Errorf("%w: name the batch to cancel", ErrInvalid)
	}
	for filter := (JobFilter{Batch: batch}); ; {
		done, err := c.CancelJobs(ctx, filter, reason)
		if err != nil || done.Next == 0 {
			return err
		}
		filter.After = done.Next
	}
}

// RedriveBatch redrives the dead letters of a batch, and returns how many, also after an error. Repeat
// the call then, for the others.
func (c jobClient) RedriveBatch(ctx context.Context, batch, reason string) (redriven int, err error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	for request := (&pb.RedriveBatchRequest{Batch: batch, Reason: protocol.ClipReason(reason)}); ; {
		response, err := c.jobs.RedriveBatch(ctx, request)
		redriven, request.After = redriven+int(response.GetRedriven()), response.GetNext()
		if err != nil || request.After == 0 {
			return redriven, callError(ctx, err)
		}
	}
}

// BatchResults yields the outcome of each job of a batch, in the order in which they joined it. It does
// not wait for those in StateStored. It ends after an error, which is ErrNoResult if jobs were missing.
func (c jobClient) BatchResults(ctx context.Context, batch string) iter.Seq2[BatchResult, error] {
	return func(yield func(BatchResult, error) bool) {
		ctx, release := c.life.bound(ctx)
		defer release()
		var count int64
		for request := (&pb.ListBatchResultsRequest{Batch: batch, Limit: jobs.MaxPage}); ; {
			response, err := c.jobs.ListBatchResults(ctx, request)
			if err != nil {
				yield(BatchResult{}, callError(ctx, err))
				return
			}
			for _, r := range response.GetResults() {
				result := BatchResult{ID: r.GetMessageId(), State: State(r.GetState()), Reason: r.GetReason() + r.GetError(), Output: outputOf(r.GetOutput())}
				if !yield(result, nil) {
					return
				}
			}
			count += int64(len(response.GetResults()))
			request.After = response.GetNext()
			if request.After != 0 {
				continue
			}
			if count < response.GetTotal() {
				yield(BatchResult{}, fmt.Errorf("%w: batch %q has %d jobs, but only %d were listed", ErrNoResult, batch, response.GetTotal(), count))
			}
			return
		}
	}
}

func batchOf(b *pb.BatchStatus) Batch {
	step := b.GetFinalStep()
	return Batch{
		ID: b.GetId(), Name: b.GetName(), State: BatchState(b.GetState()), Total: b.GetTotal(),
		Stored: b.GetStored(), Confirmed: b.GetConfirmed(), DeadLettered: b.GetDeadLettered(),
		Dropped: b.GetDropped(), Cancelled: b.GetCancelled(), Unknown: b.GetUnknown(),
		JobsPerSecond: b.GetJobsPerSecond(), TimeLeft: b.GetTimeLeft().AsDuration(),
		CreatedAt: timeOf(b.GetCreatedAt()), CompletedAt: timeOf(b.GetCompletedAt()),
		FinalStep: FinalStep{ID: step.GetMessageId(), State: State(step.GetState()), HeldBy: step.GetHeldBy()},
	}
}
