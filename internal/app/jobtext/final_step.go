package jobtext

import (
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// These sentences say what a person's action means for a final step.
const (
	StepReleased    = "A released step runs without the results of the members that have not succeeded, and with those of all others, including any copies."
	StepCancelled   = "A cancelled step does not run, even if every member of its batch succeeds later."
	MemberCancelled = "A cancelled member of a batch holds its final step, until you replace the member, or release or cancel the step."
	StepNotCopied   = "A copy of a final step would belong to no batch. To run the step again, submit its batch under another name."
)

// WaitsForBatch reports whether a job is a final step that has not been released. Unlike a step in a
// back-off, it has no start time.
func WaitsForBatch(job client.Job) bool {
	return waits.IsFinalStep(job.ID) && job.Phase == waits.Scheduled && job.NotBefore.IsZero()
}

// Unreleased is WaitsForBatch for the step of a client.Batch.
func Unreleased(step client.FinalStep) bool {
	return step.State == jobjson.StepWaiting || step.State == jobjson.StepHeld
}

// InProgress reports whether a batch's members or its final step can still end without a person.
func InProgress(b client.Batch) bool {
	stepInProgress := b.FinalStep.Unfinished() && b.FinalStep.State != jobjson.StepHeld
	return b.State != batches.StateComplete || stepInProgress
}

// Succeeded reports whether every member of a batch has succeeded, and its final step if it has one.
func Succeeded(b client.Batch) bool {
	stepSucceeded := b.FinalStep.State == "" || b.FinalStep.State == queue.StatusConfirmed
	return b.Counts.Confirmed == b.Total && stepSucceeded && b.FinalStep.ReleasedWithout == 0
}
