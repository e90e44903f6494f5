package client

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/redact"
)

// diagnose returns the most urgent finding, and the others that need a person. The producer and the
// operator have decided the problems of each object. This only ranks them, and adds what takes both
// a flow and its pools to see.
func (o observation) diagnose() (Diagnosis, []Diagnosis) {
	if o.flow == nil {
		return o.missingFlow(), nil
	}
	var deletion, stopping, stalls, warnings []Diagnosis
	for _, p := range o.flowProblems() {
		switch d := o.ofFlow(p); {
		case isDeletion(p):
			deletion = append(deletion, d)
		case p.Reason == v1alpha1.ReasonJobsStalled: // a pool may know why
			stalls = append(stalls, d)
		case p.Severity == v1alpha1.SeverityWarning, p.Reason == runtimeconfig.SourceNotReporting:
			warnings = append(warnings, d)
		default:
			stopping = append(stopping, d)
		}
	}
	failing, hindered := o.sourceProblems()
	if len(deletion) == 0 || !slices.Contains(o.flow.Finalizers, v1alpha1.FinalizerFlow) {
		deletion = []Diagnosis{o.finalizers("the flow", o.flow, v1alpha1.FinalizerFlow)}
	}
	paused, pools := o.poolProblems(len(stalls) > 0)
	// A pool says more about a broken worker than the producer does, but may know only an earlier one.
	if slices.ContainsFunc(pools, hasReason(v1alpha1.ReasonWorkerBroken)) {
		warnings = slices.DeleteFunc(warnings, hasReason(v1alpha1.ReasonWorkerBroken))
	} else if slices.ContainsFunc(warnings, hasReason(v1alpha1.ReasonWorkerBroken)) {
		pools = slices.DeleteFunc(pools, hasReason(v1alpha1.ReasonBrokenWorkerReplaced))
	}
	noWorkers := o.noWorkers()
	if slices.ContainsFunc(warnings, hasReason(v1alpha1.ReasonOperatorUnreachable)) && slices.Contains(consequences, noWorkers.Reason) {
		noWorkers = Diagnosis{} // waiting for a worker would not help
	}
	// noWorkers may repeat the problem of a pool, as an error.
	if i := slices.IndexFunc(pools, noWorkers.sameAdvice); i >= 0 {
		pools = slices.Delete(pools, i, i+1)
	} else if slices.ContainsFunc(paused, noWorkers.sameAdvice) {
		noWorkers = Diagnosis{}
	}
	// Every node upgrade evicts workers, so that must not hide a failing job.
	evicted := func(d Diagnosis) bool { return d.Reason == v1alpha1.ReasonPodEvicted && d.Health == HealthWarning }
	for _, d := range pools {
		if evicted(d) {
			warnings = append(warnings, d)
		}
	}
	pools = slices.DeleteFunc(pools, evicted)
	var found []Diagnosis
	for _, d := range slices.Concat(deletion, stopping, []Diagnosis{o.noStatus(), o.suspended()}, paused,
		[]Diagnosis{noWorkers}, stalls, failing, pools, warnings, hindered, []Diagnosis{o.handlerWarning(), o.producerUnreachable(), o.suspendedTasks()}) {
		follows := len(found) > 0 && slices.Contains(consequences, d.Reason)
		if d.Reason != "" && !follows {
			found = append(found, d)
		}
	}
	if len(found) == 0 {
		return o.withBrokers(o.activity()), nil
	}
	return o.withBrokers(found[0]), found[1:]
}

// withBrokers adds the messages that are not jobs yet, which are often most of the backlog.
func (o observation) withBrokers(d Diagnosis) Diagnosis {
	if o.report == nil || o.report.live().AtBrokers() == 0 {
		return d
	}
	messages := flowstate.Count(o.report.live().AtBrokers(), "message waits", "messages wait") + " at the broker"
	switch {
	case d.Reason == reasonIdle:
		d.Cause = "The flow has no job, and " + messages
	case d.Health == HealthOK:
		d.Cause += ", and " + messages
	default:
		d.Cause += " (" + messages + ")"
	}
	return d
}

func hasReason(reason string) func(Diagnosis) bool {
	return func(d Diagnosis) bool { return d.Reason == reason }
}

