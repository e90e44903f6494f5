package jobs

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
)

// FlowState returns what a producer does as a whole.
func FlowState(s endpoint.ProducerStats) string {
	switch {
	case s.Failure != nil || s.Phase == delivery.PhaseFailed:
		return runtimeconfig.StateFailed
	case s.Phase == delivery.PhaseLoading:
		return runtimeconfig.StateLoading
	case s.Intake.Open && s.Intake.Dispatch:
		return runtimeconfig.StateRunning
	case s.Intake.Dispatch:
		return runtimeconfig.StateDraining
	default:
		return runtimeconfig.StateSuspended
	}
}

// fullCause returns why a running flow's queue is full or was within the last minute. It is nil if
// the queue has another fault now, so that the cause does not hide it.
func fullCause(s endpoint.ProducerStats) error {
	stillFull := s.QueueFull && (s.QueueLacksMemory || !errors.Is(s.RecentlyFull, queue.ErrNoMemory))
	if s.Phase == delivery.PhaseRunning && (s.QueueAvailable || stillFull) {
		return s.RecentlyFull
	}
	return nil
}

// maxQuarantined bounds how many quarantined workers a report names.
const maxQuarantined = 100

// replacementTimeout is how long an idle worker may wait for its replacement before that is a
// problem. It covers a change of the operator's leader.
const replacementTimeout = 30 * time.Second

// Report returns the facts from which the package flowstate decides. Ages are whole seconds.
func Report(s endpoint.ProducerStats) *protocolv1.FlowStats {
	out := &protocolv1.FlowStats{
		Session: s.Session, Epoch: uint64(s.Epoch), State: FlowState(s),
		BacklogJobs: int64(s.BacklogJobs + s.DelayedJobs), BacklogBytes: s.BacklogBytes, InFlight: int64(s.InFlight),
		DeadLetters: s.DeadLetters, OldestBacklogAgeSeconds: int64(s.OldestBacklogAge / time.Second), FreeDemand: int64(s.FreeDemand),
		AcceptedTotal: s.Accepted, ConfirmedTotal: s.Confirmed, RedeliveredTotal: s.Redelivered, LostVolatileTotal: uint64(max(s.LostVolatile, 0)),
		QueueAvailable: s.QueueAvailable, QueueMessage: s.QueueMessage, CreditWithheld: s.CreditWithheld, BacklogFull: s.BacklogFull,
		QueueFormat: s.QueueFormat, OrphanedJobs: s.Orphans, EvictedResults: s.EvictedResults,
		OwedFailureJobs: int64(s.OwedFailureJobs),
		Watermark:       s.Watermark, StallMessage: s.Stall, Level: protocol.Level,
		KeyFailure: s.KeyFailure, TimingOutJob: s.TimingOutJob, TimingOutPool: s.TimingOutPool,
		FailingJob: s.FailingJob, FailingJobRetrySeconds: int64(s.FailingJobRetriedFor / time.Second), DelayReason: s.DelayReason,
		FailingJobType: s.FailingJobFailure.Type, FailingJobReason: protocol.WithoutResponse(s.FailingJobFailure.Reason),
		LastAttemptJob: s.LastAttemptJob, LastAttemptWorker: s.LastAttemptWorker, HistoryLoss: int64(s.HistoryLoss),
		HeldSteps: int64(s.HeldSteps), ResultsAtRisk: s.ResultsAtRisk, WaitingSuspect: s.WaitingSuspect, UnexplainedWorkers: s.UnexplainedWorkers,
		IncompleteBatch: s.IncompleteBatch, IncompleteBatches: int64(s.IncompleteBatches),
		Jobs: &protocolv1.JobCounts{
			Scheduled: int64(s.Jobs.Scheduled), Blocked: int64(s.Jobs.Blocked), Runnable: int64(s.Jobs.Runnable), Running: int64(s.Jobs.Running),
			WantedSlots: int64(s.WantedSlots), Outage: s.Outage, BlockedKeys: int64(s.BlockedKeys),
			FailingKeys: int64(s.FailingKeys), FullKeys: int64(s.FullKeys), Retrying: int64(s.RetryingJobs), Waits: s.Waits[:],
		},
	}
	out.ShortenedWindowSeconds = int64(s.ShortenedWindow / time.Second)
	out.DamagedMetadata = int64(s.DamagedMetadata)
	reportTasks(out, s.Stats)
	if s.HeldSteps > 0 {
		out.HeldStep = heldStepOf(s.HeldStep)
	}
	if s.LoadProgress != "" && s.QueueAvailable {
		out.QueueMessage = s.LoadProgress
	} else if s.LoadProgress != "" {
		out.QueueMessage += " (loading again: " + s.LoadProgress + ")"
	}
	if k := s.TroubledKeys; k != (delivery.TroubledKeys{}) {
		out.TroubledKeys = &protocolv1.TroubledKeys{Failing: k.Failing, Full: k.Full, Blocked: k.Blocked, Hung: k.Hung, HungWorker: k.HungWorker}
	}
	switch full := fullCause(s); {
	case s.QueueLacksMemory:
		out.QueueCode = runtimeconfig.QueueNoMemory
	case full != nil:
		out.QueueAvailable = false
		out.QueueCode = runtimeconfig.QueueFull
		out.QueueMessage = cmp.Or(s.QueueMessage, full.Error())
		if errors.Is(full, queue.ErrNoMemory) {
			out.QueueCode = runtimeconfig.QueueNoMemory
		}
	}
	out.FailureStage, out.FailureCode, out.FailureReason = failureOf(s)
	for _, b := range s.Bindings {
		out.Workers = append(out.Workers, &protocolv1.BoundWorker{
			PodUid: b.Worker.PodUID, PodName: b.Worker.PodName, Pool: b.Worker.Pool,
			InFlight: int32(b.InFlight), Started: int32(b.Started), Draining: b.Draining,
			Revision: b.Worker.Revision, OutOfMemory: b.OutOfMemory, RestartWanted: b.RestartWanted, Level: int32(b.Level),
			Replace: uint32(b.Replace), ReplaceOverdue: b.AwaitsReplacementFor >= replacementTimeout,
			BrokenReason: b.BrokenReason, PauseReason: b.PauseReason, AwaitedJob: s.Rollouts.AwaitedJobs[b.Worker.PodUID],
		})
	}
	out.Executions = map[string]*protocolv1.Executions{}
	for pool, e := range s.Executions {
		out.Executions[pool] = &protocolv1.Executions{Count: e.Count, Microseconds: e.Microseconds, Failed: e.Failed, RunningFor: e.RunningFor[:]}
	}
	for _, r := range s.Rollouts.Records {
		out.Revisions = append(out.Revisions, &protocolv1.RevisionRecord{
			Pool: r.Pool, Revision: r.Revision, Succeeded: r.Succeeded, FailedJobs: uint32(r.FailedJobs), FinishedElsewhere: r.FinishedElsewhere, Steady: r.Steady,
		})
	}
	for _, r := range s.Paused {
		out.PausedRevisions = append(out.PausedRevisions, &protocolv1.PausedRevision{
			Pool: r.Pool, Revision: r.Revision, Failures: int64(r.Failures), Reason: r.Reason,
		})
	}
	for _, q := range s.Quarantined[:min(len(s.Quarantined), maxQuarantined)] {
		out.QuarantinedWorkers = append(out.QuarantinedWorkers, &protocolv1.QuarantinedWorker{
			PodUid: q.Worker.PodUID, PodName: q.Worker.PodName, Pool: q.Worker.Pool, Flapping: q.Flapping,
		})
	}
	return out
}

