package pool

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/internal/runtimeedit"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Selector is the selector of a pool's live workers in the text form of the scale subresource.
func Selector(pool *v1alpha1.WorkerPool) string {
	return v1alpha1.LabelPoolUID + "=" + string(pool.UID)
}

// workerCounts counts the workers of a snapshot.
type workerCounts struct {
	live, ready, updated, outdated, leaving, terminal, overdue int
	// stopping counts the leaving workers whose pods are being deleted and hold no job.
	stopping int
	// oldRuntime counts the live workers with an older sidecar that no rollout will replace.
	oldRuntime int
}

func (s Snapshot) countWorkers() workerCounts {
	var t workerCounts
	for _, w := range s.Workers {
		switch {
		case w.live():
			t.live++
			if w.Ready {
				t.ready++
			}
			if w.Revision == s.Revision {
				t.updated++
			}
			if s.outdated(w) {
				t.outdated++
			} else if w.RuntimeRevision != s.RuntimeRevision {
				t.oldRuntime++
			}
		case w.leaving():
			t.leaving++
			if s.overdue(w) && w.finishing() {
				t.overdue++
			}
		case w.Terminal:
			t.terminal++
		case w.Terminating:
			t.leaving++
			if !w.losesJobs() {
				t.stopping++
			}
		}
	}
	return t
}

func (t workerCounts) oldWorkers() string {
	return flowstate.Count(t.outdated, "worker is", "workers are") + " of an old revision"
}

// makeStatus computes the whole status from what was observed. refusal is why the last creation failed.
func makeStatus(o *observation, refusal flowstate.Problem) (v1alpha1.WorkerPoolStatus, []conditions.Transition) {
	t := o.snapshot.countWorkers()
	status := *o.pool.Status.DeepCopy()
	status.ObservedGeneration = o.pool.Generation
	status.Selector = Selector(o.pool)
	status.Replicas = ptr.To(int32(t.live))
	status.Ready = ptr.To(int32(t.ready))
	status.Updated = ptr.To(int32(t.updated))
	status.Draining = ptr.To(int32(t.leaving))
	status.Registered, status.Busy = o.countRegistered()
	status.Shortage = o.shortage(refusal.Found())
	status.ReplicaRange = o.replicaRange()
	status.WorkerStartSeconds = int32(o.startTime / time.Second)
	status.BrokenReplacements = o.brokenReplacements()
	status.Preemption = o.preemption

	accepted := o.flowAccepted()
	growing := o.onlyGrows(t, refusal)
	ready := o.ready(t, accepted, refusal, growing)
	progressing := o.progressing(t, refusal)
	scaling := o.scalingActive()
	draining := o.drained(t)
	covers := o.drainCoversJobs()
	changed := conditions.Set(&status.Conditions, o.pool.Generation, ready, accepted, progressing, scaling, draining, covers)
	lastReachable, _ := conditions.Find(status.Conditions, status.Problems, v1alpha1.ConditionWorkersReachable)
	status.Problems = conditions.Problems(ready, cmp.Or(o.reachable, lastReachable), scaling, draining, covers,
		asWarning(accepted), o.metadataFailure(), conditions.Condition{Problem: o.restartPending()})
	if failure := o.recentFailure(); failure.Found() {
		disrupted := conditions.TrueWith(v1alpha1.ConditionWorkersDisrupted, failure.AsWarning())
		changed = append(changed, conditions.Set(&status.Conditions, o.pool.Generation, disrupted)...)
		// A past failure comes last, or it would hide the stopped rollout that it has caused.
		if !slices.ContainsFunc(status.Problems, func(p v1alpha1.Problem) bool { return p.Reason == failure.Reason }) {
			status.Problems = append(status.Problems, disrupted.Problem.ToAPI())
		}
	} else {
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionWorkersDisrupted)
	}
	if o.dedicated.Type != "" {
		conditions.Set(&status.Conditions, o.pool.Generation, o.dedicated)
	}
	if o.reachable.Type != "" {
		changed = append(changed, conditions.Set(&status.Conditions, o.pool.Generation, o.reachable)...)
	}
	o.recordRollout(&status, t, growing)
	conditions.SetProgress(&status.Conditions, o.pool.Generation, o.progress(t, ready, progressing, growing))
	return status, changed
}

