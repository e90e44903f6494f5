package workpulling

import (
	"math"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// State says where a job is. A job is in StateStored until it finishes, and meanwhile in one of four
// phases.
type State string

// The states.
const (
	StateStored       State = "stored"
	StateConfirmed    State = "confirmed"
	StateDeadLettered State = "dead-lettered"
	StateDropped      State = "dropped"
	StateCancelled    State = "cancelled"
	// StateUnknown is that of a batch's job whose record was gone before the batch learned how it ended.
	StateUnknown State = "unknown"
)

// The phases of StateStored.
const (
	PhaseScheduled State = "scheduled" // waits for its time, or for the end of a back-off
	PhaseBlocked   State = "blocked"   // is held back by its key or a limit
	PhaseRunnable  State = "runnable"  // waits for a worker
	PhaseRunning   State = "running"
)

// JobStatus describes a job without its payload.
type JobStatus struct {
	ID       string
	Sequence int64
	// Phase is empty unless State is StateStored.
	State, Phase State
	// BlockedBy says what a blocked or scheduled job waits for, other than its start time.
	// Worker says which worker has the job or has finished it.
	BlockedBy, Worker string
	// Attempts counts the failed attempts. Reason says why the last one failed, or why the job is a
	// dead letter.
	Attempts int
	Reason   string
	// Options have absolute times. A retry moves NotBefore to the end of its back-off.
	Options         JobOptions
	StoredAt        time.Time
	PayloadBytes    int
	CancelRequested bool
	// Type is the CloudEvents type, or empty for the default. StartedAt is that of the successful attempt.
	// In a flow without results or history, only the latest 4,096 successes have their times and their Worker.
	Type               string
	StartedAt, EndedAt time.Time

	// The other fields are set only by Lookup. Progress is what the running attempt last reported.
	Progress        Progress
	CheckpointBytes int
	// RunningSince is when the running attempt started.
	RunningSince time.Time
	// History has the last ten attempts, oldest first.
	History []FinishedAttempt
}

// Progress is what a handler gave to ReportProgress, and when.
type Progress struct {
	Percent float64
	Message string
	At      time.Time
}

// FinishedAttempt is one run of a job.
type FinishedAttempt struct {
	Number    int
	StartedAt time.Time
	Duration  time.Duration
	Worker    string
	// Outcome is confirmed, nacked, rejected, delayed, abandoned or handed-back.
	Outcome, Reason string
	// Output is the first KiB of a failed attempt's answer. It needs the right to read payloads.
	Output Output
	// Log needs the same right. It is zero if the attempt logged nothing, or the flow kept no logs.
	Log Log
}

// Log is the end of what an attempt printed or logged.
type Log struct {
	Text string
	// Size is the length of the whole log. Cut is set if Text lacks its start.
	Size int64
	Cut  bool
	// NotKept says why there is no text.
	NotKept string
}

// Output is a handler's answer.
type Output struct {
	ContentType string
	Body        []byte
}

// JobFilter selects one page of jobs. A zero field matches every job.
type JobFilter struct {
	// State is a state, a phase, or "retrying" for the unfinished jobs that have failed. "unfinished" means StateStored, and "succeeded" StateConfirmed.
	State State
	Key   string
	// IDPrefix is the start of the ID.
	IDPrefix string
	// Batch is the ID or the name of a batch. Its jobs are listed in the order in which they joined it.
	Batch string
	// After is the cursor that the previous page returned.
	After int64
	// Limit is 100 by default and at most 1,000. For CancelJobs, both are 10,000. RetryJobs does not stop at it.
	Limit int
	// Type is a CloudEvents type; "dev.workpulling.job" selects the jobs without one.
	Type string
	// Since selects the jobs that were stored or have ended at that time or later.
	Since time.Time
}

// KeyStatus counts the unfinished jobs of one key.
type KeyStatus struct {
	Key              string
	Waiting, Running int
	// DeadLetter is the sequence of the dead letter that blocks the key, or 0.
	DeadLetter int64
	// Failing is set while the key gets only part of the slots, because its jobs keep failing.
	Failing bool
}

// Cancellation says what Cancel achieved.
type Cancellation struct {
	// Cancelled is false while a worker may still run the job, which can then succeed.
	Cancelled bool
	// HandlerNotTold is always false, because every worker supports cancelling.
	HandlerNotTold bool
	// HangPolicy is "Restart" or "Disconnect" if ForceCancel applied it. After "Disconnect" the handler
	// may still run.
	HangPolicy string
}

// BulkCancellation says what CancelJobs achieved.
type BulkCancellation struct {
	// Cancelled jobs are over. Requested ones still run, and may succeed.
	Cancelled, Requested int
	// Next is the After of the following page, or 0 at the end.
	Next int64
}

func (f JobFilter) encode() *pb.JobFilter {
	filter := &pb.JobFilter{
		State: string(f.State), Key: f.Key, IdPrefix: f.IDPrefix, Type: f.Type, After: f.After, Limit: limit32(f.Limit),
	}
	if !f.Since.IsZero() {
		filter.Since = timestamppb.New(f.Since)
	}
	return filter
}

func limit32(limit int) int32 { return int32(min(max(limit, 0), math.MaxInt32)) }

func jobStatusOf(job *pb.JobStatus) JobStatus {
	progress := job.GetProgress()
	status := JobStatus{
		ID: job.GetMessageId(), Sequence: job.GetSequence(), State: State(job.GetState()), Phase: State(job.GetPhase()),
		BlockedBy: job.GetBlockedBy(), Worker: job.GetWorker(), Attempts: int(job.GetAttempts()), Reason: job.GetReason(),
		Options: JobOptions{
			NotBefore: timeOf(job.GetNotBefore()), Expires: timeOf(job.GetExpires()), Priority: Priority(job.GetPriority()), Key: job.GetKey(),
		},
		StoredAt: timeOf(job.GetStoredAt()), PayloadBytes: int(job.GetPayloadBytes()), CancelRequested: job.GetCancelRequested(),
		Progress:        Progress{Percent: progress.GetPercent(), Message: progress.GetMessage(), At: timeOf(progress.GetAt())},
		CheckpointBytes: int(job.GetCheckpointBytes()), RunningSince: timeOf(job.GetRunningSince()),
		Type: job.GetType(), StartedAt: timeOf(job.GetStartedAt()), EndedAt: timeOf(job.GetEndedAt()),
	}
	for _, a := range job.GetHistory() {
		log := a.GetLog()
		status.History = append(status.History, FinishedAttempt{
			Number: int(a.GetNumber()), StartedAt: timeOf(a.GetStartedAt()), Duration: a.GetDuration().AsDuration(),
			Worker: a.GetWorker(), Outcome: a.GetOutcome(), Reason: a.GetReason(), Output: outputOf(a.GetOutput()),
			Log: Log{Text: log.GetText(), Size: log.GetSize(), Cut: log.GetCut(), NotKept: log.GetNotKept()},
		})
	}
	return status
}

func outputOf(output *pb.JobOutput) Output {
	return Output{ContentType: output.GetContentType(), Body: output.GetBody()}
}

func timeOf(at *timestamppb.Timestamp) time.Time {
	if at == nil {
		return time.Time{}
	}
	return at.AsTime()
}
