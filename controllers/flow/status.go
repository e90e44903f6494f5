package flow

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// announced are the conditions whose transitions are Events; of inverted ones False is the good state.
var (
	announced = []string{
		v1alpha1.ConditionReady, v1alpha1.ConditionQueueAvailable, v1alpha1.ConditionDeliveryFailed, v1alpha1.ConditionHasDeadLetters,
		v1alpha1.ConditionIntakeAuthenticated, v1alpha1.ConditionDeliveryStalled, v1alpha1.ConditionHasStrandedJobs,
		v1alpha1.ConditionFeaturesSupported, v1alpha1.ConditionHasBlockedKeys, v1alpha1.ConditionCallbackFailing,
	}
	inverted = []string{
		v1alpha1.ConditionDeliveryFailed, v1alpha1.ConditionHasDeadLetters, v1alpha1.ConditionDeliveryStalled, v1alpha1.ConditionHasStrandedJobs,
		v1alpha1.ConditionHasBlockedKeys, v1alpha1.ConditionCallbackFailing,
	}
)

// makeStatus computes the whole status from what was observed and applied.
func makeStatus(o *observation, p plan, a applied) (v1alpha1.WorkPullingFlowStatus, []conditions.Transition) {
	status := *o.flow.Status.DeepCopy()
	status.ObservedGeneration = o.flow.Generation
	status.IntakeURL = intakeURL(o.flow)
	o.counts(&status)
	o.countLosses(&status)
	status.Producer = o.replicaStatus()

	producer, lag := o.producerAvailable(a), o.runtimeLag(p)
	var restart conditions.Condition // only for status.problems
	if lag.Severity == v1alpha1.SeverityWarning {
		restart = restart.Showing(lag)
	}
	if producer.Status == metav1.ConditionTrue {
		problem := o.replicaLag()
		producer.Message = join(problem.Message(), lag.Message(), a.certificateTrouble)
		if a.certificateTrouble != "" && problem.Severity != v1alpha1.SeverityWarning {
			problem = flowstate.Warning(v1alpha1.ReasonCertificatePending, a.certificateTrouble, "")
		}
		producer.Problem = producer.Showing(problem).Problem
	}
	queue := o.queueAvailable(producer, a)
	if queue.Reason == v1alpha1.ReasonInsufficientMemory && o.pod != nil && (o.stats.Connected || len(o.stats.Standbys) > 0) {
		problem := queue.AsProblem()
		problem.Remedy = join(problem.Remedy, lag.Message()) // a raised limit reaches only a new pod
		queue = queue.Showing(problem)
	}
	workers, tokens := o.workersBound(producer), o.tokensVerified(producer)
	failed := o.deliveryFailed()
	ready := o.ready(p, producer, queue, tokens, failed)
	stalled, stranded, letters := o.deliveryStalled(), o.hasStrandedJobs(), o.hasDeadLetters()
	changed := conditions.Set(&status.Conditions, o.flow.Generation,
		ready, producer, queue, workers, tokens, o.intakeAuthenticated(p), failed, letters, stalled, stranded)
	features, unused := o.featureConditions()
	changed = append(changed, conditions.Set(&status.Conditions, o.flow.Generation, features...)...)
	for _, kind := range unused {
		meta.RemoveStatusCondition(&status.Conditions, kind)
	}
	conditions.SetProgress(&status.Conditions, o.flow.Generation, o.progress(p, ready, failed))
	o.listProblems(&status, ready,
		slices.Concat([]conditions.Condition{failed, stalled, tokens}, features, []conditions.Condition{queue, letters, stranded, producer, restart}))
	o.rememberFailure(&status, changed)
	o.rememberPosition(&status)
	o.rememberWatermark(&status)
	return status, slices.DeleteFunc(changed, func(t conditions.Transition) bool { return firstWord(t) || firstAllClear(t) })
}

// maxProblems is the schema's limit for status.problems.
const maxProblems = 16

