package jobtext

import (
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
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
	MemberDropped   = "A dropped member of a batch keeps its final step held, and can no longer be redriven or edited. Only an SDK can then replace it."
	StepDropped     = "A dropped step does not run, and the results of its batch are no longer kept for it."
	StepNotCopied   = "A copy of a final step would belong to no batch. To run the step again, submit its batch under another name."
)

// BatchesForbidden follows a cancellation that has left some batches of its jobs.
const BatchesForbidden = "A fan-out goes on, because it is another account's. Ask an admin to repeat the cancellation."

// BatchesCancelled says that a cancellation includes the unfinished batches that its jobs have submitted.
func BatchesCancelled(batches int) string {
	return "The cancellation includes " + flowstate.Count(batches, "unfinished fan-out", "unfinished fan-outs") + ", with all members and any final step."
}

// BatchesStopped follows a cancellation that has included batches of its jobs.
func BatchesStopped(batches int) string {
	return "Cancelled " + flowstate.Count(batches, "fan-out", "fan-outs") + ", with the unfinished members, the dead letters and any final step."
}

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