func heldStepOf(step batches.HeldStep) *protocolv1.HeldStep {
	held := &protocolv1.HeldStep{Batch: step.Batch, Surplus: step.Hold.Surplus}
	if member := step.Hold.Member; member.State == queue.StatusDeadLettered {
		held.DeadLetter = member.ID
	} else {
		held.LostMember = member.ID
		held.LostState = member.State
	}
	return held
}

// failureOf is the end of the delivery, or else what keeps the queue from it for a minute already and may yet heal.
func failureOf(s endpoint.ProducerStats) (stage, code, reason string) {
	switch {
	case s.Failure != nil:
		if s.Failure.Cause != nil {
			reason = s.Failure.Cause.Error()
		}
		return string(s.Failure.Stage), FailureCode(*s.Failure), reason
	case s.LoadFailing:
		return string(delivery.StageLoad), "", s.QueueError
	case s.IsolatedConfirms > 0:
		return string(delivery.StageConfirm), "", strings.TrimSuffix("confirmations cannot be written: "+s.QueueError, ": ")
	}
	return "", "", ""
}

// FailureCode names the cause of a failure for the operator.
func FailureCode(failure delivery.Failed) string {
	switch {
	case errors.Is(failure.Cause, queue.ErrUnsupportedFormat):
		return runtimeconfig.FailureFormat
	case errors.As(failure.Cause, new(*queue.RegressedError)):
		return runtimeconfig.FailureRegressed
	case failure.Stage == delivery.StageProtocol:
		return runtimeconfig.FailureProtocol
	case errors.Is(failure.Cause, queue.ErrFenced):
		return runtimeconfig.FailureFenced
	case errors.Is(failure.Cause, queue.ErrConflict):
		return runtimeconfig.FailureConflict
	}
	return ""
}