// progress returns Reconciling or Stalled, or the zero Condition for a pool that matches its spec.
// Workers that only drain do not count, because a job may take hours.
func (o *observation) progress(t workerCounts, ready, progressing conditions.Condition, growing bool) conditions.Condition {
	phase := o.snapshot.phase()
	awaitsCanary := o.snapshot.canary.blocksRollout() && phase != rolloutFrozen
	workersChange := phase.underway() || phase == rolloutFallback || t.live != o.snapshot.desired()
	switch {
	case ready.Status != metav1.ConditionTrue:
		return conditions.Unfinished(ready.AsProblem())
	case o.reconcileProblem.Reason != "":
		return conditions.Unfinished(o.reconcileProblem)
	case growing && o.configPending == "":
		// A pool that only grows counts as reconciled.
	case awaitsCanary || workersChange || o.configPending != "":
		return conditions.Unfinished(progressing.AsProblem())
	}
	return conditions.Condition{}
}

// ready returns the condition Ready. The cases are in order of precedence.
func (o *observation) ready(t workerCounts, accepted conditions.Condition, refusal flowstate.Problem, growing bool) conditions.Condition {
	const kind = v1alpha1.ConditionReady
	s := o.snapshot
	phase := o.snapshot.phase()
	short := fmt.Sprintf("%d of %d workers are ready", t.ready, s.desired())
	problem := o.shortfall(t, refusal)
	flapping := flowstate.New(v1alpha1.ReasonWorkersFlapping, o.flappingMessage(), "read the workers' logs and fix the cause")
	scalesFromZero := o.pool.Spec.ScaleToZero != nil || o.pool.HasAutoscaling()
	wakesForJobs := scalesFromZero && o.scale.Condition.Reason != v1alpha1.ReasonCannotWake
	switch {
	case o.deletionWait.active() && problem.Reason != "":
		deleting := conditions.False(kind, v1alpha1.ReasonDeleting, "").Showing(problem)
		deleting.Message += "; " + o.deletionWait.message() + "; " + short
		return deleting
	case o.deletionWait.active():
		return conditions.False(kind, v1alpha1.ReasonDeleting, o.deletionWait.message())
	case phase == rolloutAbandoned:
		return conditions.False(kind, v1alpha1.ReasonDeleting, fmt.Sprintf(
			"waiting for %s for at most %s", flowstate.Count(t.live+t.leaving, "worker to finish its jobs,", "workers to finish their jobs, each"), s.DrainTimeout))
	case o.unreadable():
		return conditions.FalseBecause(kind, o.reconcileProblem)
	case !o.acceptedByAnyFlow():
		accepted.Type = kind
		return accepted
	case s.desired() == 0 && (phase == rolloutFallback || s.canary.failed != "" || o.reconcileProblem.Found()):
		return conditions.True(kind, v1alpha1.ReasonScaledToZero, "").Showing(cmp.Or(problem, o.revisionPaused()).AsWarning())
	case s.desired() == 0 && t.live == 0 && wakesForJobs:
		return conditions.True(kind, v1alpha1.ReasonScaledToZero, "spec.replicas is 0 until a job waits")
	case s.desired() == 0 && t.live == 0:
		return conditions.True(kind, v1alpha1.ReasonScaledToZero, "spec.replicas is 0")
	case s.givesWayTo != "":
		return conditions.FalseBecause(kind, s.giveWayProblem())
	case s.Failing != "" && !phase.underway():
		return conditions.FalseBecause(kind, o.revisionPaused())
	case t.ready >= s.desired(), growing && !problem.Found():
		if blocker := o.rolloutBlocker(refusal); (phase.underway() || phase == rolloutFallback) && blocker.Reason != "" {
			return conditions.True(kind, v1alpha1.ReasonWorkersReady, "").
				Showing(blocker.Causing("older workers serve, and the rollout does not go on").AsWarning())
		}
		if s.canary.failed != "" {
			return conditions.True(kind, v1alpha1.ReasonWorkersReady, "").Showing(o.revisionPaused().AsWarning())
		}
		if o.accountMissing.Found() {
			return conditions.True(kind, v1alpha1.ReasonWorkersReady, "").Showing(o.accountMissing)
		}
		if flapping.Cause != "" {
			return conditions.TrueWith(kind, flapping.AsWarning())
		}
		return conditions.True(kind, v1alpha1.ReasonWorkersReady, "")
	case growing && lacksRoom(problem):
		return conditions.TrueWith(kind, problem.Causing(short).AsWarning())
	case problem.Reason != "":
		return conditions.FalseBecause(kind, problem.Causing(short))
	case flapping.Cause != "":
		return conditions.FalseBecause(kind, flapping.Causing(short))
	}
	return conditions.False(kind, v1alpha1.ReasonWorkersUnready, short)
}

