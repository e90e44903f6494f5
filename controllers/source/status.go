package source

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/internal/runtimeedit"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// failures maps the reasons that a source reports to those of BrokerConnected=False.
var failures = map[string]string{
	runtimeconfig.SourceConnecting:         v1alpha1.ReasonConnecting,
	runtimeconfig.SourceSecretMissing:      v1alpha1.ReasonSecretMissing,
	runtimeconfig.SourceCredentialsRefused: v1alpha1.ReasonCredentialsRefused,
	runtimeconfig.SourceQueueNotFound:      v1alpha1.ReasonQueueNotFound,
	runtimeconfig.SourceBrokerUnreachable:  v1alpha1.ReasonBrokerUnreachable,
	runtimeconfig.SourceTLSFailed:          v1alpha1.ReasonTLSFailed,
	runtimeconfig.SourceNeedsStrictKeys:    v1alpha1.ReasonNeedsStrictOrdering,
	runtimeconfig.SourceConsumerLost:       v1alpha1.ReasonConsumerLost,
	runtimeconfig.SourceBlocked:            v1alpha1.ReasonReadingBlocked,
}

// clearedBy maps a reason that says nothing is wrong to its opposite.
var clearedBy = map[string]string{
	v1alpha1.ReasonNothingSetAside: v1alpha1.ReasonMessagesSetAside,
	v1alpha1.ReasonReadAheadClear:  v1alpha1.ReasonReadAheadBlocked,
	v1alpha1.ReasonSettingsApplied: v1alpha1.ReasonSettingNotApplied,
}

// makeStatus computes the whole status. obstacle is what kept the plan from being applied.
func makeStatus(o *observation, p plan, obstacle flowstate.Problem) (v1alpha1.JobSourceStatus, []conditions.Transition) {
	status := *o.source.Status.DeepCopy()
	status.ObservedGeneration, status.Type = o.source.Generation, o.source.Type()
	status.Consumer = o.usedConsumer()

	report := flowstats.Source(o.stats, o.source.Name)
	accepted, available := o.flowAccepted(), o.sourceAvailable(p, obstacle)
	broker := o.brokerConnected(report)
	setAside := conditions.Unknown(v1alpha1.ConditionHasSetAsideMessages, broker.Reason, "")
	blocked := conditions.Unknown(v1alpha1.ConditionReadAheadBlocked, broker.Reason, "")
	applied := conditions.Unknown(v1alpha1.ConditionSettingsApplied, broker.Reason, "")
	unchanged := o.source.Status.ObservedGeneration == o.source.Generation && o.previous(accepted).Reason == accepted.Reason
	switch {
	case o.reconnecting && unchanged:
		// The last report stays, so that an operator restart changes no condition.
		broker, setAside, blocked, applied = o.previous(broker), o.previous(setAside), o.previous(blocked), o.previous(applied)
	case report == nil || report.Reason == runtimeconfig.SourceNotReporting:
		status.Depth, status.SetAside, status.Jobs = nil, nil, nil
	default:
		status.Depth, status.SetAside, setAside = nil, ptr.To(max(report.SetAside, 0)), hasSetAside(report)
		status.Jobs, status.SkippedRepeats = flowstate.SourceJobs(report), int64(min(report.SkippedRepeats, math.MaxInt64))
		blocked, applied = o.readAheadBlocked(report), o.settingsApplied(p, report)
		if report.Depth != nil {
			status.Depth = ptr.To(max(*report.Depth, 0))
		}
	}
	ready := o.ready(accepted, available, broker)
	changed := conditions.Set(&status.Conditions, o.source.Generation, ready, accepted, available, broker, applied, blocked, setAside)
	conditions.SetProgress(&status.Conditions, o.source.Generation, o.progress(p, ready, applied, report))
	status.Problems = conditions.Problems(ready,
		warningIf(applied, metav1.ConditionFalse), warningIf(blocked, metav1.ConditionTrue), warningIf(setAside, metav1.ConditionTrue))
	// That nothing is wrong is worth an Event only after something was.
	return status, slices.DeleteFunc(changed, func(t conditions.Transition) bool {
		trouble, clears := clearedBy[t.Reason]
		return clears && t.FromReason != trouble
	})
}

// previous returns the condition of c's type from the last status, or c if that has none.
func (o *observation) previous(c conditions.Condition) conditions.Condition {
	last, _ := conditions.Find(o.source.Status.Conditions, o.source.Status.Problems, c.Type)
	return cmp.Or(last, c)
}

// warningIf returns c with a warning if it has the status bad.
func warningIf(c conditions.Condition, bad metav1.ConditionStatus) conditions.Condition {
	if c.Status == bad {
		c.Problem = c.AsProblem().AsWarning()
	}
	return c
}

