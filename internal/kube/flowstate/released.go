package flowstate

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

// The operators, producers and sources of the releases 6f75045 and f4f183ce send messages only.
// Up to 7f32ab11, most statuses lack the hash, and those of sources also the problems.
// This file reads those, and the reports before 0.7.0, so a new reason does not belong here.

// endsWithRemedy are the reasons whose message ends with a clause that says what to do.
var endsWithRemedy = []string{
	v1alpha1.ReasonQuotaExceeded, v1alpha1.ReasonImagePullFailed, v1alpha1.ReasonVolumePending, v1alpha1.ReasonInsufficientMemory,
	v1alpha1.ReasonPodsFailing, v1alpha1.ReasonTemplateInvalid, v1alpha1.ReasonServiceAccountNotFound,
	v1alpha1.ReasonServiceAccountNotAllowed, v1alpha1.ReasonConnectionSecretMissing, v1alpha1.ReasonQueueFull,
	v1alpha1.ReasonDeleting, v1alpha1.ReasonDeletionRefused, v1alpha1.ReasonAutoscalerAmbiguous, v1alpha1.ReasonKeysBlocked,
	v1alpha1.ReasonBacklogFull, v1alpha1.ReasonCallbackFailed, v1alpha1.ReasonJobsDeadLettered,
	runtimeconfig.SourceCredentialsRefused, runtimeconfig.SourceSecretMissing, runtimeconfig.SourceQueueNotFound,
	runtimeconfig.SourceBrokerUnreachable, runtimeconfig.SourceTLSFailed, runtimeconfig.SourceNeedsStrictKeys,
}

func ofReleasedMessage(reason, message string) Problem {
	if i := strings.LastIndex(message, "; "); i > 0 && slices.Contains(endsWithRemedy, reason) {
		return New(reason, message[:i], message[i+2:])
	}
	return New(reason, cmp.Or(message, reason), "")
}

// releasedWarnings are the reasons that need a person although the object is ready.
var releasedWarnings = []string{
	v1alpha1.ReasonKeysBlocked, v1alpha1.ReasonBacklogFull, v1alpha1.ReasonCallbackFailed, v1alpha1.ReasonJobsDeadLettered,
	v1alpha1.ReasonJobsStranded, v1alpha1.ReasonQueueStartedEmpty, v1alpha1.ReasonStandbyOutdated, v1alpha1.ReasonWorkersOutdated,
	v1alpha1.ReasonVolumeResizeRefused, v1alpha1.ReasonAutoscalerAmbiguous,
}

func ofReleasedConditions(conditions []metav1.Condition) (problems []Problem) {
	ready := meta.FindStatusCondition(conditions, v1alpha1.ConditionReady)
	if ready != nil && (ready.Status != metav1.ConditionTrue || ready.Reason == v1alpha1.ReasonJobsStalled) {
		problems = append(problems, ofReleasedMessage(ready.Reason, ready.Message))
	}
	for _, c := range conditions {
		if slices.Contains(releasedWarnings, c.Reason) {
			problems = append(problems, ofReleasedMessage(c.Reason, c.Message).AsWarning())
		}
	}
	return problems
}

// troubleOfSources has the status with which a source's condition reports a warning.
var troubleOfSources = map[string]metav1.ConditionStatus{
	v1alpha1.ConditionSettingsApplied:  metav1.ConditionFalse,
	v1alpha1.ConditionReadAheadBlocked: metav1.ConditionTrue, v1alpha1.ConditionHasSetAsideMessages: metav1.ConditionTrue,
}

func ofReleasedSourceConditions(conditions []metav1.Condition) (problems []Problem) {
	for _, c := range conditions {
		switch {
		case c.Type == v1alpha1.ConditionReady && c.Status == metav1.ConditionFalse:
			problems = append(problems, New(c.Reason, c.Message, ""))
		case c.Status == troubleOfSources[c.Type]:
			problems = append(problems, Warning(c.Reason, c.Message, ""))
		}
	}
	return problems
}

type conditionReader func([]metav1.Condition) []Problem

// ofReleasedStatus keeps the recorded problems that a condition shows, and reads the other conditions.
// After a rollback, the operator changes the conditions and leaves status.problems behind.
func ofReleasedStatus(conditions []metav1.Condition, recorded []Problem, read conditionReader) []Problem {
	shown := slices.DeleteFunc(recorded, func(p Problem) bool { return !slices.ContainsFunc(conditions, p.shownBy) })
	unexplained := slices.DeleteFunc(slices.Clone(conditions), func(c metav1.Condition) bool {
		return slices.ContainsFunc(shown, func(p Problem) bool { return p.shownBy(c) })
	})
	return List(append(read(unexplained), shown...)...)
}

func (p Problem) shownBy(c metav1.Condition) bool { return strings.Contains(c.Message, p.Message()) }

// releasedFailingJob is about a producer before 0.7.0, which reports no failure and cannot retry in bulk.
func (f Flow) releasedFailingJob(id, cause string) Problem {
	remedy := "read why with " + f.jobCommand("get", id) + ", then remove the cause or cancel the job"
	return Warning(v1alpha1.ReasonJobFailing, cause, remedy).about(Subject{Job: id})
}

// Waits returns the counts by reason. For a producer before 0.7.0 it guesses them from the phases.
func Waits(s *protocolv1.FlowStats) (n waits.Counts) {
	jobs := s.GetJobs()
	if copy(n[:], jobs.GetWaits()) > 0 {
		return n
	}
	blocked := waits.KeyBusy
	if jobs.GetBlockedKeys() > 0 {
		blocked = waits.KeyDead
	}
	n[blocked] = jobs.GetBlocked()
	n[waits.StartTime] = jobs.GetScheduled()
	n[waits.Slot] = s.GetBacklogJobs() - jobs.GetScheduled() - jobs.GetBlocked()
	return n
}
