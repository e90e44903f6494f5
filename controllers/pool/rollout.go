package pool

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// observeRoom notes what a rollout needs to know on a cluster that lacks room for some workers.
func (o *observation) observeRoom(state *poolState) {
	s := &o.snapshot
	status := &o.pool.Status
	for i, w := range s.Workers {
		// A pod on a lost node terminates forever, and frees nothing worth waiting for.
		overdue := w.Terminating && o.now.After(w.pod.DeletionTimestamp.Time)
		s.Workers[i].start.unplaced = w.Terminal || overdue || w.node.lost || podhealth.Diagnose(w.pod).Reason == v1alpha1.ReasonUnschedulable
		s.Workers[i].start.failed = o.startFailureOf(w).Found()
	}
	s.atPodLimit = state.refusal.Reason == v1alpha1.ReasonQuotaExceeded
	// A surge of 1 keeps maxUnavailable from being raised to 1. snapshot has checked the error.
	_, unavailable, _ := resolveRolloutLimits(v1alpha1.UpdateSpec{MaxSurge: ptr.To(intstr.FromInt32(1)), MaxUnavailable: o.pool.Spec.Update.MaxUnavailable}, s.Desired)
	s.mayMakeRoom = unavailable > 0
	// An edit in mid-rollout keeps the peak, or each unschedulable revision would cost a worker.
	if !o.revisionChanged() || !ptr.Equal(status.Updated, status.Replicas) {
		s.peakReady = int(status.RolloutPeakReady)
	}
}

// nextPeak returns status.rolloutPeakReady, which lasts until the last replacement is ready.
func (s Snapshot) nextPeak(t workerCounts) int {
	peak := min(max(s.peakReady, t.ready), s.desired())
	if t.outdated == 0 && (t.ready >= peak || s.reachesJobLimit()) {
		return 0
	}
	return peak
}

// rolledOut reports whether the newest revision runs in all the workers that there is room for.
func (s Snapshot) rolledOut(t workerCounts) bool {
	// Others can take the room of a replaced worker, and an autoscaled pool has no claim to it.
	replaced := t.ready >= s.peakReady || s.maxReplicas > 0
	full := t.ready > 0 && s.awaitsRoom() && t.ready == count(s.Workers, placed) && replaced
	return s.allUpdated(t) && (t.ready >= s.desired() || full || s.reachesJobLimit())
}

// allUpdated reports whether every worker has the newest revision, and nothing holds that revision back.
func (s Snapshot) allUpdated(t workerCounts) bool {
	return t.outdated == 0 && s.PausedAt == "" && !s.canary.blocksRollout()
}

// recordRollout writes the revisions, and what a rollout must remember, into status.
func (o *observation) recordRollout(status *v1alpha1.WorkerPoolStatus, t workerCounts, growing bool) {
	s := o.snapshot
	status.UpdateRevision = s.Revision
	status.LastGoodRevision = s.lastGood
	status.PreviousGoodRevision = o.previousGoodRevision()
	status.FailingFlows = s.canary.failing
	status.Fallback = o.fallback
	status.RolloutPeakReady = int32(s.nextPeak(t))
	if s.allUpdated(t) && (t.live >= s.desired() || s.rolledOut(t)) && !s.Deleting {
		status.CurrentRevision = s.Revision
	}
	const kind = v1alpha1.ConditionRolledOut
	c := conditions.True(kind, v1alpha1.ReasonWorkersUpdated, o.rolloutWarning())
	switch {
	case s.phase() == rolloutFallback:
		status.CurrentRevision = s.lastGood
		c = conditions.FalseBecause(kind, o.fallbackProblem())
	case o.reconcileProblem.Found():
		c = conditions.FalseBecause(kind, o.reconcileProblem)
	case len(s.canary.failing) > 0:
		c = conditions.FalseBecause(kind, o.revisionPaused())
	case !s.rolledOut(t) && !o.rolledOutBefore(t):
		c = conditions.False(kind, v1alpha1.ReasonRollingOut, o.rolloutWait())
	case !s.rolledOut(t) && !growing:
		c = conditions.False(kind, v1alpha1.ReasonWorkersUnready, o.rolloutWait())
	case o.configPending != "":
		c = conditions.False(kind, v1alpha1.ReasonConfigurationPending, o.configPending)
	case o.untried:
		c = conditions.TrueWith(kind, o.untriedProblem())
		status.Problems = append(status.Problems, c.Problem.ToAPI())
	}
	conditions.Set(&status.Conditions, o.pool.Generation, c)
}

