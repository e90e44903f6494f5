package client

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// diagnose returns the first finding. Whatever stops jobs comes before whatever only needs attention.
func (o observation) diagnose() Diagnosis {
	if o.flow == nil {
		return o.missingFlow()
	}
	return cmp.Or(
		o.flowNotReady(), o.producerStopped(), o.everyJobFails(), o.noWorkers(), o.stalled(), o.sourceFailing(),
		o.poolShortOfWorkers(), o.needsAttention(), o.messagesSetAside(), o.flowCaution(), o.producerUnreachable(), o.rivalAutoscalers(),
		o.activity(),
	)
}

func finding(health Health, reason, cause, remedy string) Diagnosis {
	return Diagnosis{Health: health, Reason: reason, Cause: strings.TrimRight(strings.Join(strings.Fields(cause), " "), ".:"), Remedy: remedy}
}

// command returns a command line for this flow's namespace.
func (o observation) command(format string, args ...any) string {
	line := fmt.Sprintf(format, args...)
	if o.namespace != "" {
		line += " -n " + o.namespace
	}
	return "`" + line + "`"
}

// either returns the remedy for a cluster or that for a standalone run.
func (o observation) either(cluster, standalone string) string {
	if o.namespace == "" {
		return standalone
	}
	return cluster
}

func (o observation) missingFlow() Diagnosis {
	cause := fmt.Sprintf("There is no flow %s in %s", o.name, o.either("namespace "+o.namespace, "this run"))
	remedy := "create it, or check " + o.either("the name and the namespace", "the name")
	if len(o.pools) > 0 {
		cause += ", although pool " + o.pools[0].Name + " pulls from it"
		remedy = "create it, or correct the pool's spec.flows"
	}
	if n := len(o.others); n > 0 && n <= 5 {
		remedy += " (flows here: " + strings.Join(o.others, ", ") + ")"
	}
	return finding(HealthError, v1alpha1.ReasonFlowNotFound, cause, remedy)
}

const reasonUnreachable = "ProducerUnreachable"

// passing are the reasons that end without a person.
var passing = []string{
	v1alpha1.ReasonPodStarting, v1alpha1.ReasonCertificatePending, v1alpha1.ReasonQueueLoading, v1alpha1.ReasonSuspended,
	v1alpha1.ReasonDeleting, v1alpha1.ReasonWorkersUnready, v1alpha1.ReasonNoActiveProducer, v1alpha1.ReasonProducerSilent,
	runtimeconfig.SourceNotReporting, reasonUnreachable,
}

// withOwnRemedy are the reasons whose message ends with a clause that says what to do.
var withOwnRemedy = []string{
	v1alpha1.ReasonQuotaExceeded, v1alpha1.ReasonImagePullFailed, v1alpha1.ReasonVolumePending,
	v1alpha1.ReasonInsufficientMemory, v1alpha1.ReasonPodsFailing,
	runtimeconfig.SourceCredentialsRefused, runtimeconfig.SourceSecretMissing, runtimeconfig.SourceQueueNotFound,
	runtimeconfig.SourceBrokerUnreachable, runtimeconfig.SourceTLSFailed, runtimeconfig.SourceNeedsStrictKeys,
}

// remedies are those for the reasons of a flow's or a pool's conditions.
var remedies = map[string]string{
	v1alpha1.ReasonImagePullFailed:          "correct the image's name or tag, or add a pull secret",
	v1alpha1.ReasonQuotaExceeded:            "raise the namespace's ResourceQuota, or ask for less",
	v1alpha1.ReasonUnschedulable:            "add a node, or lower the pod's requests and constraints",
	v1alpha1.ReasonTemplateInvalid:          "correct the pod template",
	v1alpha1.ReasonServiceAccountNotFound:   "create the ServiceAccount, or correct its name in the pod template",
	v1alpha1.ReasonServiceAccountNotAllowed: "add the pool's ServiceAccount to the flow's spec.allowedServiceAccounts",
	v1alpha1.ReasonPodConfigInvalid:         "create what the pod template refers to, or correct it",
	v1alpha1.ReasonPodsFailing:              "read the app's log and fix the cause",
	v1alpha1.ReasonWorkersFlapping:          "read the workers' logs and fix the cause",
	v1alpha1.ReasonHandlerNotListening:      "make the app serve the handler and pass its probes, or correct spec.handler",
	v1alpha1.ReasonVolumePending:            "check the StorageClass of spec.queue.local and its provisioner",
	v1alpha1.ReasonConnectionSecretMissing:  "create the Secret that spec.queue.postgreSQL names",
	v1alpha1.ReasonQueueFull:                "make room on the queue's volume or in its database",
	v1alpha1.ReasonStoreUnavailable:         "check the queue's volume or database",
	v1alpha1.ReasonLoadFailed:               "check the queue's volume or database",
}

