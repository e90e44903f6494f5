package pool

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
)

// scalingReasons are the reasons that a pool goes through when it scales without a problem.
var scalingReasons = []string{
	v1alpha1.ReasonWorkersReady, v1alpha1.ReasonWorkersUnready,
	v1alpha1.ReasonStable, v1alpha1.ReasonScalingUp, v1alpha1.ReasonScalingDown, v1alpha1.ReasonReplacingWorkers,
	v1alpha1.ReasonNothingDraining, v1alpha1.ReasonWorkersDraining,
}

// interim reports whether after only shows workers on their way in or out, so that another status
// is about to follow: a new worker exists, becomes ready and registers in three steps. changed are
// the transitions from before.
func interim(before, after *v1alpha1.WorkerPoolStatus, changed []conditions.Transition) bool {
	if planInputsChanged(before, after) || !workersMoving(after) {
		return false
	}
	firstStatus := before.UpdateRevision == ""
	if firstStatus {
		ready := meta.FindStatusCondition(after.Conditions, v1alpha1.ConditionReady)
		return isScalingReason(ready.Reason)
	}
	edited := before.ObservedGeneration != after.ObservedGeneration
	for _, t := range changed {
		if !transitionMayWait(t, edited) {
			return false
		}
	}
	sameRevision := before.UpdateRevision == after.UpdateRevision
	return sameRevision && !equality.Semantic.DeepEqual(before, after)
}

func isScalingReason(reason string) bool { return slices.Contains(scalingReasons, reason) }

// planInputsChanged reports whether a field differs that the next plan reads from the status. Without
// the new value, that plan would undo this one.
func planInputsChanged(before, after *v1alpha1.WorkerPoolStatus) bool {
	// The first good revision can wait, because any ready worker shows it.
	lastGoodReplaced := before.LastGoodRevision != "" && before.LastGoodRevision != after.LastGoodRevision
	rolloutChanged := lastGoodReplaced || before.RolloutPeakReady != after.RolloutPeakReady
	failuresChanged := !slices.Equal(before.FailingFlows, after.FailingFlows) ||
		!equality.Semantic.DeepEqual(before.Fallback, after.Fallback)
	roomChanged := !equality.Semantic.DeepEqual(before.Preemption, after.Preemption) ||
		!before.Shortage.Since.Equal(&after.Shortage.Since)
	return rolloutChanged || failuresChanged || roomChanged
}

// workersMoving reports whether a worker is still to start, register or leave.
func workersMoving(status *v1alpha1.WorkerPoolStatus) bool {
	reconciling := meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionReconciling)
	if reconciling || *status.Draining > 0 {
		return true
	}
	allRegistered := ptr.Deref(status.Registered, *status.Replicas) == *status.Replicas
	return !allRegistered
}

// transitionMayWait reports whether a condition's change is an ordinary step of scaling that nobody
// needs to see at once. edited says that the stored status is of an earlier generation.
func transitionMayWait(t conditions.Transition, edited bool) bool {
	if !isScalingReason(t.FromReason) || !isScalingReason(t.Reason) {
		return false
	}
	// After an edit, observedGeneration shows that Ready is out of date. Otherwise nothing would.
	unready := t.Type == v1alpha1.ConditionReady && t.Status != metav1.ConditionTrue
	return edited || !unready
}

// statusDue returns how long a status may still wait, or 0 if it must be written now. The delay
// counts from the first of the statuses that were not written.
func (s *poolState) statusDue(now time.Time, delay time.Duration, mayWait bool) time.Duration {
	if s.statusDelayedSince.IsZero() {
		s.statusDelayedSince = now
	}
	left := delay - now.Sub(s.statusDelayedSince)
	if mayWait && left > 0 {
		return left
	}
	s.statusDelayedSince = time.Time{}
	return 0
}
