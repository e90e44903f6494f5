package pool

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/scaling/sizing"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
	"github.com/workpulling/workpulling/test/builders"
)

// newTargetSite has a pool with one ready worker and a target of 60 s. An earlier leader measured a
// start of 30 s.
func newTargetSite(t *testing.T, edit func(*v1alpha1.WorkerPool)) *site {
	pool := builders.MakePool("packers", "shop", "orders").UID("pool-uid").Replicas(1).Obj()
	pool.Spec.Concurrency = 1
	s := newSite(t, pool)
	s.settle("packers")
	pool = s.get("packers")
	pool.Status.WorkerStartSeconds = 30
	if err := s.c.Status().Update(t.Context(), pool); err != nil {
		t.Fatal(err)
	}
	s.r.states = newStateStore()
	s.r.Direct, s.r.Confined = &answering{}, true
	s.r.Client = interceptor.NewClient(s.c, interceptor.Funcs{
		SubResourceUpdate: func(_ context.Context, _ client.Client, _ string, _ client.Object, options ...client.SubResourceUpdateOption) error {
			scale := (&client.SubResourceUpdateOptions{}).ApplyOptions(options).SubResourceBody.(*autoscalingv1.Scale)
			s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = &scale.Spec.Replicas })
			return nil
		},
	})
	s.edit("packers", func(p *v1alpha1.WorkerPool) {
		p.Spec.Autoscaling = v1alpha1.AutoscalingSpec{MaxReplicas: 6, TargetWaitSeconds: 60, ScaleDownDelaySeconds: ptr.To[int32](300)}
		if edit != nil {
			edit(p)
		}
	})
	s.reconcile("packers")
	return s
}

// shortJobs is the report of a flow whose only worker has run some jobs of one second.
func shortJobs(submitted, ended int64) *protocolv1.FlowStats {
	ended = min(ended, submitted)
	left := submitted - ended
	held := min(left, 10)
	return &protocolv1.FlowStats{
		FlowUid: "flow-uid", State: runtimeconfig.StateRunning, BacklogJobs: left - held, InFlight: held,
		Jobs:       &protocolv1.JobCounts{WantedSlots: left, Runnable: max(left-1, 0), Waits: []int64{waits.Slot: left - held}},
		Workers:    []*protocolv1.BoundWorker{{Pool: "packers", InFlight: int32(held), Started: int32(min(held, 1))}},
		Executions: map[string]*protocolv1.Executions{"packers": {Count: uint64(ended), Microseconds: uint64(ended) * 1e6}},
	}
}

func TestPoolsThatArePlannedEachSecond(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	type result struct {
		Peak, Replicas int32
		Reason         string
	}
	burst := func(second int64) *protocolv1.FlowStats { return shortJobs(40, second) }
	defaults := func(p *v1alpha1.WorkerPool) { p.Spec.Autoscaling = v1alpha1.AutoscalingSpec{MaxReplicas: 6} }
	for name, tc := range map[string]struct {
		edit    func(*v1alpha1.WorkerPool)
		report  func(second int64) *protocolv1.FlowStats
		seconds int64
		want    result
	}{
		"leaves a burst to its worker, and sleeps before the delay": {nil, burst, 200, result{1, 0, v1alpha1.ReasonAsleep}},
		"by default, keeps a peak for a start":                      {defaults, burst, 30, result{6, 6, v1alpha1.ReasonAutoscalerActive}},
		"by default, then keeps what the load needs":                {defaults, burst, 330, result{6, 2, v1alpha1.ReasonAutoscalerActive}},
		"by default, sleeps after five minutes":                     {defaults, burst, 350, result{6, 0, v1alpha1.ReasonAsleep}},
		"keeps a worker for a short target without a delay": {
			func(p *v1alpha1.WorkerPool) {
				p.Spec.Autoscaling = v1alpha1.AutoscalingSpec{MaxReplicas: 1, TargetWaitSeconds: 10}
			},
			burst, 300, result{1, 1, v1alpha1.ReasonWaitTargetUnmet},
		},
		"sleeps in spite of spare slots": {
			func(p *v1alpha1.WorkerPool) { p.Spec.Autoscaling.SpareSlots = ptr.To[int32](2) }, burst, 350, result{3, 0, v1alpha1.ReasonAsleep},
		},
		"grows while no job ends": {
			nil, func(int64) *protocolv1.FlowStats { return shortJobs(40, 0) }, 90, result{6, 6, v1alpha1.ReasonWaitTargetUnmet},
		},
		"warns of workers that are never ready": {
			nil, func(int64) *protocolv1.FlowStats { return shortJobs(3, 0) }, 90, result{3, 3, v1alpha1.ReasonWaitTargetUnmet},
		},
		"does not take quick failures for short jobs": {nil, func(second int64) *protocolv1.FlowStats {
			report, failed := shortJobs(40, 0), uint64(100*second)
			report.Executions["packers"] = &protocolv1.Executions{Count: failed, Failed: failed, Microseconds: 8000 * failed}
			return report
		}, 90, result{6, 6, v1alpha1.ReasonWaitTargetUnmet}},
		"does not warn of a job that is not due": {
			func(p *v1alpha1.WorkerPool) { p.Spec.Autoscaling.MaxReplicas = 1 }, func(int64) *protocolv1.FlowStats {
				report := shortJobs(0, 0)
				report.BacklogJobs, report.Jobs = 1, &protocolv1.JobCounts{Scheduled: 1, WantedSlots: 1}
				return report
			}, 90, result{1, 1, v1alpha1.ReasonAutoscalerActive},
		},
		"uses a concurrency limit up": {nil, func(second int64) *protocolv1.FlowStats {
			report := shortJobs(10000, second)
			report.InFlight, report.Workers[0].InFlight, report.Jobs.WantedSlots, report.OldestBacklogAgeSeconds = 1, 1, 5-second%2, second
			return report
		}, 40, result{5, 5, v1alpha1.ReasonAutoscalerActive}},
		"keeps its worker while the queue loads": {nil, func(int64) *protocolv1.FlowStats {
			return &protocolv1.FlowStats{FlowUid: "flow-uid", State: runtimeconfig.StateLoading}
		}, 400, result{1, 1, v1alpha1.ReasonMetricsUnknown}},
	} {
		t.Run(name, func(t *testing.T) {
			s, got, reconciles := newTargetSite(t, tc.edit), result{}, int64(0)
			for second := range tc.seconds {
				s.clock.Step(time.Second)
				s.r.Stats.Accept(client.ObjectKey{Namespace: "shop", Name: "orders"}, tc.report(second))
				if tc.report(second).InFlight == 0 {
					s.idleSeconds++
				}
				if len(s.r.poolsWithChangedDemand(t.Context(), nil)) > 0 {
					reconciles++
					for range 3 { // a step to one, a step to zero, and the status
						s.reconcile("packers")
					}
				}
				got.Replicas = s.get("packers").DesiredReplicas()
				got.Peak = max(got.Peak, got.Replicas)
			}
			status := s.get("packers").Status
			scaling := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionScalingActive)
			got.Reason = scaling.Reason
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", scaling.Message, diff)
			}
			if reconciles > tc.seconds/4 || status.WorkerStartSeconds != 30 {
				t.Errorf("got %d reconciles and a start of %d s, want few and 30 s", reconciles, status.WorkerStartSeconds)
			}
		})
	}
}

