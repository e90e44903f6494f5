package endpoint

import (
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// JobQuery selects jobs for ListJobs and CancelJobs. A zero field matches every job.
type JobQuery struct {
	// State is a delivery.JobPhase, one of the queue's Status constants or, in a list, jobjson.StateRetrying.
	State string
	Key   string
	// IDPrefix is the start of the full id.
	IDPrefix string
	// After is the sequence to continue after.
	After int64
	// Limit is the most jobs of one page.
	Limit int
	// Type is a CloudEvents type. The default type also selects the jobs without one.
	Type string
	// Since selects the jobs that were stored or have ended at that time or later.
	Since time.Time
}

// JobSummary is one job of a list. The Worker of an unfinished job is the one that holds it.
type JobSummary struct {
	queue.JobInfo
	// Phase, Wait, BlockedBy and DelayReason are empty unless the job's status is queue.StatusStored.
	Phase     delivery.JobPhase
	Wait      waits.Reason
	BlockedBy string
	// DelayReason says why the handler delayed a job that now waits. It is not stored.
	DelayReason string
	// Arguments is the start of the job's data. Only a search sets it.
	Arguments string
}

// InState reports whether the job fits a JobQuery's State.
func (j *JobSummary) InState(state string) bool {
	if state == jobjson.StateRetrying {
		return j.Retrying()
	}
	return state == "" || state == j.Status || state == string(j.Phase)
}

// Retrying reports whether the job is unfinished and has failed, even if that used no attempt.
func (j *JobSummary) Retrying() bool {
	return j.Status == queue.StatusStored && (j.Attempts > 0 || j.Reason != "")
}

// JobPage is one page of a list. It can be empty and still have a successor.
type JobPage struct {
	Jobs []JobSummary
	// Next is the After of the following page, or 0 at the end.
	Next int64
	// Incomplete is set if results were evicted from the time that the list covers. Their jobs may
	// be missing.
	Incomplete bool
}

// JobDetails is all that is known about a job, apart from its payload and result.
type JobDetails struct {
	queue.JobDetails
	JobProgress
}

// KeySummary describes the stored jobs of one key.
type KeySummary struct {
	Key              string
	Waiting, Running int
	// DeadLetter is the sequence of the dead letter that blocks the key, or 0.
	DeadLetter int64
	// Failing is set while the key gets only part of the slots, because its jobs keep failing.
	Failing bool
}

// Cancellation says what a request to cancel a job achieved. The request is durable.
type Cancellation struct {
	// Status is queue.StatusCancelled, or queue.StatusStored while a worker may still run the job. Any
	// other status says how the job had ended before.
	Status string
	// HangPolicy is the policy that ForceCancel applied, or empty if no worker held the job.
	HangPolicy protocol.HangPolicy
}

// BulkCancellation says what one page of a bulk cancellation achieved.
type BulkCancellation struct {
	// Cancelled jobs are over. Requested ones still run, and may succeed.
	Cancelled, Requested int
	// Next is the After of the following page, or 0 at the end.
	Next int64
}

// JobProgress is the state of an unfinished job beyond what the queue stores. It is kept in memory,
// so a restart of the producer resets it.
type JobProgress struct {
	// Worker is the name of the pod that holds the job. Running is true once it reported the start.
	Worker  string
	Running bool
	// RunningSince is when this producer learnt of the start, or the zero time.
	RunningSince time.Time
	// LastFailure, LastWorker and FailedAt say why, where and when the latest try failed.
	LastFailure, LastWorker string
	FailedAt                time.Time
	// NextTry is when the job's back-off ends, or the zero time if it is not in one.
	NextTry time.Time
	// RetriesEnd estimates when a job that keeps failing becomes a dead letter, or is the zero time.
	RetriesEnd time.Time
	// Phase and BlockedBy say why a stored job has not finished.
	Phase     delivery.JobPhase
	BlockedBy string
	// Reported is the zero value unless the running attempt has reported progress.
	Reported ReportedProgress
}

// ReportedProgress is what the running attempt last reported, and when.
type ReportedProgress struct {
	protocol.Progress
	At time.Time
}
