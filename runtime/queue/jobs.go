package queue

import (
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Reschedule sets the earliest start of a stored job, earlier or later than before. It is ignored
// for any other job. It needs a FeatureQueue.
type Reschedule struct {
	JobRef
	// NotBefore also ends a protocol.Schedule.Held.
	NotBefore time.Time
	// Audit, unless empty, adds an AuditRunNow line if the time changes.
	Audit string
}

// Cancel records the request to cancel a stored job. It is ignored for any other job, except as
// DeadLetter says. It needs a FeatureQueue.
type Cancel struct {
	JobRef
	// Final also settles the job as cancelled. Until then a Confirm can still settle it.
	Final bool
	// DeadLetter makes a Final cancellation apply to a dead letter instead of a stored job.
	DeadLetter bool
	// Audit, unless empty, adds an AuditCancel line if this is the job's first request.
	Audit string
}

// Checkpoint replaces the checkpoint of a stored job; empty Data removes it. ReadJobs returns it with
// the job, also after a redrive, and it goes when the job is settled. It needs a FeatureQueue.
type Checkpoint struct {
	JobRef
	Data []byte
}

// ReadCheckpointBytes bounds the checkpoints of one ReadJobs. Its caller knows only the sizes of the payloads.
const ReadCheckpointBytes = 3 << 20

// MaxSubmitterBytes bounds StoreRequest.Submitter.
const MaxSubmitterBytes = 4096

// MaxHistory is how many attempts of a job are kept.
const MaxHistory = 10

// Attempt is one finished run of a job.
type Attempt struct {
	// Number is the delivery's attempt. It repeats after a delay or a redrive.
	Number    int
	StartedAt time.Time
	Duration  time.Duration
	// Worker is the name of the pod.
	Worker  string
	Outcome protocol.Outcome
	Reason  string
	// Output is the start of a failed attempt's answer. It is as confidential as the payload.
	Output protocol.Output
	// Parts are the end of the attempt's log and, for a success, the job's input, if the flow keeps them.
	history.Parts
}

// Completion says where and when a job has succeeded. A queue has it if the batch that confirmed the job
// had its result or its successful attempt.
type Completion struct {
	Worker string
	// StartedAt is zero if it is unknown.
	StartedAt, EndedAt time.Time
}

// JobAttempt appends to a job's history, which lasts as long as its id. Repeating one, with the same
// number and start, adds nothing. A queue that lacks room may drop history. It needs
// a FeatureQueue.
type JobAttempt struct {
	JobRef
	Attempt
}

// DeadKey is the key and the unique name of one dead letter. One of them may be 0.
type DeadKey struct {
	Key      protocol.KeyHash
	StoreSeq int64
	// Place and Unique are those of the job's protocol.Schedule.
	Place  int64
	Unique protocol.KeyHash
	// FailureJob is as protocol.IsFailureJob says. Legacy marks a unique job that died before format 7.
	FailureJob, Legacy bool
}

// JobInfo describes a job in any state, without its payload. A volatile queue may forget the
// StoredAt and Uncounted of a settled job.
type JobInfo struct {
	Row
	// Digest is that of the StoreRequest.
	Digest Digest
	// Status is one of the Status constants.
	Status string
	// Reason is why the last attempt failed, or why the job is a dead letter.
	Reason string
	// Since is when the job became a dead letter, or when its deduplication window started. A queue
	// may leave it zero for a confirmed job.
	Since time.Time
	Completion
	// Forgotten is set if the job is kept only for its result; see FeatureQueue. Its Digest may be zero.
	Forgotten bool
}

// JobDetails is what a queue keeps about a job besides its payload.
type JobDetails struct {
	JobInfo
	// Submitter is that of the first write. A queue may forget it when the job is confirmed or dropped.
	Submitter string
	// History has the attempts that started last, oldest first.
	History []Attempt
	// CheckpointBytes is the size of the checkpoint, or 0 if there is none.
	CheckpointBytes int
}

// JobScan selects the jobs of one call of FeatureQueue.ScanJobs.
type JobScan struct {
	// Status is one of the Status constants, and Key one key. Empty means any.
	Status, Key string
	// Type is a Row.Type. "dev.workpulling.job" also selects the jobs without one, and empty means any.
	Type string
	// After is the sequence to continue after.
	After int64
	// Limit is the most jobs to return, at least 1.
	Limit int
}

// MaxScan is the most jobs that one call of ScanJobs examines.
const MaxScan = 50_000