func TestSteadyJobsDoNotKeepAnOutrankedPool(t *testing.T) {
	s := newTargetSite(t, nil)
	spot := builders.MakePool("spot", "shop", "orders").Replicas(1).Obj()
	spot.Spec.Autoscaling = v1alpha1.AutoscalingSpec{MaxReplicas: 6, Preference: ptr.To[int32](1)}
	if err := s.c.Create(t.Context(), spot); err != nil {
		t.Fatal(err)
	}
	for second := range int64(310) {
		s.clock.Step(time.Second)
		s.r.Stats.Accept(client.ObjectKey{Namespace: "shop", Name: "orders"}, shortJobs(second, second))
		s.r.poolsWithChangedDemand(t.Context(), nil)
	}
	s.reconcile("packers")
	if got := s.get("packers").DesiredReplicas(); got != 0 {
		t.Errorf("got %d replicas, want 0", got)
	}
}

func TestTargetStatusDoesNotFlap(t *testing.T) {
	var status targetStatus
	for _, step := range []struct {
		at, replicas       int
		unmet              string
		explanation, cause string
	}{
		{0, 1, "", "0", ""},
		{5, 1, "max", "0", ""},
		{6, 2, "", "6", ""},
		{15, 2, "max", "6", ""},
		{16, 2, "max", "6", "max"},
		{21, 2, "", "21", "max"},
		{30, 2, "max", "21", "max"},
		{89, 2, "start", "89", "max"},
		{90, 2, "start", "89", "start"},
		{150, 2, "", "150", ""},
	} {
		d := sizing.Decision{Replicas: step.replicas, Explanation: fmt.Sprint(step.at), Unmet: sizing.Unmet{Cause: step.unmet}}
		got := status.update(d, sizing.Settings{}, sizing.Observation{Now: time.Unix(int64(step.at), 0), Replicas: 1})
		if got.Explanation != step.explanation || got.Problem.Cause != step.cause {
			t.Errorf("%+v: got %+v", step, got)
		}
	}
}

func TestOnlyJobsThatAWorkerCouldHelpAreHeldBack(t *testing.T) {
	for name, tc := range map[string]struct {
		waits []int64
		want  bool
	}{
		"all behind a dead letter":             {[]int64{waits.KeyDead: 9}, false},
		"most behind the limit":                {[]int64{waits.KeyDead: 1, waits.Concurrency: 8}, true},
		"most for a reason of a later release": {[]int64{waits.KeyDead: 1, waits.Reasons: 8}, false},
		"an earlier release":                   {nil, false},
	} {
		report := &protocolv1.FlowStats{
			State: runtimeconfig.StateRunning, BacklogJobs: 9, OldestBacklogAgeSeconds: 60,
			Jobs: &protocolv1.JobCounts{Blocked: 9, BlockedKeys: 1, Waits: tc.waits},
		}
		if got := (flowReports{"f": report}).omitsLateJobs("f", time.Minute); got != tc.want {
			t.Errorf("%s: held back is %t", name, got)
		}
	}
}