// shortfall is problem, or the loss of a pod whose replacement is not ready yet.
func (o *observation) shortfall(t workerCounts, refusal flowstate.Problem) flowstate.Problem {
	problem := o.problem(refusal)
	if t.ready < o.snapshot.desired() && (!problem.Found() || problem.Reason == v1alpha1.ReasonHandlerNotListening) {
		// A replacement that is still loading is not the cause.
		return cmp.Or(o.lostPod(v1alpha1.ReasonPodEvicted, v1alpha1.ReasonPodRejected), problem)
	}
	return problem
}

// problem returns why workers are not ready. It prefers a problem of the newest revision, which the
// user can fix.
func (o *observation) problem(refusal flowstate.Problem) flowstate.Problem {
	if found := o.rolloutBlocker(refusal); found.Reason != "" {
		return found
	}
	return o.problemOf(filter(o.snapshot.Workers, o.snapshot.outdated))
}

// rolloutBlocker returns why workers of the newest revision cannot be created or become ready.
func (o *observation) rolloutBlocker(refusal flowstate.Problem) flowstate.Problem {
	if o.reconcileProblem.Reason != "" {
		return o.reconcileProblem
	}
	if o.snapshot.phase() == rolloutFallback {
		return o.fallbackProblem()
	}
	if refusal.Reason != "" && o.snapshot.needsWorkers() {
		return o.explainRoom(refusal)
	}
	if found := o.problemOf(filter(o.snapshot.Workers, func(w Worker) bool { return !o.snapshot.outdated(w) })); found.Reason != "" {
		return o.explainRoom(found)
	}
	if rejected := o.lostPod(v1alpha1.ReasonPodRejected); rejected.Found() && o.snapshot.needsWorkers() {
		return rejected
	}
	excused := o.snapshot.canary.excused() && o.snapshot.phase().underway()
	paused := o.snapshot.Failing != "" && !excused
	if paused || len(o.snapshot.canary.failing) > 0 {
		return o.revisionPaused()
	}
	return flowstate.Problem{}
}

func (o *observation) revisionPaused() flowstate.Problem {
	remedy := "fix the app, what it depends on or a setting such as the handler's timeout"
	if o.flowsAreEmpty() {
		remedy = "no job is left to try, so submit one when the cause is fixed"
	}
	cause := o.snapshot.Failing
	if flow := o.snapshot.canary.failed; flow != "" {
		cause = fmt.Sprintf("revision %s has failed at least one job of flow %q and finished none, so it is not the last good revision yet", o.snapshot.Revision, flow)
		if reason := o.snapshot.canary.reason; reason != "" {
			cause += " (last failure: " + reason + ")"
		}
	} else if !o.snapshot.phase().underway() {
		remedy += ", replace the workers with " + o.rolloutCommand("restart")
	}
	return flowstate.New(v1alpha1.ReasonRevisionPaused, cause, remedy+", or go back to the previous template with "+o.rolloutCommand("undo"))
}

// problemOf returns the first problem found among the live workers.
func (o *observation) problemOf(workers []Worker) flowstate.Problem {
	workers = filter(workers, func(w Worker) bool { return w.live() && w.pod != nil })
	for _, w := range workers {
		if found := cmp.Or(w.nodeProblem(), podhealth.Diagnose(w.pod), podhealth.Unrecovered(w.pod), podhealth.NotSetUp(w.pod, o.now.Add(-setUpTime))); found.Reason != "" {
			return found
		}
	}
	for _, w := range workers {
		if wait, missing := w.claimWait(); missing.Found() && wait == 0 {
			return missing
		}
		if wait, silent := o.appStartWait(w); silent && wait == 0 {
			return cmp.Or(podhealth.FailingProbes(w.pod), podhealth.NoLongerReady(w.pod), podhealth.NotListening(fmt.Sprintf(
				"the app of pod %s %s, or fails its startup or readiness probe, so it gets no job", w.Name, o.notListeningSymptom())))
		}
	}
	return flowstate.Problem{}
}