// fromCondition describes a condition of a flow or a pool.
func (o observation) fromCondition(subject, resource, name string, c metav1.Condition) Diagnosis {
	details := o.either("see "+o.command("kubectl describe %s %s", resource, name), "see the output of the run")
	cause := subject + ": " + cmp.Or(c.Message, c.Reason)
	if slices.Contains(passing, c.Reason) {
		return finding(HealthWarning, c.Reason, cause, "wait, and if this lasts, "+details)
	}
	if i := strings.LastIndex(cause, "; "); i > 0 && slices.Contains(withOwnRemedy, c.Reason) {
		return finding(HealthError, c.Reason, cause[:i], cause[i+2:])
	}
	return finding(HealthError, c.Reason, cause, cmp.Or(remedies[c.Reason], details))
}

func (o observation) fromFlowCondition(subject string, c metav1.Condition) Diagnosis {
	return o.fromCondition(subject, "workpullingflow", o.name, c)
}

func (o observation) ready() metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(o.flow.Status.Conditions, v1alpha1.ConditionReady), metav1.Condition{})
}

// flowNotReady goes by the conditions, unless a producer has just said that it works.
func (o observation) flowNotReady() Diagnosis {
	switch ready := o.ready(); {
	case o.report != nil && o.report.State != runtimeconfig.StateFailed && o.report.State != runtimeconfig.StateLoading:
	case ready.Status == metav1.ConditionFalse, ready.Status == metav1.ConditionUnknown:
		return o.fromFlowCondition("The flow is not ready", ready)
	case ready.Status == "" && o.report == nil:
		return finding(HealthWarning, "NoStatus", "The flow has no status yet",
			"wait, and if this lasts, "+o.either("check that the operator runs and watches this namespace", "see the output of the run"))
	}
	return Diagnosis{}
}

func (o observation) producerStopped() Diagnosis {
	r := ptr.Deref(o.report, report{})
	switch {
	case r.State == runtimeconfig.StateFailed:
		return finding(HealthError, v1alpha1.ConditionDeliveryFailed, "The flow is halted: "+r.Failure,
			"remove the cause, then change spec.recoverNonce"+o.either("", " and restart the run"))
	case r.QueueLacksMemory:
		return o.fromFlowCondition("The flow takes no new jobs", metav1.Condition{Reason: v1alpha1.ReasonInsufficientMemory, Message: r.QueueProblem})
	case r.QueueFull:
		return o.fromFlowCondition("The queue is full, or was within the last minute", metav1.Condition{Reason: v1alpha1.ReasonQueueFull, Message: r.QueueProblem})
	case r.QueueProblem != "":
		return o.fromFlowCondition("The queue does not work", metav1.Condition{Reason: v1alpha1.ReasonStoreUnavailable, Message: r.QueueProblem})
	case r.State == runtimeconfig.StateLoading:
		return finding(HealthWarning, v1alpha1.ReasonQueueLoading, "The producer is loading the queue", "wait for it")
	case o.flow.IsSuspended():
		return finding(HealthWarning, v1alpha1.ReasonSuspended, "The flow is suspended", "resume it with "+o.command("workpulling resume %s", o.name))
	case r.State == runtimeconfig.StateSuspended:
		return finding(HealthWarning, v1alpha1.ReasonSuspended, "The producer is still suspended", "wait until it receives the change")
	}
	return Diagnosis{}
}

// everyJobFails explains a pool that its circuit breaker has paused.
func (o observation) everyJobFails() Diagnosis {
	for _, pool := range o.pools {
		if c := condition(pool.Status.Conditions, v1alpha1.ConditionReady, metav1.ConditionFalse); c.Reason == v1alpha1.ReasonRevisionPaused {
			return finding(HealthError, c.Reason, "Pool "+pool.Name+" is paused: "+c.Message,
				"fix the handler, or go back with "+o.command("workpulling rollout undo %s", pool.Name))
		}
	}
	return Diagnosis{}
}

