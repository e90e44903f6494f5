package scalemetrics

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/decoding"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// shares divides the demand of each flow among the pools that can take its jobs.
func (w World) shares(flows map[autoscale.Subject]heard) map[autoscale.Subject]map[string]share {
	takers := map[autoscale.Subject][]taker{}
	for i := range w.Pools {
		for _, source := range sources(&w.Pools[i]) {
			if h, found := flows[source]; found && h.givesOut() && takes(&w.Pools[i], h.flow) {
				takers[source] = append(takers[source], w.taker(&w.Pools[i], h))
			}
		}
	}
	shares := make(map[autoscale.Subject]map[string]share, len(takers))
	for source, pools := range takers {
		shares[source] = divide(flows[source].startable(), pools)
	}
	return shares
}

// takes says whether workers of the pool may be given jobs of the flow. How many workers there are is no question: a pool that its autoscaler
// has taken to zero has to be woken by its part. An unreadable pool cannot grow, so it leaves its
// part to the others.
func takes(pool *v1alpha1.WorkerPool, flow *v1alpha1.WorkPullingFlow) bool {
	return pool.DeletionTimestamp == nil && decoding.SpecError(pool) == nil && flow.AllowsWorkersOf(pool.ServiceAccount())
}

// taker describes a pool by its spec and status alone, so that every pool's reconcile and the
// scaler divide a flow in the same way.
func (w World) taker(pool *v1alpha1.WorkerPool, h heard) taker {
	spec, concurrency := pool.Spec.Autoscaling, int64(pool.WorkerSlots())
	t := taker{name: pool.Name, preference: ptr.Deref(spec.Preference, 0)}
	_, t.held, _ = w.inFlight(h, pool)
	used := t.held
	for _, flow := range pool.Spec.Flows {
		if flow != h.flow.Name {
			report, _ := w.Report(types.NamespacedName{Namespace: pool.Namespace, Name: flow})
			_, slots, _ := w.inFlight(heard{report: report.Stats}, pool)
			used += slots
		}
	}
	fewest, limit := replicaRange(pool)
	// A drain that is shorter than the jobs would cut one off, so such a pool gives up only idle workers.
	// A short grace period does not matter here, because the operator drains before it deletes.
	covers := meta.FindStatusCondition(pool.Status.Conditions, v1alpha1.ConditionDrainCoversJobs)
	if covers == nil || covers.Status != metav1.ConditionFalse || covers.Reason == v1alpha1.ReasonGracePeriodTooShort {
		t.movable = min(t.held, bounded(used-fewest*concurrency))
	}
	var prefetched int64
	for _, worker := range h.report.GetWorkers() {
		if worker.Pool == pool.Name {
			prefetched += bounded(int64(worker.InFlight) - int64(worker.Started))
		}
	}
	room := func(workers int64, tolerated time.Duration) int64 {
		if s := pool.Status.Shortage; s.Workers != nil && !w.Now.Before(s.Since.Add(tolerated)) {
			workers = min(workers, int64(*s.Workers))
		}
		return min(max(workers*concurrency-used, -min(prefetched, t.held)), most)
	}
	if ptr.Deref(pool.Status.Ready, 0) > 0 {
		t.provenRoom = max(room(limit, 0), 0)
	}
	if queuesOnPurpose(pool) {
		limit = most
	}
	fallback := autoscale.FallbackAfter(spec.FallbackAfterSeconds)
	t.roomAmongEquals, t.roomBeforeFallback = room(limit, min(autoscale.OfferAfter, fallback)), room(limit, fallback)
	return t
}

// replicaRange returns the replicas that a pool keeps anyway, and those whose slots limit its jobs.
func replicaRange(pool *v1alpha1.WorkerPool) (fewest, limit int64) {
	if r := pool.Status.ReplicaRange; r.Min != nil && r.Max != nil {
		return int64(*r.Min), int64(*r.Max)
	}
	spec := pool.Spec.Autoscaling
	fewest = int64(ptr.Deref(spec.MinReplicas, 0))
	if !pool.HasAutoscaling() {
		return fewest, most
	}
	return fewest, int64(spec.MaxReplicas)
}

// queuesOnPurpose reports whether a pool with a wait target can still grow, or meets the target.
func queuesOnPurpose(pool *v1alpha1.WorkerPool) bool {
	spec := pool.Spec.Autoscaling
	if spec.TargetWaitSeconds == 0 || pool.Status.ReplicaRange.Max != nil {
		return false
	}
	scaling := meta.FindStatusCondition(pool.Status.Conditions, v1alpha1.ConditionScalingActive)
	unmet := scaling != nil && scaling.Reason == v1alpha1.ReasonWaitTargetUnmet
	return !unmet || pool.DesiredReplicas() < spec.MaxReplicas
}