func (d Diagnosis) sameAdvice(other Diagnosis) bool {
	return d.Reason == other.Reason && d.Remedy == other.Remedy
}

const (
	reasonUnreachable = "ProducerUnreachable"
	reasonIdle        = "Idle"
)

// consequences are the reasons that add nothing to a more urgent finding.
var consequences = []string{
	reasonUnreachable, v1alpha1.ReasonNoPool, v1alpha1.ReasonWorkersUnready, v1alpha1.ReasonAsleep, v1alpha1.ReasonPodStarting,
	v1alpha1.ReasonFlowDeleting,
}

// deletionHeldUp comes first in the diagnosis, because an apply during the deletion reports success.
const deletionHeldUp = "the flow is being deleted, which applying it cannot stop; to keep it, apply it again once it is gone. The deletion is held up"

func isDeletion(p flowstate.Problem) bool {
	return p.Reason == v1alpha1.ReasonDeleting || p.Reason == v1alpha1.ReasonDeletionRefused
}

// flowProblems merges what the producer has just said with what the operator last wrote.
func (o observation) flowProblems() []flowstate.Problem {
	var problems []flowstate.Problem
	answered := o.report != nil
	works := answered && o.report.State != runtimeconfig.StateFailed && o.report.State != runtimeconfig.StateLoading
	ready := meta.IsStatusConditionTrue(o.flow.Status.Conditions, v1alpha1.ConditionReady)
	if answered {
		problems = slices.Clone(o.report.Problems)
	}
	for _, p := range flowstate.OfStatus(o.flow.Status.Problems) {
		same := slices.IndexFunc(problems, func(other flowstate.Problem) bool { return other.Reason == p.Reason })
		switch {
		case same >= 0 && p.Severity == v1alpha1.SeverityError:
			p.Action = problems[same].Action
			problems[same] = p // the operator adds what it knows of pods and volumes
		case answered && flowstate.InReport(p.Reason):
		case ready && p.Severity == v1alpha1.SeverityTransient:
		case answered && (p.Reason == v1alpha1.ReasonPodStarting || p.Reason == v1alpha1.ReasonSuspended):
		case isDeletion(p):
			problems = append(problems, p.Causing(deletionHeldUp))
		case flowstate.InReport(p.Reason):
			problems = append(problems, p)
		case p.Severity == v1alpha1.SeverityWarning, works && p.Severity == v1alpha1.SeverityTransient:
			problems = append(problems, p.Causing("the flow needs attention").AsWarning())
		default:
			problems = append(problems, p.Causing("the flow is not ready"))
		}
	}
	return problems
}

// sourceProblems returns what the sources' statuses add to the producer's report: why they do not
// read, and what else needs a person.
func (o observation) sourceProblems() (failing, hindered []Diagnosis) {
	for _, source := range o.sources {
		object := "jobsource " + source.Name
		for _, p := range flowstate.OfStatus(source.Status.Problems) {
			switch {
			case o.reportCovers(source.Name, p):
			case p.Severity == v1alpha1.SeverityWarning:
				hindered = append(hindered, o.of(object, p.Causing("source "+source.Name+" needs attention")))
			case p.Reason == v1alpha1.ReasonNotReporting:
				hindered = append(hindered, o.of(object, p.Causing("source "+source.Name+" does not read").AsWarning()))
			case p.Severity == v1alpha1.SeverityError:
				failing = append(failing, o.of(object, p.Causing("source "+source.Name+" does not read")))
			}
		}
	}
	return failing, hindered
}

// reportCovers reports whether the producer's report is a fresher account of a source's problem.
// Only the operator knows of some unapplied settings, such as those that wait for a restart.
func (o observation) reportCovers(source string, p flowstate.Problem) bool {
	if o.report == nil || !slices.ContainsFunc(o.report.Sources, func(s Source) bool { return s.Name == source }) {
		return false
	}
	if p.Reason != v1alpha1.ReasonSettingNotApplied || p.Severity != v1alpha1.SeverityWarning {
		return true
	}
	return slices.ContainsFunc(o.report.Problems, func(other flowstate.Problem) bool { return other.Message() == p.Message() })
}

