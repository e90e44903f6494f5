package flowstate

import (
	"maps"
	"slices"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// row is one kind of problem that a report can show.
type row struct {
	reasons []string
	// condition is the flow's condition for the problem. Without one, the flow's status omits it.
	condition string
	// A row has either find, or ofSource, which is called for each source.
	find     func(Flow, *protocolv1.FlowStats) Problem
	ofSource func(Flow, *protocolv1.SourceStatus) Problem
}

// table has the most urgent problem first. Every view of a flow derives from it.
var table = []row{
	{condition: v1alpha1.ConditionQueueAvailable, find: Flow.QueueProblem, reasons: []string{
		v1alpha1.ReasonConnectionSecretMissing, v1alpha1.ReasonQueueForeign, v1alpha1.ReasonQueueLocked,
		v1alpha1.ReasonInsufficientMemory, v1alpha1.ReasonQueueFull, v1alpha1.ReasonStoreUnavailable, v1alpha1.ReasonQueueLoading,
	}},
	{condition: v1alpha1.ConditionDeliveryFailed, find: Flow.Failure, reasons: slices.AppendSeq([]string{
		v1alpha1.ReasonLoadFailed, v1alpha1.ReasonQueueFormatUnsupported, v1alpha1.ReasonQueueRegressed, v1alpha1.ReasonProtocolViolation,
	}, maps.Keys(failedWrites))},
	{reasons: []string{v1alpha1.ReasonJobsStalled}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.stall},
	{ofSource: Flow.sourceFailure},
	{ofSource: Flow.ReadAheadBlocked},
	{find: Flow.lostOutbox},
	{find: anyFlow(operatorUnreachable)},
	{reasons: []string{v1alpha1.ReasonVolumeNearlyFull}, condition: v1alpha1.ConditionQueueAvailable, find: Flow.nearlyFull},
	{reasons: []string{v1alpha1.ReasonConnectionChangeFailed}, condition: v1alpha1.ConditionQueueAvailable, find: Flow.connectionChange},
	{reasons: []string{v1alpha1.ReasonMetadataDamaged}, condition: v1alpha1.ConditionQueueAvailable, find: Flow.damagedMetadata},
	{reasons: []string{v1alpha1.ReasonOldSnapshot}, condition: v1alpha1.ConditionQueueAvailable, find: anyFlow(heldSnapshot)},
	{reasons: []string{v1alpha1.ReasonKeysBlocked}, condition: v1alpha1.ConditionHasBlockedKeys, find: Flow.BlockedKeys},
	{reasons: []string{v1alpha1.ReasonReplacementOverdue}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.overdueReplacement},
	{reasons: []string{v1alpha1.ReasonWorkerBroken}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.brokenWorkers},
	{reasons: []string{v1alpha1.ReasonWorkerPaused}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.pausedWorkers},
	{reasons: []string{v1alpha1.ReasonJobsDelayed}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.delays},
	{reasons: []string{v1alpha1.ReasonJobTimesOut}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.timingOut},
	{reasons: []string{v1alpha1.ReasonKeysFailing}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.hungKey},
	{reasons: []string{v1alpha1.ReasonKeysFailing}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.failingKeys},
	{reasons: []string{v1alpha1.ReasonKeysFull}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.fullKeys},
	{reasons: []string{v1alpha1.ReasonLastAttemptKept}, condition: v1alpha1.ConditionDeliveryStalled, find: anyFlow(lastAttempt)},
	{reasons: []string{v1alpha1.ReasonJobHeldBack}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.HeldStep},
	{reasons: []string{v1alpha1.ReasonJobHeldBack}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.incompleteBatch},
	{reasons: []string{v1alpha1.ReasonJobHeldBack}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.waitingSuspect},
	{reasons: []string{v1alpha1.ReasonJobFailing}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.failingJob},
	{reasons: []string{v1alpha1.ReasonScheduleInvalid}, condition: v1alpha1.ConditionDeliveryStalled, find: anyFlow(invalidSchedule)},
	{reasons: []string{v1alpha1.ReasonSuspendedTaskUnknown}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.unknownSuspendedTask},
	{reasons: []string{v1alpha1.ReasonScheduleHeldUp}, condition: v1alpha1.ConditionDeliveryStalled, find: Flow.heldUpSchedule},
	{reasons: []string{v1alpha1.ReasonBacklogFull}, condition: v1alpha1.ConditionQueueAvailable, find: anyFlow(BacklogFull)},
	{reasons: []string{v1alpha1.ReasonCallbackFailed}, condition: v1alpha1.ConditionCallbackFailing, find: anyFlow(Callback)},
	{reasons: []string{v1alpha1.ReasonJobsDeadLettered}, condition: v1alpha1.ConditionHasDeadLetters, find: Flow.deadLetters},
	{reasons: []string{v1alpha1.ReasonResultsEvicted}, condition: v1alpha1.ConditionQueueAvailable, find: Flow.evictedResults},
	{reasons: []string{v1alpha1.ReasonLogsDropped}, condition: v1alpha1.ConditionQueueAvailable, find: anyFlow(droppedLogs)},
	{ofSource: anyFlow(SetAside)},
	{ofSource: anyFlow(SettingNotApplied)},
	{find: anyFlow(oversizedStep)},
}

// anyFlow adapts a function that needs no settings.
func anyFlow[T any](find func(T) Problem) func(Flow, T) Problem {
	return func(_ Flow, facts T) Problem { return find(facts) }
}

// Problems returns all that a producer's report shows, the most urgent first.
func (f Flow) Problems(s *protocolv1.FlowStats) []Problem {
	all := []Problem{Blocking(f.QueueProblem(s), f.Failure(s))}
	if s.GetState() == runtimeconfig.StateFailed || loadingOrStandby(s) {
		return List(all...) // the rest of the report is missing or out of date
	}
	for _, r := range table {
		if r.find != nil {
			all = append(all, r.find(f, s))
			continue
		}
		for _, source := range s.GetSources() {
			all = append(all, r.ofSource(f, source))
		}
	}
	return List(all...)
}

// First returns the most urgent problem of a condition.
func (f Flow) First(condition string, s *protocolv1.FlowStats) (p Problem) {
	for _, r := range table {
		if r.condition == condition && !p.Found() {
			p = r.find(f, s)
		}
	}
	return p
}

// lookUp returns the row of a reason and its index. An unknown reason has an empty row after the last.
func lookUp(reason string) (row, int) {
	for i, r := range table {
		if slices.Contains(r.reasons, reason) {
			return r, i
		}
	}
	return row{}, len(table)
}

// Rank is lower for a more urgent problem. Errors come first.
func (p Problem) Rank() int {
	_, rank := lookUp(p.Reason)
	if p.Severity != v1alpha1.SeverityError {
		rank += len(table) + 1
	}
	return rank
}

// ConditionOf returns the flow's condition for a reason in a report, or "".
func ConditionOf(reason string) string {
	r, _ := lookUp(reason)
	return r.condition
}

// InReport reports whether a flow's status takes a reason from the report. A producer's answer then
// replaces what the operator last wrote.
func InReport(reason string) bool { return ConditionOf(reason) != "" }
