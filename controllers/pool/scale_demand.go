package pool

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/disruption"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/scalemetrics"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/internal/scaling/sizing"
)

// demandView is how many workers the jobs of a pool with spec.autoscaling need.
type demandView struct {
	Min, Max, SpareSlots int
	// Replicas is what the pool should have.
	Replicas int
	// Current is the demand now. While it is Unknown, it is at least replicas.
	Current int
	Unknown string
	// Peak is the workers that recent jobs justify.
	Peak int
	// Delay is the longest that an idle worker stays. Hold is set if some leave sooner; see sizing.Decision.
	Delay, Hold time.Duration
	// Added counts the replicas that stand in for stuck or broken workers.
	Added int
	// Outage says that the jobs of a flow add no workers.
	Outage bool
	// Again is when time alone may change the answer, or 0. It is 0 for a pool that is planned each second.
	Again time.Duration
	// Sharing says how other pools affect the demand, or is empty.
	Sharing string
	// Target is zero without a wait target.
	Target targetView
}

// active says why the pool keeps its replicas. Each change of the message is a status write, so it
// has job counts only where targetStatus limits their rate.
func (d *demandView) active(replicas int) conditions.Condition {
	replicas -= d.Added
	why := d.whyIdle(replicas)
	switch {
	case d.Target.Active:
		why = d.Target.Explanation
	case d.Outage:
		why = sizing.OutageExplanation
	case d.Current > replicas:
		why = "the jobs need more workers than spec.autoscaling.maxReplicas allows"
	case d.Current == replicas:
		why = "spec.autoscaling keeps as many workers as the jobs need"
	case d.Min == replicas:
		why = "the jobs need fewer workers than spec.autoscaling.minReplicas keeps"
	}
	if d.SpareSlots > 0 && !d.Target.Active && !d.Outage && d.Current >= replicas {
		why += ", counting " + flowstate.Count(d.SpareSlots, "spare slot", "spare slots")
	}
	if !d.Target.Active {
		why += sizing.AddedClause(d.Added)
	}
	if d.Sharing != "" {
		why += "; " + d.Sharing
	}
	return conditions.True(v1alpha1.ConditionScalingActive, v1alpha1.ReasonAutoscalerActive, why)
}

// whyIdle says why the pool keeps more replicas than its jobs need, and for how long.
func (d *demandView) whyIdle(replicas int) string {
	switch {
	case d.Hold == 0:
		return fmt.Sprintf("the jobs need fewer workers, and spec.autoscaling.scaleDownDelaySeconds has not passed (%.0f s)", d.Delay.Seconds())
	case replicas == 1:
		return fmt.Sprintf("the last worker stays until it has had no job for %.0f s, so that the next job needs no start", d.Delay.Seconds())
	case d.Hold == d.Delay:
		return fmt.Sprintf("idle workers stay for %.0f s after a peak in case it returns", d.Hold.Seconds())
	}
	return fmt.Sprintf("idle workers stay for %.0f s after a peak in case it returns, and for up to %.0f s if the recent load is likely to need them",
		d.Hold.Seconds(), d.Delay.Seconds())
}

// planResize follows the demand down to one worker. The step to zero has checks of its own.
func (v scaleView) planResize() scalePlan {
	d := v.Demand
	switch to := max(d.Replicas, 1); {
	case to == v.Replicas && d.Unknown != "":
		return keepReplicas(v1alpha1.ReasonMetricsUnknown, "replicas stays as it is: "+d.Unknown).withRequeue(scaleRetry)
	case to == v.Replicas:
		return scalePlan{Condition: d.active(v.Replicas), RequeueAfter: d.Again}
	case v.ScaledObject != "": // while it is paused, it has no HorizontalPodAutoscaler
		return otherAutoscaler("ScaledObject " + v.ScaledObject).withRequeue(scaledObjectTTL)
	case v.ScaledObjectUnknown != "" && to < v.Replicas:
		return keepReplicas(v1alpha1.ReasonMetricsUnknown, "no worker is removed: "+v.ScaledObjectUnknown).withRequeue(scaleRetry)
	default:
		recently := fmt.Sprintf("needed at most %d within the delay", max(d.Peak, d.Current))
		if d.Hold > 0 {
			recently = fmt.Sprintf("up to %d for their recent load", max(d.Peak, d.Current))
		}
		why := fmt.Sprintf("it was %d; the jobs need %s now and %s, and spec.autoscaling allows %d to %d",
			v.Replicas, flowstate.Count(d.Current, "worker", "workers"), recently, d.Min, d.Max)
		return scalePlan{Action: resize, To: to, Why: why + sizing.AddedClause(d.Added)}
	}
}