// setUpTime is how long a pod's volumes and network may take before that is called a problem.
const setUpTime = 90 * time.Second

// appStartGrace is how long the app of a worker may take until it answers before that is called a problem.
// An app that is known to load for longer gets twice its usual time.
const appStartGrace = 10 * time.Second

// appStartWait reports whether a worker only waits for its app to answer, and how much longer that may
// take before it is a problem.
func (o *observation) appStartWait(w Worker) (wait time.Duration, silent bool) {
	if w.Ready || !w.live() || w.pod == nil {
		return 0, false
	}
	since, silent := podhealth.AppSilent(w.pod)
	return max(max(appStartGrace, 2*o.startTime)-o.now.Sub(since), 0), silent
}

// notListeningSymptom describes an unready app in the terms of the pool's handler.
func (o *observation) notListeningSymptom() string {
	if http := o.pool.Spec.Handler.HTTP; http != nil {
		return fmt.Sprintf("does not answer on port %d", http.Port)
	}
	if o.pool.Spec.Handler.Command != nil {
		return "does not pass its probes, or its launcher cannot reach the sidecar"
	}
	return "opens no stream on the socket that " + runtimeconfig.EnvSocket + " names"
}

func (o *observation) progressing(t workerCounts, refusal flowstate.Problem) conditions.Condition {
	const kind = v1alpha1.ConditionProgressing
	s := o.snapshot
	phase := o.snapshot.phase()
	blocker := o.rolloutBlocker(refusal)
	switch {
	case phase == rolloutFallback:
		return conditions.FalseBecause(kind, blocker)
	case o.rolloutWait() != "" && phase != rolloutQueued && !blocker.Found():
		return conditions.True(kind, v1alpha1.ReasonRollingOut, o.rolloutWait())
	case s.makingRoom(blocker) && !o.reconcileProblem.Found():
		return conditions.True(kind, v1alpha1.ReasonRollingOut, "workers are replaced as room becomes free; "+t.oldWorkers())
	case refusal.Reason != "" && s.needsWorkers():
		return conditions.FalseBecause(kind, o.explainRoom(refusal))
	case phase == rolloutAbandoned:
		return conditions.True(kind, v1alpha1.ReasonScalingDown, "the workers finish their jobs before the pool is gone")
	case o.noFlowExists() && t.live < s.desired():
		return conditions.False(kind, v1alpha1.ReasonFlowNotFound, "no workers are made before the flow exists")
	case phase == rolloutFrozen && (t.outdated > 0 || s.PausedAt != ""):
		return conditions.False(kind, v1alpha1.ReasonPaused, "spec.paused holds the rollout; "+t.oldWorkers())
	case phase == rolloutQueued:
		return conditions.False(kind, v1alpha1.ReasonRolloutQueued, t.oldWorkers()+"; "+s.Queued)
	case phase.underway() && blocker.Reason != "":
		return conditions.FalseBecause(kind, blocker.Causing(fmt.Sprintf(
			"%d of %d workers are of the newest revision, and the rollout does not go on", t.live-t.outdated, s.desired())))
	case phase.underway():
		return conditions.True(kind, v1alpha1.ReasonRollingOut, fmt.Sprintf("%d of %d workers are of the newest revision", t.live-t.outdated, s.desired()))
	case t.live < s.desired() && (t.terminal > 0 || t.leaving > 0):
		return conditions.True(kind, v1alpha1.ReasonReplacingWorkers, fmt.Sprintf("%d of %d workers exist", t.live, s.desired()))
	case t.live < s.desired():
		return conditions.True(kind, v1alpha1.ReasonScalingUp, fmt.Sprintf("%d of %d workers exist", t.live, s.desired()))
	case t.live == s.desired() && t.leaving > 0 && t.leaving == count(s.Workers, func(w Worker) bool { return !w.live() && w.replace != "" }):
		return conditions.True(kind, v1alpha1.ReasonReplacingWorkers, "replaced workers are leaving")
	case t.live > s.desired() || t.leaving > 0:
		return conditions.True(kind, v1alpha1.ReasonScalingDown, flowstate.Count(s.desired(), "worker is wanted", "workers are wanted"))
	case o.configPending != "":
		return conditions.True(kind, v1alpha1.ReasonConfigurationPending, o.configPending)
	}
	if blocker.Reason != "" {
		return conditions.FalseBecause(kind, blocker)
	}
	return conditions.False(kind, v1alpha1.ReasonStable, o.stableMessage(t))
}

