package pool

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/disruption"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

func TestReplicasFollowDemand(t *testing.T) {
	type result struct {
		Move   scaleAction
		To     int
		Reason string
		Again  time.Duration
	}
	const active, unknown = v1alpha1.ReasonAutoscalerActive, v1alpha1.ReasonMetricsUnknown
	workers := func(builders ...*workerBuilder) func(*scaleView) {
		return func(v *scaleView) { v.Workers = workersOf(builders...) }
	}
	waiting := func(v *scaleView) { v.Flows[0].Waiting = 4 }
	kedaUnknown := func(v *scaleView) { v.ScaledObjectUnknown = "cannot be asked" }
	for name, tc := range map[string]struct {
		replicas int
		demand   demandView // Max is 6
		edit     func(*scaleView)
		want     result
	}{
		"more jobs":                {2, demandView{Replicas: 5, Current: 5, Peak: 5}, nil, result{Move: resize, To: 5}},
		"more than the maximum":    {2, demandView{Replicas: 6, Current: 50, Peak: 6}, nil, result{Move: resize, To: 6}},
		"as many as needed":        {3, demandView{Replicas: 3, Current: 3, Peak: 3}, nil, result{Reason: active}},
		"fewer, within the delay":  {5, demandView{Replicas: 5, Current: 1, Peak: 5, Again: time.Minute}, nil, result{Reason: active, Again: time.Minute}},
		"down to the peak":         {5, demandView{Replicas: 3, Current: 1, Peak: 3}, nil, result{Move: resize, To: 3}},
		"an earlier peak":          {2, demandView{Replicas: 2, Current: 1, Peak: 5}, nil, result{Reason: active}},
		"down to the minimum":      {5, demandView{Replicas: 2, Min: 2}, nil, result{Move: resize, To: 2}},
		"at a minimum of one":      {1, demandView{Replicas: 1, Min: 1}, nil, result{Reason: active}},
		"from zero to the minimum": {0, demandView{Replicas: 2, Min: 2}, nil, result{Move: resize, To: 2}},
		"above the maximum":        {9, demandView{Replicas: 6, Current: 9, Peak: 6, Unknown: "silent"}, nil, result{Move: resize, To: 6}},
		"unknown demand":           {4, demandView{Replicas: 4, Current: 4, Peak: 4, Unknown: "silent"}, nil, result{Reason: unknown, Again: scaleRetry}},

		"asleep":                       {0, demandView{}, nil, result{Reason: v1alpha1.ReasonAsleep}},
		"the first job":                {0, demandView{Replicas: 4, Current: 4, Peak: 4}, waiting, result{Move: wake, To: 1}},
		"no jobs, several workers":     {4, demandView{}, nil, result{Move: resize, To: 1}},
		"no jobs, one worker":          {1, demandView{}, nil, result{Move: sleep}},
		"no jobs, within the delay":    {1, demandView{Replicas: 1, Peak: 1, Again: time.Minute}, nil, result{Reason: active, Again: time.Minute}},
		"jobs between two reports":     {1, demandView{}, workers(make1("a").idle(time.Minute)), result{Reason: active, Again: idleFor - time.Minute}},
		"the last worker never starts": {1, demandView{}, workers(make1("a").pending()), result{Move: sleep}},
		"only a draining worker is busy": {1, demandView{}, func(v *scaleView) {
			v.Flows[0], v.Workers = flowLoad{Name: "orders", InFlight: 1}, workersOf(make1("a").idle(time.Hour), make1("b").marked(1).draining(1))
		}, result{Move: sleep}},
		"it could never wake": {1, demandView{}, func(v *scaleView) { v.WakeBlocker = "may submit" }, result{Reason: v1alpha1.ReasonCannotWake, Again: submitAllowedTTL}},

		"a job for a preferred pool": {0, demandView{}, func(v *scaleView) { waiting(v); v.Outranked = true }, result{Reason: v1alpha1.ReasonAsleep}},
		"jobs run in a lower pool":   {0, demandView{Replicas: 1}, func(v *scaleView) { v.TakesOver = true }, result{Move: wake, To: 1}},
		"a preferred pool is back": {1, demandView{}, func(v *scaleView) {
			workers(make1("a").idle(time.Second))(v)
			v.Outranked, v.PeerReady = true, true
		}, result{Move: sleep}},

		"a ScaledObject": {
			2, demandView{Replicas: 5, Current: 5, Peak: 5}, func(v *scaleView) { v.ScaledObject = "x" },
			result{Reason: v1alpha1.ReasonAutoscalerAmbiguous, Again: scaledObjectTTL},
		},
		"more jobs, KEDA is not known":  {2, demandView{Replicas: 5, Current: 5, Peak: 5}, kedaUnknown, result{Move: resize, To: 5}},
		"fewer jobs, KEDA is not known": {5, demandView{Replicas: 2, Current: 2, Peak: 2}, kedaUnknown, result{Reason: unknown, Again: scaleRetry}},
	} {
		t.Run(name, func(t *testing.T) {
			v := idler()
			v.Replicas, v.Demand, tc.demand.Max = tc.replicas, &tc.demand, 6
			if tc.edit != nil {
				tc.edit(&v)
			}
			plan := planScale(v)
			if diff := cmp.Diff(tc.want, result{plan.Action, plan.To, plan.Condition.Reason, plan.RequeueAfter}); diff != "" {
				t.Errorf("plan (-want +got):\n%s", diff)
			}
		})
	}
}