// noWorkers explains a flow to which no worker can deliver anything.
func (o observation) noWorkers() Diagnosis {
	counts := ptr.Deref(o.counts(), Counts{})
	bound := ptr.Deref(o.flow.Status.Workers, 0) > 0
	if o.report != nil {
		bound = len(o.report.Workers) > 0
	}
	// Workers of a pool are bound before their app answers. Those of the Go API belong to no pool.
	ready := slices.ContainsFunc(o.pools, func(p *v1alpha1.WorkerPool) bool { return ptr.Deref(p.Status.Ready, 0) > 0 })
	if bound && (ready || len(o.pools) == 0 || counts.Running > 0) {
		return Diagnosis{}
	}
	if d := o.worstPool("has no ready worker"); d != (Diagnosis{}) {
		return d
	}
	health, waiting := HealthWarning, ""
	if counts.Runnable > 0 {
		health, waiting = HealthError, count(counts.Runnable, "job waits", "jobs wait")
		if o.backlogFull() {
			waiting += " in a full backlog"
		}
		waiting += ", but "
	}
	sentence := func(cause string) string { return upperFirst(waiting + cause) }
	switch {
	case len(o.pools) == 0:
		return finding(health, v1alpha1.ReasonNoPool, sentence("no pool pulls from the flow"), "create a WorkerPool with "+o.name+" in spec.flows")
	case slices.ContainsFunc(o.pools, func(p *v1alpha1.WorkerPool) bool { return p.DesiredReplicas() > 0 }):
		return o.fromFlowCondition(sentence("no worker takes jobs yet"),
			metav1.Condition{Reason: v1alpha1.ReasonWorkersUnready, Message: "the workers are starting or connecting"})
	case !slices.ContainsFunc(o.pools, wakes):
		pool := o.pools[0].Name
		return finding(health, v1alpha1.ReasonPoolsAtZero, sentence("pool "+pool+" has 0 replicas"),
			"add workers with "+o.either(o.command("kubectl scale workerpool %s --replicas=1", pool), "`--replicas "+pool+"=1`"))
	case counts.Runnable > 0:
		return finding(HealthWarning, v1alpha1.ReasonAsleep, sentence("the pools are scaled to zero"), "wait for a worker to start")
	}
	return Diagnosis{}
}

// wakes reports whether a pool without replicas gets one when a job waits.
func wakes(pool *v1alpha1.WorkerPool) bool {
	return meta.IsStatusConditionTrue(pool.Status.Conditions, v1alpha1.ConditionScalingActive)
}

// worstPool describes the first pool that needs a person, or else the first that is not ready.
func (o observation) worstPool(predicate string) Diagnosis {
	var worst Diagnosis
	for _, pool := range o.pools {
		if c := condition(pool.Status.Conditions, v1alpha1.ConditionReady, metav1.ConditionFalse); c.Reason != "" {
			d := o.fromCondition("Pool "+pool.Name+" "+predicate, "workerpool", pool.Name, c)
			if d.Health == HealthError {
				return d
			}
			worst = cmp.Or(worst, d)
		}
	}
	return worst
}

func (o observation) poolShortOfWorkers() Diagnosis {
	d := o.worstPool("is short of workers")
	if d.Health != HealthError { // a scale-up is no finding
		return Diagnosis{}
	}
	d.Health = HealthWarning
	return d
}

// rivalAutoscalers explains a pool that may not scale, because it has more than one autoscaler.
func (o observation) rivalAutoscalers() Diagnosis {
	for _, pool := range o.pools {
		if c := condition(pool.Status.Conditions, v1alpha1.ConditionScalingActive, metav1.ConditionFalse); c.Reason == v1alpha1.ReasonAutoscalerAmbiguous {
			cause, _, _ := strings.Cut(c.Message, "; ")
			return finding(HealthWarning, c.Reason, "Pool "+pool.Name+" has more than one autoscaler: "+cause, "remove all but one")
		}
	}
	return Diagnosis{}
}

// flagged returns the message of a condition that is True, unless the producer knows better.
func (o observation) flagged(kind string, live func(*report) string) string {
	if o.report != nil {
		return live(o.report)
	}
	return condition(o.flow.Status.Conditions, kind, metav1.ConditionTrue).Message
}

func (o observation) stalled() Diagnosis {
	stall := o.flagged(v1alpha1.ConditionDeliveryStalled, func(r *report) string { return r.Stall })
	if stall == "" {
		return Diagnosis{}
	}
	remedy := "look at the waiting jobs with " + o.command("workpulling jobs list %s", o.name)
	if o.hasBlockedKeys() {
		remedy = "see " + o.listDeadLetters()
	}
	return finding(HealthError, v1alpha1.ReasonJobsStalled, "Jobs do not move: "+stall, remedy)
}

func (o observation) sourceFailing() Diagnosis {
	for _, source := range ptr.Deref(o.report, report{}).Sources {
		if !slices.Contains([]string{runtimeconfig.SourceReading, runtimeconfig.SourceConnecting, runtimeconfig.SourcePaused}, source.State) {
			return o.fromCondition("Source "+source.Name+" does not read", "jobsource", source.Name, metav1.Condition{Reason: source.State, Message: source.Message})
		}
	}
	return Diagnosis{}
}