func (o *observation) flowAccepted() conditions.Condition {
	const kind = v1alpha1.ConditionFlowAccepted
	name := o.source.Spec.Flow
	switch {
	case o.flow == nil:
		return conditions.FalseBecause(kind, flowstate.New(v1alpha1.ReasonFlowNotFound,
			fmt.Sprintf("there is no flow %q in namespace %s", name, o.source.Namespace), "create it or correct spec.flow"))
	case o.flow.Spec.Queue.Type == v1alpha1.QueueMemory:
		return conditions.FalseBecause(kind, flowstate.New(v1alpha1.ReasonFlowNotDurable,
			fmt.Sprintf("flow %q has a Memory queue, which could lose a message after the broker has removed it", name),
			"use a flow with queue.type Local or PostgreSQL"))
	case o.flow.DeletionTimestamp != nil:
		return conditions.False(kind, v1alpha1.ReasonFlowDeleting, fmt.Sprintf("flow %q is being deleted; messages stay at the broker", name))
	}
	return conditions.True(kind, v1alpha1.ReasonFlowFound, "")
}

func (o *observation) sourceAvailable(p plan, obstacle flowstate.Problem) conditions.Condition {
	const kind = v1alpha1.ConditionSourceAvailable
	switch {
	case obstacle.Reason != "":
		return conditions.FalseBecause(kind, obstacle)
	case !o.wantsPod():
		return conditions.False(kind, o.flowAccepted().Reason, "no pod runs until the flow can take the source's jobs")
	case slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool { return podhealth.IsReady(&pod) }):
		return conditions.True(kind, v1alpha1.ReasonSourceReady, "")
	}
	problem := cmp.Or(o.podProblem(p), flowstate.Problem{Reason: v1alpha1.ReasonPodStarting, Cause: "the source's pod is starting"})
	return conditions.FalseBecause(kind, problem)
}

// podProblem is what keeps a pod of the planned template from running. A problem of an earlier
// template does not count, because the plan may be its remedy.
func (o *observation) podProblem(p plan) flowstate.Problem {
	planned := templateHash(&p.deployment.Spec.Template.ObjectMeta)
	if o.refusal.Reason != "" && templateHash(&o.deployment.Spec.Template.ObjectMeta) == planned {
		return o.refusal
	}
	for i := range o.pods {
		if problem := podhealth.Diagnose(&o.pods[i]); problem.Reason != "" && templateHash(&o.pods[i].ObjectMeta) == planned {
			return problem
		}
	}
	return flowstate.Problem{}
}

func (o *observation) brokerConnected(report *protocolv1.SourceStatus) conditions.Condition {
	const kind = v1alpha1.ConditionBrokerConnected
	source := o.source
	switch accepted := o.flowAccepted(); {
	case accepted.Status != metav1.ConditionTrue:
		return conditions.Unknown(kind, accepted.Reason, "")
	case o.stats == nil:
		return conditions.Unknown(kind, v1alpha1.ReasonProducerSilent, fmt.Sprintf(
			"the producer of flow %q is not reporting or has not loaded its queue; see kubectl describe -n %s wpf %[1]s", source.Spec.Flow, source.Namespace))
	case report == nil:
		return conditions.Unknown(kind, v1alpha1.ReasonConfigurationPending, "the flow's producer has not learned of this source yet")
	case report.Reason == runtimeconfig.SourceNotReporting:
		return conditions.Unknown(kind, v1alpha1.ReasonNotReporting, fmt.Sprintf(
			"the source's pod is not connected to the flow's producer; if this lasts, see kubectl logs -n %s deployment/%s",
			source.Namespace, runtimeconfig.SourceName(source.Name)))
	case report.Reason == runtimeconfig.SourceReading:
		return conditions.True(kind, v1alpha1.ReasonReading, "")
	case report.Reason == runtimeconfig.SourcePaused:
		return conditions.Unknown(kind, v1alpha1.ReasonReadingPaused, report.Message)
	}
	// A reason from a later version becomes Misconfigured, and keeps its message.
	reason := cmp.Or(failures[report.Reason], v1alpha1.ReasonMisconfigured)
	if report.Cause == "" {
		return conditions.False(kind, reason, report.Message)
	}
	return conditions.FalseBecause(kind, flowstate.New(reason, report.Cause, report.Remedy))
}

func hasSetAside(report *protocolv1.SourceStatus) conditions.Condition {
	const kind = v1alpha1.ConditionHasSetAsideMessages
	if report.SetAside <= 0 {
		return conditions.False(kind, v1alpha1.ReasonNothingSetAside, "")
	}
	return conditions.True(kind, v1alpha1.ReasonMessagesSetAside,
		"messages that cannot become jobs stay at the broker; remove the cause, or remove them there. The latest: "+report.SetAsideMessage)
}

