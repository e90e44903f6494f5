package jobs

import (
	"fmt"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Problem is why a job's state rules an operation out. It is the slug of the HTTP problem type.
type Problem string

const (
	NotFinished     Problem = "not-finished"
	AlreadyFinished Problem = "already-finished"
	Mismatch        Problem = "id-reused"
	NoCredit        Problem = "no-credit"
	Suspended       Problem = "suspended"
	NoSuchBatch     Problem = "no-such-batch"
	AmbiguousBatch  Problem = "ambiguous-batch"
	BatchCancelled  Problem = "batch-cancelled"
	BatchSealed     Problem = "batch-sealed"
	CannotForce     Problem = "cannot-force"
	DeadLettered    Problem = "dead-lettered"
	Cancelled       Problem = "cancelled"
	Damaged         Problem = "damaged"
	FailureJobOwed  Problem = "failure-job-owed"
	ResultsOff      Problem = "results-off"
	ResultExpired   Problem = "result-expired"
	ResultTooLarge  Problem = "result-too-large"
	ResultOmitted   Problem = "result-omitted"
)

const resultsOff = "the flow keeps no results; spec.results, or Results in the Go API, turns them on"

// Error is a Problem with a text for people. For DeadLettered, the text is the job's reason.
type Error struct {
	Problem Problem
	Text    string
	Job     queue.JobRef
}

func (e *Error) Error() string { return e.Text }

func finished(ref queue.JobRef, status string) error {
	return &Error{AlreadyFinished, "the job has finished; its state is " + status, ref}
}

// noResult explains why a job has no stored result.
func noResult(job queue.JobInfo) error {
	switch job.Status {
	case queue.StatusStored:
		return &Error{NotFinished, "the job has not finished yet", job.JobRef}
	case queue.StatusCancelled:
		return &Error{Cancelled, "the job was cancelled", job.JobRef}
	case queue.StatusDeadLettered:
		return &Error{DeadLettered, job.Reason, job.JobRef}
	case queue.StatusDropped:
		return &Error{DeadLettered, "dropped", job.JobRef}
	default:
		return &Error{
			ResultExpired, "the job succeeded, but its result is past the flow's retention, was removed to make room, was erased, or was never kept",
			job.JobRef,
		}
	}
}

// omission explains why a stored result has no body, or returns nil.
func omission(result *queue.StoredResult) error {
	switch kind, detail := result.Omitted.Split(); kind {
	case "":
		return nil
	case queue.OmittedByHandler:
		return &Error{ResultOmitted, "the job succeeded, but its handler could not return the result: " + detail, result.JobRef}
	case queue.OmittedTooLarge:
		return &Error{
			ResultTooLarge, fmt.Sprintf("the job succeeded, but its result of %d bytes exceeds the maxResultBytes in effect", result.Size), result.JobRef,
		}
	case queue.OmittedDamaged:
		return &Error{ResultOmitted, "the job succeeded, but its stored result is damaged", result.JobRef}
	case queue.OmittedQueueFull:
		return &Error{ResultOmitted, "the job succeeded, but the queue had no room for its result", result.JobRef}
	default:
		return &Error{
			ResultOmitted, "the job succeeded, but its worker does not support results, or received the job before the flow kept them", result.JobRef,
		}
	}
}
