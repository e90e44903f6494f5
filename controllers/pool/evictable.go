package pool

import (
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/panics"
	"github.com/workpulling/workpulling/controllers/podbuilder"
)

// idleMarkRate is how many idle workers of all pools are marked per second. A large fleet that falls
// idle at once would otherwise use up the operator's requests for pods, and scaling would wait.
// The marks that protect busy workers do not count.
const idleMarkRate, idleMarkBurst = 10, 200

// evictionTracker holds the recent activity of a pool's workers, and a budget of pod patches.
type evictionTracker struct {
	activities map[string]activity
	budget     int
	refilledAt time.Time
}

// refill adds one patch to the budget for each second that has passed, and returns the budget.
func (t *evictionTracker) refill(now time.Time) int {
	switch passed := int(now.Sub(t.refilledAt) / time.Second); {
	case t.refilledAt.IsZero():
		t.budget = evictableBurst
		t.refilledAt = now
	case passed > 0:
		t.budget = min(evictableBurst, t.budget+passed)
		t.refilledAt = now
	}
	return t.budget
}

// evictableOf reads a pod's safe-to-evict annotation, and whether the operator manages it.
func evictableOf(pod *corev1.Pod) Evictable {
	value, annotated := pod.Annotations[v1alpha1.AnnotationSafeToEvict]
	_, ours := pod.Annotations[v1alpha1.AnnotationEvictable]
	switch {
	case !annotated:
		return EvictableUnsaid
	case !ours:
		return EvictableForeign
	}
	return Evictable(value)
}

// evictionAnnotations returns the merge patch that marks a worker of pool. A new worker has no
// mark: GKE Autopilot does not start a pod on Spot capacity if it is created with safe-to-evict false.
func evictionAnnotations(pool *v1alpha1.WorkerPool, to Evictable) map[string]any {
	patch := map[string]any{v1alpha1.AnnotationSafeToEvict: string(to), v1alpha1.AnnotationEvictable: v1alpha1.EvictableMaintained}
	if _, own := pool.Spec.Template.Annotations[podbuilder.AnnotationDoNotDisrupt]; own {
		return patch
	}
	patch[podbuilder.AnnotationDoNotDisrupt] = nil
	if to == EvictableNo {
		patch[podbuilder.AnnotationDoNotDisrupt] = "true"
	}
	return patch
}

// syncSafeToEvict annotates workers so that node autoscalers evict only idle ones. It changes nothing
// unless every producer reports.
func (r *Reconciler) syncSafeToEvict(ctx context.Context, o *observation, state *poolState, out *applyResult) error {
	if !r.SafeToEvict || o.snapshot.Deleting {
		return nil
	}
	tracker := &state.evictable
	now := r.Clock.Now()
	busy, complete := o.busyWorkers()
	if !complete {
		tracker.activities = nil // a worker may have had jobs meanwhile
		return nil
	}
	activities := make(map[string]activity, len(busy))
	for _, w := range o.snapshot.Workers {
		if has, reported := busy[w.UID]; reported {
			activities[w.UID] = tracker.activities[w.UID].observe(has, now)
		}
	}
	tracker.activities = activities
	budget := tracker.refill(now)
	markings := planEvictable(o.snapshot, busy, activities, now, budget)
	out.markBudgetSpent = len(markings) == budget
	markings = slices.DeleteFunc(markings, func(m evictionMark) bool {
		return m.To == EvictableYes && r.idleMarkLimiter != nil && !r.idleMarkLimiter.TryAccept()
	})
	tracker.budget -= len(markings)
	errs := make([]error, len(markings))
	var group panics.Group
	group.SetLimit(maxConcurrentCalls)
	for i, m := range markings {
		state.expectations.begin(m.Worker.Name)
		group.Go(func() error {
			errs[i] = r.patchMetadata(ctx, m.Worker, map[string]any{}, evictionAnnotations(o.pool, m.To), state)
			return nil
		})
	}
	// The functions return no error; theirs are in errs.
	_ = group.Wait()
	return errors.Join(errs...)
}

// busyWorkers returns, by UID, whether each bound worker has a job of any flow. complete means that
// every producer reports.
func (o *observation) busyWorkers() (busy map[string]bool, complete bool) {
	bound, complete := o.bindings()
	if !complete {
		return nil, false
	}
	busy = make(map[string]bool, len(bound))
	for _, s := range o.flows {
		if s.flow == nil {
			continue
		}
		for _, worker := range s.stats.Stats.GetWorkers() {
			busy[worker.PodUid] = busy[worker.PodUid] || worker.InFlight > 0
		}
	}
	return busy, true
}