func (o *observation) readAheadBlocked(report *protocolv1.SourceStatus) conditions.Condition {
	const kind = v1alpha1.ConditionReadAheadBlocked
	if problem := flowstate.FlowOf(o.source.Namespace, o.flow).ReadAheadBlocked(report); problem.Found() {
		return conditions.TrueWith(kind, problem)
	}
	return conditions.False(kind, v1alpha1.ReasonReadAheadClear, "")
}

func (o *observation) settingsApplied(p plan, report *protocolv1.SourceStatus) conditions.Condition {
	const kind = v1alpha1.ConditionSettingsApplied
	minJobs, maxJobs := int64(o.source.Spec.ReadAhead.MinJobs), int64(o.source.Spec.ReadAhead.MaxJobs)
	switch unapplied := flowstate.SettingNotApplied(report); {
	case report.ConfigHash != p.configHash:
		return conditions.Unknown(kind, v1alpha1.ReasonConfigurationPending, "the source has not taken its new configuration yet")
	case report.GetJobs().GetMinJobs() != minJobs || report.GetJobs().GetMaxJobs() != maxJobs:
		return conditions.Unknown(kind, v1alpha1.ReasonConfigurationPending, "the flow's producer has not taken the new spec.readAhead yet")
	case unapplied.Found():
		return conditions.FalseBecause(kind, unapplied)
	case p.restartPending:
		return conditions.FalseBecause(kind, flowstate.New(v1alpha1.ReasonSettingNotApplied, "the source runs with "+runtimeedit.OutdatedSettings,
			"to replace its pod, run: "+conditions.UpdateCommand(o.source.Namespace, "jobsource", o.source.Name)))
	}
	return conditions.True(kind, v1alpha1.ReasonSettingsApplied, "")
}

func (o *observation) ready(accepted, available, broker conditions.Condition) conditions.Condition {
	const kind = v1alpha1.ConditionReady
	if o.unreadable.Found() {
		return conditions.FalseBecause(kind, o.unreadable)
	}
	for _, c := range []conditions.Condition{accepted, available} {
		if c.Status != metav1.ConditionTrue {
			return conditions.FalseBecause(kind, c.AsProblem())
		}
	}
	switch {
	// A suspended source is Ready whatever its broker does, so that suspending it ends the alert.
	case broker.Status != metav1.ConditionTrue && o.source.IsSuspended():
		return conditions.True(kind, v1alpha1.ReasonSuspended, "spec.suspend is Enabled; messages stay at the broker")
	case broker.Status != metav1.ConditionTrue && (o.flow.IsSuspended() || o.flow.Spec.SuspendDispatch == v1alpha1.SwitchEnabled):
		return conditions.True(kind, v1alpha1.ReasonSuspended, fmt.Sprintf("flow %q is suspended; messages stay at the broker", o.flow.Name))
	case broker.Status != metav1.ConditionTrue:
		return conditions.Condition{Type: kind, Status: metav1.ConditionFalse, Reason: broker.Reason, Message: broker.Message, Problem: broker.Problem}
	}
	return conditions.True(kind, v1alpha1.ReasonReading, "")
}

// progress returns Reconciling or Stalled, or the zero Condition for a source that matches its spec.
func (o *observation) progress(p plan, ready, applied conditions.Condition, report *protocolv1.SourceStatus) conditions.Condition {
	planned := templateHash(&p.deployment.Spec.Template.ObjectMeta)
	outdated := func(pod corev1.Pod) bool { return templateHash(&pod.ObjectMeta) != planned }
	configured := report.GetConfigHash() == p.configHash
	switch problem := o.podProblem(p); {
	case o.needsFlowEdit(ready.Reason, configured):
		return conditions.True(v1alpha1.ConditionStalled, ready.Reason, ready.Message)
	case ready.Status != metav1.ConditionTrue:
		return conditions.Unfinished(ready.AsProblem())
	case problem.Reason != "":
		return conditions.Unfinished(problem)
	case slices.ContainsFunc(o.pods, outdated):
		return conditions.Reconciling(v1alpha1.ReasonRollingOut, "the source's pod is being replaced")
	case report != nil && applied.Status != metav1.ConditionTrue && applied.Reason != v1alpha1.ReasonSettingNotApplied:
		return conditions.Reconciling(applied.Reason, applied.Message)
	}
	return conditions.Condition{}
}

// needsFlowEdit reports whether reason lasts until a person changes the flow.
func (o *observation) needsFlowEdit(reason string, configured bool) bool {
	switch reason {
	case v1alpha1.ReasonFlowNotDurable:
		return true
	case v1alpha1.ReasonNeedsStrictOrdering:
		return configured && (o.flow.Spec.Keys == nil || o.flow.Spec.Keys.Ordering != v1alpha1.OrderingStrict)
	}
	return false
}