// poolProblems returns the pools whose every job fails, and what else is wrong with the pools.
// Unless this flow is stalled, a pool of several flows is paused for another one.
func (o observation) poolProblems(stalled bool) (paused, others []Diagnosis) {
	for _, pool := range o.pools {
		name := "pool " + pool.Name
		affected := stalled || len(pool.Spec.Flows) <= 1
		if pool.DeletionTimestamp != nil && !slices.Contains(pool.Finalizers, v1alpha1.FinalizerPool) {
			others = append(others, o.finalizers(name, pool, v1alpha1.FinalizerPool))
			continue
		}
		for _, p := range flowstate.OfStatus(pool.Status.Problems) {
			switch {
			case isDeletion(p):
				others = append(others, o.ofPool(pool, p.Causing(name+" is being deleted")))
			case p.Severity == v1alpha1.SeverityTransient: // such as a scale-up
			case p.Severity == v1alpha1.SeverityError && p.Reason == v1alpha1.ReasonRevisionPaused && affected:
				paused = append(paused, o.ofPool(pool, p.Causing(name+" is paused")))
			case p.Severity == v1alpha1.SeverityError && ptr.Deref(pool.Status.Ready, 0) < pool.DesiredReplicas():
				others = append(others, o.ofPool(pool, p.Causing(name+" is short of workers").AsWarning()))
			default:
				others = append(others, o.ofPool(pool, p.Causing(name+" needs attention").AsWarning()))
			}
		}
	}
	return paused, others
}

// worstPool describes the first pool that needs a person, or else the first that is not ready.
func (o observation) worstPool() (worst Diagnosis) {
	for _, pool := range o.pools {
		for _, p := range flowstate.OfStatus(pool.Status.Problems) {
			d := o.ofPool(pool, p.Causing("pool "+pool.Name+" has no ready worker"))
			if p.Severity == v1alpha1.SeverityError {
				return d
			}
			if p.Severity == v1alpha1.SeverityTransient {
				worst = cmp.Or(worst, d)
			}
		}
	}
	return worst
}

func (o observation) ofFlow(p flowstate.Problem) Diagnosis { return o.of("workpullingflow "+o.name, p) }

func (o observation) ofPool(pool *v1alpha1.WorkerPool, p flowstate.Problem) Diagnosis {
	if o.report != nil && o.report.PoolFailures[pool.Name] != "" {
		failure := o.report.PoolFailures[pool.Name]
		p.Cause = strings.Replace(p.Cause, redact.Reason(failure), failure, 1)
	}
	return o.of("workerpool "+pool.Name, p)
}

// of copies the problem of an object. If it has no remedy, the diagnosis says where to learn more.
func (o observation) of(object string, p flowstate.Problem) Diagnosis {
	health, details := HealthWarning, "see "+o.either(o.command("kubectl describe "+object), "the output of the run")
	switch p.Severity {
	case v1alpha1.SeverityError:
		health = HealthError
	case v1alpha1.SeverityTransient:
		details = "wait, and if this lasts, " + details
	case v1alpha1.SeverityWarning:
	}
	d := finding(health, p.Reason, p.Cause, cmp.Or(p.Remedy, details))
	d.Action = p.Action
	d.Job = p.Job
	d.Key = p.Key
	d.Worker = p.Worker
	return d
}

func finding(health Health, reason, cause, remedy string) Diagnosis {
	sentence := []rune(strings.TrimRight(strings.Join(strings.Fields(cause), " "), ".:"))
	if len(sentence) > 0 {
		sentence[0] = unicode.ToUpper(sentence[0])
	}
	return Diagnosis{Health: health, Reason: reason, Cause: string(sentence), Remedy: remedy}
}

func (o observation) command(line string) string {
	return flowstate.Flow{Namespace: o.namespace}.Command(line)
}

