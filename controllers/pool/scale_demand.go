package pool

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/scalemetrics"
	"github.com/workpulling/workpulling/internal/conditions"
	"github.com/workpulling/workpulling/internal/flowstate"
)

// demandView is how many workers the jobs of a pool with spec.autoscaling need.
type demandView struct {
	Min, Max int
	// Current is the demand now. While it is Unknown, it equals replicas.
	Current int
	Unknown string
	// Peak is the highest demand within the scale-down delay. It falls in PeakFor, unless that is 0.
	Peak    int
	PeakFor time.Duration
}

// target returns the replicas that the pool should have. An earlier peak keeps workers, but adds none.
func (d *demandView) target(replicas int) int {
	return min(max(d.Current, min(d.Peak, replicas), d.Min), d.Max)
}

// active says why the pool keeps its replicas. The message has no job count, because each change of
// it would be a status write.
func (d *demandView) active(replicas int) conditions.Condition {
	why := "the jobs need fewer workers, and spec.autoscaling.scaleDownDelaySeconds has not passed"
	switch {
	case d.Current > replicas:
		why = "the jobs need more workers than spec.autoscaling.maxReplicas allows"
	case d.Current == replicas:
		why = "spec.autoscaling keeps as many workers as the jobs need"
	case d.Min == replicas:
		why = "the jobs need fewer workers than spec.autoscaling.minReplicas keeps"
	}
	return conditions.True(v1alpha1.ConditionScalingActive, v1alpha1.ReasonAutoscalerActive, why)
}

// planResize follows the demand down to one worker. The step to zero has checks of its own.
func (v scaleView) planResize() scalePlan {
	d := v.Demand
	switch to := max(d.target(v.Replicas), 1); {
	case to == v.Replicas && d.Unknown != "":
		return hold(v1alpha1.ReasonMetricsUnknown, "replicas stays as it is: "+d.Unknown).again(scaleRetry)
	case to == v.Replicas:
		return scalePlan{Condition: d.active(v.Replicas), Again: d.PeakFor}
	case v.ScaledObject != "": // while it is paused, it has no HorizontalPodAutoscaler
		return otherAutoscaler("ScaledObject " + v.ScaledObject).again(scaledHolds)
	case v.ScaledObjectUnknown != "" && to < v.Replicas:
		return hold(v1alpha1.ReasonMetricsUnknown, "no worker is removed: "+v.ScaledObjectUnknown).again(scaleRetry)
	default:
		why := fmt.Sprintf("it was %d; the jobs need %s now and needed at most %d within the delay, and spec.autoscaling allows %d to %d",
			v.Replicas, flowstate.Count(d.Current, "worker", "workers"), max(d.Peak, d.Current), d.Min, d.Max)
		return scalePlan{Move: resize, To: to, Why: why}
	}
}

func otherAutoscaler(name string) scalePlan {
	return scalePlan{Condition: conditions.FalseBecause(v1alpha1.ConditionScalingActive, flowstate.Warning(
		v1alpha1.ReasonAutoscalerAmbiguous, name+" targets the pool, so spec.autoscaling only wakes it from 0", "remove one of them"))}
}

// demandWindow finds the highest demand within the scale-down delay. A demand lasts until the next
// one is recorded.
type demandWindow struct {
	current int
	// higher are the earlier demands above current, oldest and highest first.
	higher []pastDemand
}

type pastDemand struct {
	workers int
	ended   time.Time
}

// record notes the demand at now. It returns the peak, and how long that lasts if it is an earlier one.
func (w *demandWindow) record(demand int, now time.Time, delay time.Duration) (peak int, lasts time.Duration) {
	w.higher = slices.DeleteFunc(append(w.higher, pastDemand{w.current, now}), func(p pastDemand) bool {
		return p.workers <= demand || now.Sub(p.ended) >= delay
	})
	w.current = demand
	if len(w.higher) == 0 {
		return demand, 0
	}
	return w.higher[0].workers, delay - now.Sub(w.higher[0].ended)
}