func otherAutoscaler(name string) scalePlan {
	return scalePlan{Condition: conditions.FalseBecause(v1alpha1.ConditionScalingActive, flowstate.Warning(
		v1alpha1.ReasonAutoscalerAmbiguous, name+" targets the pool, so spec.autoscaling only wakes it from 0", "remove one of them"))}
}

// demandTracker follows the demand of one pool. Both reconciles and reports update it, so that a
// report that changes no decision needs no reconcile.
type demandTracker struct {
	mu sync.Mutex
	// planner is nil while the operator does not follow the pool's demand.
	planner    *sizing.Planner
	executions executionTotals
	status     targetStatus
	// The rest is what the last reconcile saw. draining and ready are by UID.
	flows      []v1alpha1.WorkPullingFlow
	draining   map[string]bool
	ready      map[string]bool
	starting   []startingWorker
	rollingOut bool
	startTime  time.Duration
	planned    demandView
	againAt    time.Time // of planned
	// message explained the size at reconciledAt.
	message      string
	reconciledAt time.Time
}

// startingWorker is a replica that is not ready.
type startingWorker struct{ created, unreadySince time.Time }

func (w startingWorker) at(now time.Time) sizing.Start {
	start := sizing.Start{Age: now.Sub(w.created)}
	if !w.unreadySince.IsZero() {
		start.Unready = max(now.Sub(w.unreadySince), time.Second) // a pod's times are whole seconds
	}
	return start
}

// observeDemand returns nil for a pool whose demand the operator does not follow.
func (r *Reconciler) observeDemand(ctx context.Context, o *observation, t *demandTracker) *demandView {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.flows = nil
	t.draining = nil
	t.ready = nil
	t.starting = nil
	if !o.pool.HasAutoscaling() || len(o.autoscalers) > 0 {
		t.planner = nil
		return nil
	}
	if t.planner == nil {
		t.planner = &sizing.Planner{}
		t.executions = executionTotals{}
		t.status = targetStatus{}
	}
	t.flows = o.existingFlows()
	t.startTime = o.startTime
	t.rollingOut = o.snapshot.phase().underway()
	// The report of a drain comes a second late, when a replacement that no job needs would exist.
	t.draining = map[string]bool{}
	t.ready = map[string]bool{}
	for _, w := range o.snapshot.Workers {
		switch {
		case w.live() && w.Ready:
			t.ready[w.UID] = true
		case w.live():
			t.starting = append(t.starting, startingWorker{o.now.Add(-w.Age), w.unreadySince()})
		}
		t.draining[w.UID] = w.Draining && disruption.DrainsVoluntarily(w.pod)
	}
	d := r.recordDemand(ctx, o.pool, t)
	t.planned = d
	t.againAt = o.now.Add(d.Again)
	t.message = d.active(d.Replicas).Message
	t.reconciledAt = o.now
	return &d
}

// demandNeedsReconcile records the demand of a pool with spec.autoscaling after a report. It returns
// false if the plan of the last reconcile still holds.
func (r *Reconciler) demandNeedsReconcile(ctx context.Context, pool *v1alpha1.WorkerPool) bool {
	return r.states.find(pool.UID) == nil || pool.DesiredReplicas() == 0 || r.demandChanged(ctx, pool)
}

// demandChanged plans between two reconciles, and reports whether the answer calls for one.
func (r *Reconciler) demandChanged(ctx context.Context, pool *v1alpha1.WorkerPool) bool {
	state := r.states.find(pool.UID)
	if state == nil {
		return false
	}
	t := &state.demand
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.planner == nil {
		return false // not followed; the reconcile that starts to follow it reads the newest report
	}
	d := r.recordDemand(ctx, pool, t)
	last := t.planned
	inputsChanged := d.Unknown != last.Unknown || d.Sharing != last.Sharing || d.Outage != last.Outage
	changed := inputsChanged || d.Added != last.Added || d.Target != last.Target
	if plannedEachSecond(pool) {
		// A reconcile that holds a step back schedules its own retry, so each answer needs only one.
		t.planned = d
		// The demand of a busy pool crosses its size all the time, so its message follows at a limited rate.
		messageDue := r.Clock.Since(t.reconciledAt) >= explainEvery && d.active(d.Replicas).Message != t.message
		return changed || d.Replicas != last.Replicas || messageDue
	}
	// The last reconcile has scheduled the next one, which may come too late for a new peak's end.
	unscheduled := d.Again > 0 && (last.Again == 0 || r.Clock.Now().Add(d.Again).Before(t.againAt))
	return changed || d.Replicas != int(pool.DesiredReplicas()) || unscheduled
}