func (o observation) either(cluster, standalone string) string {
	return flowstate.Flow{Namespace: o.namespace}.Either(cluster, standalone)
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

const checkOperator = "check that the operator runs and watches this namespace"

// finalizers explains a deletion that the object's conditions do not. own is the operator's finalizer.
func (o observation) finalizers(name string, object metav1.Object, own string) Diagnosis {
	switch waitsFor := "the deletion of " + name + " waits for "; {
	case object.GetDeletionTimestamp() == nil:
		return Diagnosis{}
	case slices.Contains(object.GetFinalizers(), own):
		return finding(HealthWarning, v1alpha1.ReasonDeleting, waitsFor+"the operator", "if this lasts, "+checkOperator)
	default:
		return finding(HealthWarning, v1alpha1.ReasonDeleting, waitsFor+"these finalizers: "+strings.Join(object.GetFinalizers(), ", "),
			"if this lasts, check the controllers that set them")
	}
}

func (o observation) noStatus() Diagnosis {
	if o.report != nil || meta.FindStatusCondition(o.flow.Status.Conditions, v1alpha1.ConditionReady) != nil {
		return Diagnosis{}
	}
	return finding(HealthWarning, "NoStatus", "The flow has no status yet", "wait, and if this lasts, "+o.either(checkOperator, "see the output of the run"))
}

func (o observation) suspended() Diagnosis {
	resumable := func(cause string) Diagnosis {
		d := finding(HealthWarning, v1alpha1.ReasonSuspended, cause, "resume it with "+o.command("workpulling resume "+o.name))
		d.Action = Action{Verb: flowstate.VerbResume}
		return d
	}
	switch {
	case o.flow.IsSuspended():
		return resumable("The flow is suspended")
	case o.flow.Spec.SuspendDispatch == v1alpha1.SwitchEnabled && o.state() == runtimeconfig.StateSuspended:
		return resumable("The flow is suspended, but stores new jobs")
	case o.report != nil && o.report.State == runtimeconfig.StateSuspended:
		return finding(HealthWarning, v1alpha1.ReasonSuspended, "The producer is still suspended", "wait until it receives the change")
	}
	return Diagnosis{}
}

func (o observation) suspendedTasks() Diagnosis {
	if p := flowstate.FlowOf(o.namespace, o.flow).SuspendedTasks(o.flow.Spec.SuspendTasks); p.Found() {
		return o.ofFlow(p)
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
	noPool := flowstate.Warning(v1alpha1.ReasonNoPool, "no pool pulls from the flow", "create a WorkerPool with "+o.name+" in spec.flows")
	if bound && len(o.pools) == 0 && o.namespace != "" { // the workers are left from an earlier revision
		return o.ofFlow(noPool)
	}
	if bound && (ready || len(o.pools) == 0 || counts.Running > 0) {
		return Diagnosis{}
	}
	// A pool in trouble stops no job while a sleeping one can take over.
	asleep := func(p *v1alpha1.WorkerPool) bool { return p.DesiredReplicas() == 0 && wakes(p) }
	if len(o.pools) > 1 && !ready && counts.Runnable == 0 && slices.ContainsFunc(o.pools, asleep) {
		return Diagnosis{}
	}
	if d := o.worstPool(); d != (Diagnosis{}) {
		return d
	}
	health, waiting := HealthWarning, ""
	if counts.Runnable > 0 {
		health, waiting = HealthError, flowstate.Count(counts.Runnable, "job waits", "jobs wait")
		if o.backlogFull() {
			waiting += " in a full backlog"
		}
		waiting += ", but "
	}
	switch {
	case len(o.pools) == 0:
		return finding(health, noPool.Reason, waiting+noPool.Cause, noPool.Remedy)
	case ready:
		p := flowstate.FlowOf(o.namespace, o.flow).WorkersNotConnected()
		return finding(HealthWarning, p.Reason, waiting+p.Cause, p.Remedy)
	case slices.ContainsFunc(o.pools, func(p *v1alpha1.WorkerPool) bool { return p.DesiredReplicas() > 0 }):
		return o.ofFlow(flowstate.New(v1alpha1.ReasonWorkersUnready, waiting+"no worker takes jobs yet: the workers are starting or connecting", ""))
	case !slices.ContainsFunc(o.pools, wakes):
		for _, pool := range o.pools {
			// An autoscaler lacks the job counts just after the operator's start, and would undo a manual scaling.
			scaling := condition(pool.Status.Conditions, v1alpha1.ConditionScalingActive, metav1.ConditionFalse)
			if scaling.Reason == v1alpha1.ReasonMetricsUnknown {
				p := flowstate.Problem{Reason: v1alpha1.ReasonAsleep, Severity: v1alpha1.SeverityTransient, Cause: scaling.Message}
				return o.ofPool(pool, p.Causing(waiting+"pool "+pool.Name+" cannot wake yet"))
			}
		}
		pool := o.pools[0].Name
		return finding(health, v1alpha1.ReasonPoolsAtZero, waiting+"pool "+pool+" has 0 replicas",
			"add workers with "+o.either(o.command("kubectl scale workerpool "+pool+" --replicas=1"), "`--replicas "+pool+"=1`"))
	case counts.Runnable > 0:
		return finding(HealthWarning, v1alpha1.ReasonAsleep, waiting+"the pools are scaled to zero",
			"wait for a worker to start, and if KEDA starts none, use Workpulling's trigger instead of the broker's")
	}
	return Diagnosis{}
}

// wakes reports whether a pool without replicas gets one when a job waits.
func wakes(pool *v1alpha1.WorkerPool) bool {
	inactive := condition(pool.Status.Conditions, v1alpha1.ConditionScalingActive, metav1.ConditionFalse)
	wakesDespiteConflict := pool.HasAutoscaling() && inactive.Reason == v1alpha1.ReasonAutoscalerAmbiguous
	return wakesDespiteConflict || meta.IsStatusConditionTrue(pool.Status.Conditions, v1alpha1.ConditionScalingActive)
}

// producerUnreachable keeps conditions that may be stale from passing for a healthy flow.
func (o observation) producerUnreachable() Diagnosis {
	if o.liveError == nil || !errors.Is(o.liveError, ErrUnavailable) {
		return Diagnosis{}
	}
	return o.ofFlow(flowstate.Problem{
		Reason: reasonUnreachable, Severity: v1alpha1.SeverityTransient, Cause: cmp.Or(o.liveError.cause, o.liveError.Message),
	}.Causing("the operator last saw the flow ready, but it does not answer"))
}

// handlerWarning reports a running job that says it is held up, which no count of the flow shows.
func (o observation) handlerWarning() Diagnosis {
	if o.report == nil {
		return Diagnosis{}
	}
	for _, worker := range o.report.Workers {
		for _, job := range worker.Jobs {
			if warning, found := strings.CutPrefix(job.Progress.Message, jobjson.ProgressWarning); found {
				return finding(HealthWarning, "HandlerWarning", fmt.Sprintf("running job %q reports %q", job.ID, warning),
					"read more with "+o.command("workpulling logs "+o.name))
			}
		}
	}
	return Diagnosis{}
}

func (o observation) backlogFull() bool {
	if o.report != nil {
		return o.report.BacklogFull
	}
	return condition(o.flow.Status.Conditions, v1alpha1.ConditionQueueAvailable, metav1.ConditionTrue).Reason == v1alpha1.ReasonBacklogFull
}

// What blocked and scheduled jobs may wait for. A flow's status has only their phases, and no reasons.
const (
	forATurn = " for a turn under spec.keys, spec.limits or the limits of a task, or for workers to return after a restart of the producer"
	forATime = " for a start time or a retry"
)

// activity describes a flow with nothing wrong.
func (o observation) activity() Diagnosis {
	counts := o.counts()
	waitsFor := ptr.Deref(o.report, report{}).WaitsFor
	switch {
	case counts == nil:
		return finding(HealthOK, v1alpha1.ReasonServing, "The flow is ready", "")
	case counts.Running+counts.Runnable > 0:
		return finding(HealthOK, "Working", fmt.Sprintf("%s running and %d waiting", flowstate.Count(counts.Running, "job is", "jobs are"), counts.Waiting()), "")
	case counts.Blocked > 0:
		return finding(HealthOK, "Limited", cmp.Or(waitsFor, flowstate.Count(counts.Blocked, "job waits", "jobs wait")+forATurn), "")
	case counts.Scheduled > 0:
		return finding(HealthOK, "Scheduled", cmp.Or(waitsFor, flowstate.Count(counts.Scheduled, "job waits", "jobs wait")+forATime), "")
	}
	return finding(HealthOK, reasonIdle, "No job is waiting", "")
}