func TestAutoscalingExplainsThePoolsSize(t *testing.T) {
	for name, tc := range map[string]struct {
		replicas int
		demand   demandView // Max is 6
		want     string
	}{
		"as needed":      {3, demandView{Replicas: 3, Min: 3, Current: 3, Peak: 3}, "spec.autoscaling keeps as many workers as the jobs need"},
		"at the maximum": {6, demandView{Replicas: 6, Current: 7, Peak: 6}, "the jobs need more workers than spec.autoscaling.maxReplicas allows"},
		"at the minimum": {2, demandView{Replicas: 2, Min: 2, Current: 1, Peak: 2}, "the jobs need fewer workers than spec.autoscaling.minReplicas keeps"},
		"after a peak": {
			4, demandView{Replicas: 4, Min: 2, Current: 1, Peak: 4, Delay: time.Minute},
			"the jobs need fewer workers, and spec.autoscaling.scaleDownDelaySeconds has not passed (60 s)",
		},
		"after a peak, without a delay": {
			4, demandView{Replicas: 4, Current: 1, Peak: 4, Delay: 5 * time.Minute, Hold: 40 * time.Second},
			"idle workers stay for 40 s after a peak in case it returns, and for up to 300 s if the recent load is likely to need them",
		},
		"spare slots beside another pool": {
			3, demandView{Replicas: 3, Current: 3, SpareSlots: 2, Sharing: "pool spot takes the rest"},
			"spec.autoscaling keeps as many workers as the jobs need, counting 2 spare slots; pool spot takes the rest",
		},
		"a step down": {
			4, demandView{Replicas: 2, Current: 1, Peak: 2},
			"it was 4; the jobs need 1 worker now and needed at most 2 within the delay, and spec.autoscaling allows 0 to 6",
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := idler()
			v.Replicas, v.Demand, tc.demand.Max = tc.replicas, &tc.demand, 6
			plan := planScale(v)
			if diff := cmp.Diff(tc.want, plan.Condition.Message+plan.Why); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestPoolsShareTheDemandOfAFlow(t *testing.T) {
	pool := builders.MakePool("packers", "shop", "orders").UID("pool-uid").Obj()
	pool.Spec.Concurrency, pool.Spec.Autoscaling = 2, v1alpha1.AutoscalingSpec{MinReplicas: ptr.To[int32](1), MaxReplicas: 6}
	s := newSite(t, pool, builders.MakePool("others", "shop", "orders").UID("other-uid").Obj())
	s.r.Stats.Accept(types.NamespacedName{Namespace: "shop", Name: "orders"},
		&protocolv1.FlowStats{FlowUid: "flow-uid", State: runtimeconfig.StateRunning, BacklogJobs: 12})
	o, err := s.r.observe(t.Context(), pool, s.r.states.getOrCreate(pool.UID))
	if err != nil {
		t.Fatal(err)
	}
	got := s.r.observeDemand(t.Context(), o, &demandTracker{})
	if diff := cmp.Diff(&demandView{Replicas: 3, Min: 1, Max: 6, Current: 3, Peak: 3, Delay: 5 * time.Minute, Hold: 5 * time.Minute}, got); diff != "" {
		t.Errorf("demand (-want +got):\n%s", diff)
	}
}

func TestOnlyReportsThatChangeThePlanStartAReconcile(t *testing.T) {
	const delay, unknown = time.Minute, -1
	pool := builders.MakePool("packers", "shop", "orders").UID("pool-uid").Replicas(4).Obj()
	pool.Spec.Concurrency, pool.Spec.Autoscaling = 2, v1alpha1.AutoscalingSpec{MaxReplicas: 6, ScaleDownDelaySeconds: ptr.To[int32](60)}
	s, flow := newSite(t, pool), builders.MakeFlow("orders", "shop").Obj()
	for _, step := range []struct {
		name  string
		after time.Duration
		jobs  int64
		want  *demandView // as the reconcile sees it; nil for no reconcile
	}{
		{"the first report", 0, 8, &demandView{Replicas: 4, Max: 6, Current: 4, Peak: 4}},
		{"the same workers for fewer jobs", time.Second, 7, nil},
		{"a peak ends", time.Second, 4, &demandView{Replicas: 4, Max: 6, Current: 2, Peak: 4, Again: delay}},
		{"below the peak", time.Second, 6, nil},
		{"the peak again", time.Second, 8, nil},
		{"the second peak ends", 10 * time.Second, 2, nil},
		{"the first peak has expired", delay - time.Second, 4, nil},
		{"the second peak has expired", time.Second, 3, &demandView{Replicas: 2, Max: 6, Current: 2, Peak: 2}},
		{"more workers are needed", time.Second, 10, &demandView{Replicas: 5, Max: 6, Current: 5, Peak: 5}},
		{"back to replicas", time.Second, 8, &demandView{Replicas: 4, Max: 6, Current: 4, Peak: 5, Again: delay}},
		{"the queue loads", time.Second, unknown, &demandView{Replicas: 4, Max: 6, Current: 4, Peak: 5, Again: delay - time.Second, Unknown: "flow orders: its producer loads the queue"}},
		{"the queue has loaded", time.Second, 8, &demandView{Replicas: 4, Max: 6, Current: 4, Peak: 5, Again: delay - 2*time.Second}},
	} {
		s.clock.Step(step.after)
		stats := &protocolv1.FlowStats{FlowUid: "flow-uid", State: runtimeconfig.StateRunning, BacklogJobs: step.jobs}
		if step.jobs == unknown {
			stats.State = runtimeconfig.StateLoading
		}
		s.r.Stats.Accept(client.ObjectKeyFromObject(flow), stats)
		var got *demandView
		if len(s.r.poolsScaledByFlow(t.Context(), flow)) > 0 {
			known := s.r.states.getOrCreate(pool.UID)
			o, err := s.r.observe(t.Context(), pool, known)
			if err != nil {
				t.Fatal(err)
			}
			got = s.r.observeDemand(t.Context(), o, &known.demand)
		}
		if step.want != nil {
			step.want.Delay = delay
		}
		if diff := cmp.Diff(step.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
	}
}

func TestAJobThatALeavingWorkerFinishesIsNoDemand(t *testing.T) {
	for name, tc := range map[string]struct {
		worker *workerBuilder
		want   int
	}{
		"live":      {make1("a"), 1},
		"marked":    {make1("a").marked(0), 0},
		"drained":   {make1("a").marked(0).terminating(), 0},
		"evicted":   {make1("a").terminating(), 1},
		"displaced": {make1("a").drainsForNode(), 1},
		"dead":      {make1("a").terminal(), 1},
	} {
		t.Run(name, func(t *testing.T) {
			why := "0 workers are wanted"
			if tc.worker.w.markedFor.node {
				why = disruption.DrainReason
			}
			s, o := newSite(t), observed(snapshotOf(1, tc.worker))
			o.snapshot.Workers[0].pod = &corev1.Pod{Annotations: map[string]string{v1alpha1.AnnotationDraining: why}}
			s.r.Stats.Accept(types.NamespacedName{Namespace: "shop", Name: "orders"}, &protocolv1.FlowStats{
				FlowUid: string(o.flows[0].flow.UID), State: runtimeconfig.StateRunning, InFlight: 1,
				Workers: []*protocolv1.BoundWorker{{PodUid: "a", Pool: o.pool.Name, InFlight: 1, Started: 1}},
			})
			o.pool.Spec.Autoscaling.MaxReplicas = 6
			if got := s.r.observeDemand(t.Context(), o, &demandTracker{}); got.Current != tc.want || got.Unknown != "" {
				t.Errorf("got %+v, want a demand of %d", got, tc.want)
			}
		})
	}
}