func (o *observation) fallbackProblem() flowstate.Problem {
	if len(o.snapshot.canary.failing) > 0 && o.fallback.RetryTime.IsZero() {
		return o.revisionPaused()
	}
	p := cmp.Or(o.startFailure(), flowstate.FromAPI(o.fallback.Problem)).Causing(fmt.Sprintf(
		"revision %s fails to start, so new workers get the last good revision %s", o.snapshot.Revision, o.snapshot.lastGood))
	noPod := len(o.snapshot.updatedPods()) == 0
	if p.Reason == v1alpha1.ReasonPodsFailing && noPod {
		p.Remedy = fmt.Sprintf("that pod and its log are gone, so watch the next try with `workpulling logs %s -n %s --follow`",
			o.pool.Spec.Flows[0], o.pool.Namespace)
	}
	p.Remedy = cmp.Or(p.Remedy, "remove the cause")
	if noPod { // otherwise the kubelet keeps trying
		when := "now"
		if o.snapshot.desired() == 0 {
			when = "when the pool next wakes"
		}
		p.Remedy += "; " + o.rolloutCommand("restart") + " tries again " + when
	}
	p.Remedy += "; or go back with " + o.rolloutCommand("undo")
	return p
}

// untriedProblem describes a pool that counts as rolled out only because it wants no worker.
func (o *observation) untriedProblem() flowstate.Problem {
	wake := "scale the pool up"
	if o.autoscaled() {
		wake = "submit a job that wakes the pool"
	}
	return flowstate.Warning(v1alpha1.ReasonRevisionUntried,
		"revision "+o.snapshot.Revision+" has never had a ready worker, and is not tried while the pool is at zero",
		wake+", and then run "+o.rolloutCommand("status"))
}

func (o *observation) rolloutCommand(verb string) string {
	return flowstate.Flow{Namespace: o.pool.Namespace}.Command("workpulling rollout " + verb + " " + o.pool.Name)
}

// rolloutWait says which jobs a rollout waits for, or returns "".
func (o *observation) rolloutWait() string {
	if o.snapshot.Paused || o.snapshot.Deleting {
		return ""
	}
	return cmp.Or(o.snapshot.canary.waiting, o.awaitedDrains().Cause)
}

// rolloutWarning describes failures that do not hold the rollout, or returns "".
func (o *observation) rolloutWarning() string {
	if shared := o.snapshot.canary.shared; shared != "" {
		return fmt.Sprintf("jobs of flow %q fail, as they did with the old revision", shared)
	}
	return o.snapshot.Failing
}

// autoscaled reports whether an autoscaler or the operator writes spec.replicas.
func (o *observation) autoscaled() bool {
	return o.pool.HasAutoscaling() || o.pool.Spec.ScaleToZero != nil || len(o.autoscalers) > 0
}

// autoscalingRange returns the limits of the pool's autoscaler, or zeros if it has none.
func (o *observation) autoscalingRange() (minReplicas, maxReplicas int) {
	if len(o.autoscalers) > 0 {
		hpa := summarizeHPA(&o.autoscalers[0])
		return int(hpa.minReplicas), int(hpa.maxReplicas)
	}
	return int(ptr.Deref(o.pool.Spec.Autoscaling.MinReplicas, 0)), int(o.pool.Spec.Autoscaling.MaxReplicas)
}

// makingRoom reports whether a rollout advances although some of its workers lack room.
func (s Snapshot) makingRoom(blocker flowstate.Problem) bool {
	failing := slices.ContainsFunc(s.updatedPods(), func(w Worker) bool { return w.start.failed })
	phase := s.phase()
	advancing := phase == rolloutAdvancing || phase == rolloutIdle && s.Failing == ""
	revisionWorks := !s.canary.blocksRollout() && !failing
	roomIsComing := s.peakReady > 0 && !s.awaitsRoom()
	return advancing && revisionWorks && lacksRoom(blocker) && roomIsComing
}

// explainRoom adds to a lack of room what holds the room, and who runs the jobs meanwhile.
func (o *observation) explainRoom(p flowstate.Problem) flowstate.Problem {
	if !lacksRoom(p) {
		return p
	}
	s := o.snapshot
	scaling := o.pool.Spec.Autoscaling
	if i := slices.IndexFunc(s.Workers, o.ignoresTermination); i >= 0 {
		p.Remedy = "make the app exit on SIGTERM, because deleted pod " + s.Workers[i].Name +
			" has no job and keeps its resources until its grace period ends; or " + p.Remedy
	}
	switch {
	case !s.phase().underway() || !s.awaitsRoom() || !slices.ContainsFunc(s.Workers, ready):
		// No rollout waits for an old worker to make room.
	case !s.mayMakeRoom:
		p.Remedy += "; or set spec.update.maxUnavailable, which is or rounds to 0, to 1 so that an old worker makes room"
	case s.countWorkers().ready < s.peakReady:
		p.Remedy += "; or delete an old worker, because no other leaves until the previous one is replaced"
	}
	if slices.ContainsFunc(o.peers, func(peer v1alpha1.WorkerPool) bool {
		return ptr.Deref(peer.Spec.Autoscaling.Preference, 0) < ptr.Deref(scaling.Preference, 0)
	}) {
		p.Remedy += fmt.Sprintf("; pools of a lower preference get the jobs once this has lasted for %s", autoscale.FallbackAfter(scaling.FallbackAfterSeconds))
	}
	return p
}

func lacksRoom(p flowstate.Problem) bool {
	return p.Reason == v1alpha1.ReasonUnschedulable || p.Reason == v1alpha1.ReasonQuotaExceeded || p.Reason == v1alpha1.ReasonProducerPreempted
}