// recordDemand gives the planner the present state of the pool. The caller holds t.mu.
func (r *Reconciler) recordDemand(ctx context.Context, pool *v1alpha1.WorkerPool, t *demandTracker) demandView {
	s := sizingSettings(pool)
	reports := flowReports{}
	numbers := r.scaleMetrics(ctx, pool, t, reports)
	if numbers.Outranked && numbers.Desired == 0 {
		// Its workers run jobs for as long as they exist. As arrivals, those would keep them.
		t.executions.last = nil
	}
	t.executions.add(pool.Name, reports)
	buffered := reports.buffered(pool.Name, int(numbers.Held), t.draining)
	broken := reports.brokenWorkers(t.ready)
	o := sizing.Observation{
		Now: r.Clock.Now(), Replicas: int(pool.DesiredReplicas()), Failing: int(numbers.Failing),
		Unknown: numbers.Unknown != "" && numbers.Desired == 0, Partial: numbers.Unknown != "",
		Runnable: int(numbers.Runnable) + buffered, Running: int(numbers.Held) - buffered,
		Ended: t.executions.count, EndedSeconds: t.executions.seconds,
		Claimed: int(numbers.Claimed), HasOverflow: numbers.Outranks, LacksCapacity: pool.Status.Shortage.Workers != nil,
		RollingOut: t.rollingOut, Finishing: int(numbers.Finishing),
		Ready: len(t.ready) - broken, Broken: broken, StartTime: t.startTime,
	}
	for _, w := range t.starting {
		o.Starting = append(o.Starting, w.at(o.Now))
	}
	d := demandView{Min: s.Min, Max: s.Max, SpareSlots: s.SpareSlots, Delay: s.ScaleDownDelay, Unknown: numbers.Unknown, Sharing: numbers.Sharing}
	if s.FollowLoad || s.TargetWait > 0 {
		reports.observeWaits(pool.Name, s, &o)
	}
	decision := t.planner.Plan(s, o)
	if s.TargetWait > 0 {
		d.Target = t.status.update(decision, s, o)
	} else {
		d.Hold = decision.Hold
		d.Outage = decision.Outage
	}
	if !plannedEachSecond(pool) {
		d.Again = decision.Again
	}
	d.Replicas = decision.Replicas
	d.Current = decision.Demand
	d.Peak = decision.Peak
	d.Added = decision.Added
	return d
}

func sizingSettings(pool *v1alpha1.WorkerPool) sizing.Settings {
	spec := pool.Spec.Autoscaling
	s := sizing.Settings{
		Min: int(ptr.Deref(spec.MinReplicas, 0)), Max: int(spec.MaxReplicas),
		Concurrency: int(pool.WorkerSlots()), SpareSlots: int(ptr.Deref(spec.SpareSlots, 0)),
		TargetWait:       time.Duration(spec.TargetWaitSeconds) * time.Second,
		MaxJobsPerWorker: int(pool.Spec.MaxJobsPerWorker),
	}
	if spec.ScaleDownDelaySeconds == nil {
		return s.WithDefaultDelay()
	}
	s.ScaleDownDelay = time.Duration(*spec.ScaleDownDelaySeconds) * time.Second
	return s
}

// scaleMetrics computes the numbers that the scaler would serve for the pool. It adds the reports
// that it used to reports, because a second read could find newer ones.
func (r *Reconciler) scaleMetrics(ctx context.Context, pool *v1alpha1.WorkerPool, t *demandTracker, reports flowReports) autoscale.Numbers {
	read := func(flow types.NamespacedName) (flowstats.Snapshot, bool) {
		live, found := r.Stats.Live(flow)
		if live.Stats != nil && slices.Contains(pool.Spec.Flows, flow.Name) {
			reports[flow.Name] = live.Stats
		}
		return live, found
	}
	peers, err := r.peersOf(ctx, pool)
	if err != nil {
		return autoscale.Numbers{Unknown: err.Error()}
	}
	world := scalemetrics.World{Now: r.Clock.Now(), Report: read, Flows: t.flows, Pools: append(peers, *pool), Draining: t.draining}
	return world.PoolNumbers(pool)
}