// listProblems writes the problems of the conditions and all others in the report. A condition's
// version of a problem wins, because it adds what the operator knows of pods and volumes.
func (o *observation) listProblems(status *v1alpha1.WorkPullingFlowStatus, ready conditions.Condition, others []conditions.Condition) {
	reported := flowstate.OfStatus(o.flow.Status.Problems)
	if o.stats.Connected {
		reported = o.state().Problems(o.stats.Stats)
	}
	for _, p := range reported {
		kind := flowstate.ConditionOf(p.Reason)
		before, _ := o.lastTold(kind)
		// Without a report, a problem stays for as long as its condition is repeated.
		if now := meta.FindStatusCondition(status.Conditions, kind); now != nil && (o.stats.Connected || now.Message == before.Message) {
			others = append(others, conditions.TrueWith(kind, p))
		}
	}
	slices.SortStableFunc(others, func(a, b conditions.Condition) int { return a.Problem.Rank() - b.Problem.Rank() })
	all := conditions.Problems(ready, others...)
	status.Problems = all[:min(len(all), maxProblems)]
}

// firstAllClear matches a new flow's first report that nothing is wrong.
func firstAllClear(t conditions.Transition) bool {
	return t.FromReason == v1alpha1.ReasonProducerSilent && slices.Contains([]string{
		v1alpha1.ReasonNotStalled, v1alpha1.ReasonNoStrandedJobs,
		v1alpha1.ReasonFeaturesSupported, v1alpha1.ReasonNoBlockedKeys, v1alpha1.ReasonNoCallbackFailure,
	}, t.Reason)
}

// join makes one message of those that are not empty.
func join(messages ...string) string {
	return strings.Join(slices.DeleteFunc(messages, func(text string) bool { return text == "" }), "; ")
}

// counted reports whether there is a report with the numbers of the queue.
func (o *observation) counted() bool {
	s := o.stats.Stats
	return s != nil && runtimeconfig.HasCounts(s.State, s.Epoch)
}

// counts takes the numbers over. While a producer that was here a moment ago connects again they stay; after that they are absent.
// They are also absent while the producer has no counts; see runtimeconfig.HasCounts.
func (o *observation) counts(status *v1alpha1.WorkPullingFlowStatus) {
	s := o.stats.Stats
	if o.stats.Connected && s.GetEpoch() > 0 {
		status.Queue = &v1alpha1.QueueStatus{FormatVersion: int32(s.QueueFormat), Epoch: int64(s.Epoch), ID: flowstats.QueueID(s)}
		if before := o.flow.Status.Queue; before != nil && before.ID == status.Queue.ID {
			status.Queue.Watermark = before.Watermark
		}
	}
	if !o.stats.Connected || !o.counted() {
		if o.silent || o.stats.Connected {
			status.Backlog, status.InFlight, status.Workers, status.DeadLetters, status.OrphanedJobs = nil, nil, nil, nil, nil
			status.Jobs = nil
			status.LimitedTasks = nil
		}
		return
	}
	status.Backlog, status.InFlight = ptr.To(s.BacklogJobs), ptr.To(s.InFlight)
	status.Jobs = nil
	if jobs := s.Jobs; jobs != nil {
		status.Jobs = &v1alpha1.JobsStatus{
			Scheduled: ptr.To(jobs.Scheduled), Blocked: ptr.To(jobs.Blocked), Runnable: ptr.To(jobs.Runnable), Running: ptr.To(jobs.Running),
		}
	}
	status.LimitedTasks = nil
	tasks := flowstate.LimitedTasks(s)
	for _, task := range tasks[:min(len(tasks), v1alpha1.MaxLimitedTasks)] {
		status.LimitedTasks = append(status.LimitedTasks, v1alpha1.LimitedTaskStatus{Name: task.Type, Limits: task.Limits, WaitsFor: task.WaitsFor})
	}
	status.Workers = ptr.To(int32(len(s.Workers)))
	status.DeadLetters, status.OrphanedJobs = ptr.To(s.DeadLetters), ptr.To(s.OrphanedJobs)
}

// rememberWatermark takes the reported watermark into a status that is written anyway. The
// watermark changes with every job and is not worth a write of its own.
func (o *observation) rememberWatermark(status *v1alpha1.WorkPullingFlowStatus) {
	s := o.stats.Stats
	if !o.stats.Connected || !flowstats.Loaded(s) || s.Epoch == 0 || s.Watermark == "" {
		return
	}
	if !equality.Semantic.DeepEqual(*status, o.flow.Status) {
		status.Queue.Watermark = s.Watermark
	}
}