// stableMessage joins the warnings that Progressing shows for a stable pool.
func (o *observation) stableMessage(t workerCounts) string {
	notes := []string{o.oldRuntimeWarning(t), o.certificateWarning, o.nodeWarning, o.preStopSleepWarning()}
	return strings.Join(slices.DeleteFunc(notes, func(text string) bool { return text == "" }), "; ")
}

// oldRuntimeWarning describes the workers with an older sidecar, or returns "".
func (o *observation) oldRuntimeWarning(t workerCounts) string {
	if t.oldRuntime == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d workers run with an older version or older resources of the runtime until they are replaced; %s",
		t.oldRuntime, t.live, o.restartRemedy())
}

func (o *observation) restartRemedy() string {
	return "to replace them now, run " + flowstate.Flow{Namespace: o.pool.Namespace}.Command("workpulling rollout restart "+o.pool.Name)
}

// metadataFailure carries metadataProblem into status.problems, cut to their length limits.
func (o *observation) metadataFailure() conditions.Condition {
	if !o.metadataProblem.Found() {
		return conditions.Condition{}
	}
	return conditions.Condition{}.Showing(o.metadataProblem)
}

// restartPending warns of an edit of the runtime's settings that no rollout brings to the workers.
func (o *observation) restartPending() flowstate.Problem {
	s := o.snapshot
	runtime := &o.pool.Spec.Runtime
	pending := map[string]bool{s.RuntimeRevision: false} // by runtime revision, to hash each only once
	n := count(s.Workers, func(w Worker) bool {
		if !w.live() || s.outdated(w) || w.pod == nil {
			return false
		}
		if _, known := pending[w.RuntimeRevision]; !known {
			pending[w.RuntimeRevision] = runtimeedit.Pending(w.pod, o.podOptions, runtime.Resources, runtime.Env)
		}
		return pending[w.RuntimeRevision]
	})
	if n == 0 {
		return flowstate.Problem{}
	}
	return flowstate.Warning(v1alpha1.ReasonRestartPending,
		flowstate.Count(n, "worker runs", "workers run")+" with "+runtimeedit.OutdatedSettings, o.restartRemedy())
}

func (o *observation) drained(t workerCounts) conditions.Condition {
	if awaited := o.awaitedDrains(); awaited.Found() && t.overdue == 0 {
		return conditions.FalseBecause(v1alpha1.ConditionDrained, awaited)
	}
	return drainedCondition(o.snapshot, t)
}

func drainedCondition(s Snapshot, t workerCounts) conditions.Condition {
	const kind = v1alpha1.ConditionDrained
	switch {
	case t.overdue > 0:
		return conditions.FalseBecause(kind, flowstate.Warning(v1alpha1.ReasonDrainTimedOut,
			fmt.Sprintf("%s deleted after a drain of %s", flowstate.Count(t.overdue, "unfinished worker is", "unfinished workers are"), max(s.DrainTimeout, s.cutOffAfter())),
			"raise spec.drain.timeoutSeconds above the longest job"))
	case slices.ContainsFunc(s.Workers, Worker.awaitsJob):
		return s.awaitingJobs()
	case t.leaving > t.stopping:
		return conditions.False(kind, v1alpha1.ReasonWorkersDraining, flowstate.Count(t.leaving-t.stopping, "worker finishes its jobs", "workers finish their jobs"))
	case t.leaving > 0:
		return conditions.False(kind, v1alpha1.ReasonWorkersDraining, flowstate.Count(t.leaving, "worker's pod is terminating", "workers' pods are terminating"))
	}
	return conditions.True(kind, v1alpha1.ReasonNothingDraining, "")
}
