package pool

import (
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/operator/panics"
)

// movableRate is how many idle workers of all pools are marked per second. A large fleet that falls
// idle at once would otherwise use up the operator's requests for pods, and scaling would wait.
// The marks that protect busy workers do not count.
const movableRate, movableBurst = 10, 200

// evictableBook is what this process knows of the jobs of a pool's workers, and how many it may still mark.
type evictableBook struct {
	activities map[string]activity
	budget     int
	filled     time.Time
}

// take refills the budget, a worker a second.
func (b *evictableBook) take(now time.Time) int {
	switch passed := int(now.Sub(b.filled) / time.Second); {
	case b.filled.IsZero():
		b.budget, b.filled = evictableBurst, now
	case passed > 0:
		b.budget, b.filled = min(evictableBurst, b.budget+passed), now
	}
	return b.budget
}

// evictableOf is what a pod says, and whether we keep it.
func evictableOf(pod *corev1.Pod) Evictable {
	value, said := pod.Annotations[v1alpha1.AnnotationSafeToEvict]
	_, ours := pod.Annotations[v1alpha1.AnnotationEvictable]
	_, karpenter := pod.Annotations[podbuilder.AnnotationDoNotDisrupt]
	switch {
	case !said:
		return EvictableUnsaid
	case !ours:
		return EvictableForeign
	case Evictable(value) == EvictableNo && !karpenter:
		return EvictableUnsaid // an earlier release marked it for the Cluster Autoscaler alone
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

// keepEvictable tells node autoscalers which workers are idle. Where a producer is silent, nothing is known and nothing changes.
func (r *Reconciler) keepEvictable(ctx context.Context, o *observation, known *remembered, out *outcome) error {
	if !r.SafeToEvict || o.snapshot.Deleting {
		return nil
	}
	book, now := &known.evictable, r.Clock.Now()
	busy, complete := o.busyWorkers()
	if !complete {
		book.activities = nil // a worker may have had jobs meanwhile
		return nil
	}
	activities := make(map[string]activity, len(busy))
	for _, w := range o.snapshot.Workers {
		if has, reported := busy[w.UID]; reported {
			activities[w.UID] = book.activities[w.UID].look(has, now)
		}
	}
	book.activities = activities
	budget := book.take(now)
	markings := planEvictable(o.snapshot, busy, activities, now, budget)
	out.unmarked = len(markings) == budget
	markings = slices.DeleteFunc(markings, func(m marking) bool { return m.To == EvictableYes && r.movable != nil && !r.movable.TryAccept() })
	book.budget -= len(markings)
	errs := make([]error, len(markings))
	var group panics.Group
	group.SetLimit(asking)
	for i, m := range markings {
		known.written.begin(m.Worker.Name)
		group.Go(func() error {
			errs[i] = r.relabel(ctx, m.Worker, map[string]any{}, evictionAnnotations(o.pool, m.To), known)
			return nil
		})
	}
	// The functions return no error; theirs are in errs.
	_ = group.Wait()
	return errors.Join(errs...)
}

// busyWorkers says of each bound worker whether it has a job of any flow; complete says that every producer reports.
func (o *observation) busyWorkers() (busy map[string]bool, complete bool) {
	bound, complete := o.bindings()
	if !complete {
		return nil, false
	}
	busy = make(map[string]bool, len(bound))
	for _, s := range o.sources {
		if s.flow == nil {
			continue
		}
		for _, worker := range s.stats.Stats.GetWorkers() {
			busy[worker.PodUid] = busy[worker.PodUid] || worker.InFlight > 0
		}
	}
	return busy, true
}