// demandTracker follows the demand of one pool. Both reconciles and reports update it, so that a
// report that changes no decision needs no reconcile.
type demandTracker struct {
	mu sync.Mutex
	// window is nil while the operator does not follow the pool's demand.
	window *demandWindow
	// flows, draining and planned are what the last reconcile saw.
	flows    []v1alpha1.WorkPullingFlow
	draining map[string]bool
	planned  demandView
}

// observeDemand returns nil for a pool whose demand the operator does not follow.
func (r *Reconciler) observeDemand(ctx context.Context, o *observation, t *demandTracker) *demandView {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.flows, t.draining = nil, nil
	if !o.pool.HasAutoscaling() || len(o.autoscalers) > 0 {
		t.window = nil
		return nil
	}
	if t.window == nil {
		t.window = &demandWindow{current: int(o.pool.DesiredReplicas())} // the workers may have been needed until now
	}
	for _, s := range o.sources {
		if s.flow != nil {
			t.flows = append(t.flows, *s.flow)
		}
	}
	// The report of a drain comes a second late, when a replacement that no job needs would exist.
	t.draining = map[string]bool{}
	for _, w := range o.snapshot.Workers {
		if !w.live() && !w.Terminal {
			t.draining[w.UID] = true
		}
	}
	d := r.recordDemand(ctx, o.pool, t)
	t.planned = d
	return &d
}

// demandNeedsReconcile records the demand of a pool with spec.autoscaling after a report. It returns
// false if the plan of the last reconcile still holds.
func (r *Reconciler) demandNeedsReconcile(ctx context.Context, pool *v1alpha1.WorkerPool) bool {
	known, replicas := r.memory.find(pool.UID), int(pool.DesiredReplicas())
	if known == nil || replicas == 0 {
		return true
	}
	t := &known.demand
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.window == nil {
		return false // not followed; the reconcile that starts to follow it reads the newest report
	}
	d := r.recordDemand(ctx, pool, t)
	// A reconcile that saw a peak has scheduled the next one for its end, and later peaks end later.
	unscheduledPeak := d.PeakFor > 0 && t.planned.PeakFor == 0
	return d.target(replicas) != replicas || d.Unknown != t.planned.Unknown || unscheduledPeak
}

// recordDemand adds the present demand to the window. The caller holds t.mu.
func (r *Reconciler) recordDemand(ctx context.Context, pool *v1alpha1.WorkerPool, t *demandTracker) demandView {
	spec := pool.Spec.Autoscaling
	d := demandView{Min: int(ptr.Deref(spec.MinReplicas, 0)), Max: int(spec.MaxReplicas), Current: int(pool.DesiredReplicas())}
	numbers := r.scaleMetrics(ctx, pool, t)
	if d.Unknown = numbers.Unknown; d.Unknown == "" {
		d.Current = int(numbers.Desired)
	}
	delay := time.Duration(ptr.Deref(spec.ScaleDownDelaySeconds, 0)) * time.Second
	d.Peak, d.PeakFor = t.window.record(min(d.Current, d.Max), r.Clock.Now(), delay)
	return d
}

// scaleMetrics computes the numbers that the scaler would serve for the pool.
func (r *Reconciler) scaleMetrics(ctx context.Context, pool *v1alpha1.WorkerPool, t *demandTracker) scalemetrics.Numbers {
	world := scalemetrics.World{Now: r.Clock.Now(), Report: r.Stats.Live, Flows: t.flows, Pools: []v1alpha1.WorkerPool{*pool}, Draining: t.draining}
	listed := map[string]bool{pool.Name: true}
	for i := range t.flows {
		name := t.flows[i].Name
		var pools v1alpha1.WorkerPoolList
		err := r.Client.List(ctx, &pools, client.InNamespace(pool.Namespace), client.MatchingFields{IndexFlow: name}, asTheyAre, client.UnsafeDisableDeepCopy)
		if err != nil {
			return scalemetrics.Numbers{Unknown: fmt.Sprintf("the pools of flow %q cannot be listed: %v", name, err)}
		}
		for i := range pools.Items {
			if other := &pools.Items[i]; !listed[other.Name] {
				listed[other.Name], world.Pools = true, append(world.Pools, *other)
			}
		}
	}
	return world.PoolNumbers(pool)
}
