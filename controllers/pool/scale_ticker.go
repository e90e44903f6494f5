package pool

import (
	"context"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/panics"
)

// indexPlannedEachSecond indexes pools by plannedEachSecond.
const indexPlannedEachSecond = "plannedEachSecond"

// plannedEachSecond reports whether time alone can change a pool's size at any moment. A fixed delay
// ends at a known time instead.
func plannedEachSecond(pool *v1alpha1.WorkerPool) bool {
	s := sizingSettings(pool)
	mayShrink := pool.HasAutoscaling() && s.FollowLoad && pool.DesiredReplicas() > 0
	return mayShrink || s.TargetWait > 0
}

func plannedEachSecondKeys(o client.Object) []string {
	return []string{strconv.FormatBool(plannedEachSecond(o.(*v1alpha1.WorkerPool)))}
}

// planEachSecond is a source that plans those pools, and enqueues the ones whose plan has changed. A
// plan costs far less than a reconcile.
func (r *Reconciler) planEachSecond(ctx context.Context, queue workqueue.TypedRateLimitingInterface[reconcile.Request]) error {
	enqueue := panics.Enqueue(r.poolsWithChangedDemand)
	tick := event.GenericEvent{Object: &v1alpha1.WorkerPool{}}
	go wait.UntilWithContext(ctx, func(ctx context.Context) { enqueue.Generic(ctx, tick, queue) }, time.Second)
	return nil
}

func (r *Reconciler) poolsWithChangedDemand(ctx context.Context, _ client.Object) []reconcile.Request {
	changed := func(pool *v1alpha1.WorkerPool) bool { return r.demandChanged(ctx, pool) }
	return r.requestsFor(ctx, changed, client.MatchingFields{indexPlannedEachSecond: "true"})
}