// ready is a chain: the first line that applies is the answer.
func (o *observation) ready(p plan, producer, queue, tokens, failed conditions.Condition) conditions.Condition {
	const kind = v1alpha1.ConditionReady
	stalled, stranded := o.deliveryStalled(), o.hasStrandedJobs()
	features, blocked, callback := o.featuresSupported(), o.hasBlockedKeys(), o.callbackFailing()
	var queueProblem, failure flowstate.Problem
	if queue.Status == metav1.ConditionFalse && queue.Reason != v1alpha1.ReasonQueueLoading {
		queueProblem = queue.AsProblem()
	}
	if failed.Status == metav1.ConditionTrue {
		failure = failed.AsProblem()
	}
	switch blocking := flowstate.Blocking(queueProblem, failure); {
	case o.flow.DeletionTimestamp != nil && o.flow.Spec.DeletionPolicy == v1alpha1.DeletionRefuse:
		p.ending.wait.Reason = v1alpha1.ReasonDeletionRefused
		return conditions.FalseBecause(kind, p.ending.wait)
	case o.flow.DeletionTimestamp != nil:
		return conditions.False(kind, v1alpha1.ReasonDeleting, "").Showing(p.ending.wait)
	case o.unreadable.Found():
		return conditions.FalseBecause(kind, o.unreadable)
	case blocking.Found():
		return conditions.FalseBecause(kind, blocking)
	case producer.Status != metav1.ConditionTrue:
		producer.Type = kind
		return producer
	case o.suspended() && o.suspendedBy() != "":
		// kstatus takes Ready=False for work in progress, so a wait for this flow would never end.
		return conditions.True(kind, v1alpha1.ReasonSuspended, o.suspension(p))
	case o.suspended():
		return conditions.False(kind, v1alpha1.ReasonSuspended, o.suspension(p))
	case queue.Status != metav1.ConditionTrue:
		queue.Type = kind
		return queue
	case tokens.Status == metav1.ConditionFalse:
		tokens.Type = kind
		return tokens
	case features.Reason == v1alpha1.ReasonProducerOutdated:
		return conditions.FalseBecause(kind, features.AsProblem())
	case o.suspendedBy() != "":
		return conditions.True(kind, v1alpha1.ReasonServing, "suspending: "+notTaken+", and goes on until then")
	case stalled.Status == metav1.ConditionTrue:
		return conditions.True(kind, stalled.Reason, stalled.Message)
	case stranded.Status == metav1.ConditionTrue:
		return conditions.True(kind, stranded.Reason, stranded.Message)
	case queue.Reason == v1alpha1.ReasonBacklogFull, queue.Reason == v1alpha1.ReasonQueueStartedEmpty:
		return conditions.True(kind, queue.Reason, queue.Message)
	case features.Status == metav1.ConditionFalse:
		return conditions.True(kind, features.Reason, features.Message)
	case blocked.Status == metav1.ConditionTrue:
		return conditions.True(kind, blocked.Reason, blocked.Message)
	case callback.Status == metav1.ConditionTrue:
		return conditions.True(kind, callback.Reason, callback.Message)
	case !o.taken(p):
		return conditions.True(kind, v1alpha1.ReasonServing, notTaken)
	case len(o.flow.Spec.SuspendTasks) > 0:
		return conditions.True(kind, v1alpha1.ReasonTaskSuspended, o.state().SuspendedTasks(o.flow.Spec.SuspendTasks).Message())
	}
	return conditions.True(kind, v1alpha1.ReasonServing, "")
}

// lastTold is a condition as it is in the status. An operator that has just started knows no more than that.
func (o *observation) lastTold(kind string) (conditions.Condition, bool) {
	return conditions.Find(o.flow.Status.Conditions, o.flow.Status.Problems, kind)
}

// state returns what decides the problems in a report of this flow.
func (o *observation) state() flowstate.Flow { return flowstate.FlowOf(o.flow.Namespace, o.flow) }

// unreported is a condition for which there is no report yet: unchanged, or else Unknown.
func (o *observation) unreported(kind string) conditions.Condition {
	if before, found := o.lastTold(kind); found {
		return before
	}
	return conditions.Unknown(kind, v1alpha1.ReasonProducerSilent, "not known before the producer reports")
}