func (o observation) messagesSetAside() Diagnosis {
	for _, source := range ptr.Deref(o.report, report{}).Sources {
		if source.SetAside > 0 {
			cause := fmt.Sprintf("Source %s has set %s aside: %s", source.Name, count(source.SetAside, "message", "messages"), source.SetAsideMessage)
			return finding(HealthWarning, v1alpha1.ReasonMessagesSetAside, cause, "remove the cause, or delete the message at the broker")
		}
	}
	return Diagnosis{}
}

// producerUnreachable keeps conditions that may be stale from passing for a healthy flow.
func (o observation) producerUnreachable() Diagnosis {
	if o.liveError == nil || !errors.Is(o.liveError, ErrUnavailable) {
		return Diagnosis{}
	}
	cause, _, _ := strings.Cut(o.liveError.Message, "; ")
	return o.fromFlowCondition("The operator last saw the flow ready, but it does not answer", metav1.Condition{Reason: reasonUnreachable, Message: cause})
}

func (o observation) listDeadLetters() string {
	return o.command("workpulling dead-letters list %s", o.name)
}

func (o observation) hasBlockedKeys() bool {
	if o.report != nil {
		return o.report.BlockedKeys > 0
	}
	return meta.IsStatusConditionTrue(o.flow.Status.Conditions, v1alpha1.ConditionHasBlockedKeys)
}

func (o observation) backlogFull() bool {
	if o.report != nil {
		return o.report.BacklogFull
	}
	return condition(o.flow.Status.Conditions, v1alpha1.ConditionQueueAvailable, metav1.ConditionTrue).Reason == v1alpha1.ReasonBacklogFull
}

func (o observation) needsAttention() Diagnosis {
	counts := ptr.Deref(o.counts(), Counts{})
	callback := o.flagged(v1alpha1.ConditionCallbackFailing, func(r *report) string { return r.CallbackFailure })
	switch {
	case o.hasBlockedKeys():
		return finding(HealthWarning, v1alpha1.ReasonKeysBlocked, "Jobs wait behind dead letters of their keys",
			"find those with "+o.listDeadLetters()+", then redrive or drop them")
	case o.backlogFull() && counts.Waiting() > 0:
		return finding(HealthWarning, v1alpha1.ReasonBacklogFull, "The backlog is full, so submitters have to wait", "add workers, or raise spec.backlog")
	case callback != "":
		return finding(HealthWarning, v1alpha1.ReasonCallbackFailed, "The callback fails: "+callback, "check the server at spec.callback.url")
	case counts.DeadLetters > 0:
		return finding(HealthWarning, v1alpha1.ReasonJobsDeadLettered, count(counts.DeadLetters, "job is a dead letter", "jobs are dead letters"),
			"read why with "+o.listDeadLetters()+", then redrive or drop")
	}
	return Diagnosis{}
}

// flowCaution reports what only the operator knows about a flow whose producer works.
func (o observation) flowCaution() Diagnosis {
	ready := o.ready()
	// These may lag behind the producer's own report, which has been considered.
	considered := []string{
		"", v1alpha1.ReasonServing, v1alpha1.ReasonSuspended, v1alpha1.ReasonJobsStalled, v1alpha1.ReasonBacklogFull,
		v1alpha1.ReasonKeysBlocked, v1alpha1.ReasonCallbackFailed, v1alpha1.ReasonPodStarting, v1alpha1.ReasonQueueLoading,
	}
	if slices.Contains(considered, ready.Reason) {
		return Diagnosis{}
	}
	d := o.fromFlowCondition("The flow needs attention", ready)
	d.Health = HealthWarning
	return d
}

// activity describes a flow with nothing wrong.
func (o observation) activity() Diagnosis {
	counts := o.counts()
	switch {
	case counts == nil:
		return finding(HealthOK, v1alpha1.ReasonServing, "The flow is ready", "")
	case counts.Running+counts.Runnable > 0:
		return finding(HealthOK, "Working", fmt.Sprintf("Jobs are moving, with %d running and %d waiting", counts.Running, counts.Waiting()), "")
	case counts.Blocked > 0:
		return finding(HealthOK, "Limited", count(counts.Blocked, "job waits", "jobs wait")+" for a turn under spec.keys or spec.limits", "")
	case counts.Scheduled > 0:
		return finding(HealthOK, "Scheduled", count(counts.Scheduled, "job waits", "jobs wait")+" for a start time or a retry", "")
	}
	return finding(HealthOK, "Idle", "No job is waiting", "")
}

func count(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

func upperFirst(text string) string { return strings.ToUpper(text[:1]) + text[1:] }
