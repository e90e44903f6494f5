package pool

import (
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

const idleFor = 5 * time.Minute

// quiet is a flow that has held nothing for long.
func quiet(name string) flowLoad { return flowLoad{Name: name, IdleFor: time.Hour} }

// idler is the view of a pool of one worker that has nothing to do.
func idler(flows ...flowLoad) scaleView {
	if len(flows) == 0 {
		flows = []flowLoad{quiet("orders")}
	}
	return scaleView{
		Enabled: true, Replicas: 1, IdleFor: idleFor, AwakeFor: time.Hour, Flows: flows, Queried: true, Workers: []Worker{make1("a").idle(time.Hour).w},
	}
}

func workersOf(builders ...*workerBuilder) (workers []Worker) {
	for _, b := range builders {
		workers = append(workers, b.w)
	}
	return workers
}

func TestPlanScaleToZero(t *testing.T) {
	silent := flowLoad{Name: "orders", Unknown: `the producer of flow "orders" does not report`}
	waits := func(name string) flowLoad { return flowLoad{Name: name, Waiting: 1} }
	cases := map[string]struct {
		view  scaleView
		edit  func(*scaleView)
		move  scaleAction
		ask   bool
		again time.Duration
		// reason is that of the condition, "" where the plan says nothing; text is a part of the message, or of why.
		reason, text string
	}{
		"not set, at zero, jobs wait": {view: scaleView{Flows: []flowLoad{waits("orders")}}},
		"not set, idle":               {view: idler(), edit: func(v *scaleView) { v.Enabled = false }},

		"asleep":      {view: idler(), edit: func(v *scaleView) { v.Replicas = 0 }, reason: v1alpha1.ReasonAsleep, text: "the first job that waits wakes the pool"},
		"a job waits": {view: idler(waits("orders")), edit: func(v *scaleView) { v.Replicas = 0 }, move: wake, text: `jobs of flow "orders" wait`},
		"a job waits beside an unknown depth": {
			view: idler(flowLoad{Name: "orders", Waiting: 1, UnknownDepth: "no depth"}), edit: func(v *scaleView) { v.Replicas = 0 }, move: wake,
		},
		"an unknown depth keeps the last worker": {
			view: idler(flowLoad{Name: "orders", IdleFor: time.Hour, UnknownDepth: "no depth"}), reason: v1alpha1.ReasonMetricsUnknown, text: "no depth",
		},
		"a job is elsewhere": {
			view: idler(flowLoad{Name: "orders", InFlight: 3}), edit: func(v *scaleView) { v.Replicas = 0 }, reason: v1alpha1.ReasonAsleep,
		},
		"a job waits in one of two flows": {
			view: idler(quiet("orders"), waits("returns")), edit: func(v *scaleView) { v.Replicas = 0 }, move: wake, text: `"returns"`,
		},
		"a job waits, and another flow is not known": {view: idler(silent, waits("returns")), edit: func(v *scaleView) { v.Replicas = 0 }, move: wake},
		"a job waits in a suspended flow": {
			view: idler(flowLoad{Name: "orders", Waiting: 2, Suspended: true}), edit: func(v *scaleView) { v.Replicas = 0 },
			reason: v1alpha1.ReasonAsleep, text: `flow "orders" is suspended and wakes nothing`,
		},
		"a job waits, and an autoscaler is there": {
			view: idler(waits("orders")), edit: func(v *scaleView) { v.Replicas, v.Autoscalers = 0, []string{"x"} }, move: wake,
		},
		"a job waits, and the pool would be refused its sleep": {
			view: idler(waits("orders")), edit: func(v *scaleView) { v.Replicas, v.WakeBlocker = 0, "the workers may submit" }, move: wake,
		},
		"at zero, and no job is taken without a worker": {
			view: idler(), edit: func(v *scaleView) { v.Replicas, v.UnbufferedFlows = 0, []string{"orders"} }, reason: v1alpha1.ReasonCannotWake, text: `flow "orders" takes jobs only while`,
		},
		"a job waits that was taken while there was a worker": {
			view: idler(waits("orders")), edit: func(v *scaleView) { v.Replicas, v.UnbufferedFlows = 0, []string{"orders"} }, move: wake,
		},
		"at zero, nothing is known": {
			view: idler(silent), edit: func(v *scaleView) { v.Replicas = 0 }, reason: v1alpha1.ReasonMetricsUnknown, text: silent.Unknown,
		},

		"idle":                        {view: idler(), move: sleep, text: "idle for 5m0s"},
		"idle, nobody was asked":      {view: idler(), edit: func(v *scaleView) { v.Queried = false }, ask: true, reason: v1alpha1.ReasonSleepsWhenIdle, text: "for 5m0s"},
		"idle, with an autoscaler":    {view: idler(), edit: func(v *scaleView) { v.Autoscalers = []string{"x"} }},
		"idle, with a ScaledObject":   {view: idler(), edit: func(v *scaleView) { v.ScaledObject = "x" }, reason: v1alpha1.ReasonLeftToScaledObject, text: "ScaledObject x"},
		"idle, two workers":           {view: idler(), edit: func(v *scaleView) { v.Replicas = 2 }, reason: v1alpha1.ReasonMoreThanOneWorker, text: "replicas is 2"},
		"two workers, an autoscaler":  {view: idler(), edit: func(v *scaleView) { v.Replicas, v.Autoscalers = 2, []string{"x"} }},
		"idle, could never wake":      {view: idler(), edit: func(v *scaleView) { v.WakeBlocker = "the workers may submit" }, reason: v1alpha1.ReasonCannotWake, text: "may submit", again: submitAllowedTTL},
		"could never wake, unknown":   {view: idler(silent), edit: func(v *scaleView) { v.WakeBlocker = "the workers may submit" }, reason: v1alpha1.ReasonCannotWake, again: submitAllowedTTL},
		"a job waits for the worker":  {view: idler(waits("orders")), reason: v1alpha1.ReasonSleepsWhenIdle},
		"a job runs":                  {view: idler(flowLoad{Name: "orders", InFlight: 1}), reason: v1alpha1.ReasonSleepsWhenIdle},
		"a job runs in the other one": {view: idler(quiet("orders"), flowLoad{Name: "returns", InFlight: 1}), reason: v1alpha1.ReasonSleepsWhenIdle},
		"jobs of a suspended flow": {
			view: idler(flowLoad{Name: "orders", Waiting: 1, Suspended: true}), reason: v1alpha1.ReasonSleepsWhenIdle, text: `flow "orders" wait, which is suspended`,
		},
		"a suspended flow without jobs": {view: idler(flowLoad{Name: "orders", IdleFor: time.Hour, Suspended: true}), move: sleep},
		"not idle for long enough": {
			view: idler(flowLoad{Name: "orders", IdleFor: time.Minute}), again: 4 * time.Minute, reason: v1alpha1.ReasonSleepsWhenIdle,
		},
		"just scaled to one": {view: idler(), edit: func(v *scaleView) { v.AwakeFor = 2 * time.Minute }, again: 3 * time.Minute, reason: v1alpha1.ReasonSleepsWhenIdle},

		"a flow is not known":    {view: idler(quiet("returns"), silent), reason: v1alpha1.ReasonMetricsUnknown, text: silent.Unknown},
		"a right is not known":   {view: idler(), edit: func(v *scaleView) { v.WakeBlockerUnknown = "cannot be asked" }, reason: v1alpha1.ReasonMetricsUnknown, text: "cannot be asked", again: scaleRetry},
		"KEDA is not known":      {view: idler(), edit: func(v *scaleView) { v.ScaledObjectUnknown = "cannot be asked" }, reason: v1alpha1.ReasonMetricsUnknown, text: "cannot be asked", again: scaleRetry},
		"the worker is silent":   {view: idler(), edit: func(v *scaleView) { v.Workers = workersOf(make1("a").unreachable()) }, reason: v1alpha1.ReasonMetricsUnknown, text: "worker a does not say", again: scaleRetry},
		"the worker is starting": {view: idler(), edit: func(v *scaleView) { v.Workers = workersOf(make1("a").pending()) }, reason: v1alpha1.ReasonMetricsUnknown, text: "has not started", again: scaleRetry},
		"there is no worker":     {view: idler(), edit: func(v *scaleView) { v.Workers = nil }, reason: v1alpha1.ReasonMetricsUnknown, again: scaleRetry},
		"the worker holds a job": {view: idler(), edit: func(v *scaleView) { v.Workers = workersOf(make1("a").busy(1)) }, reason: v1alpha1.ReasonSleepsWhenIdle, again: scaleRetry},
		"the worker ran one a minute ago": {
			view: idler(), edit: func(v *scaleView) { v.Workers = workersOf(make1("a").idle(time.Minute)) }, reason: v1alpha1.ReasonSleepsWhenIdle, again: 4 * time.Minute,
		},
		"another one leaves": {
			view: idler(), edit: func(v *scaleView) {
				v.Workers = workersOf(make1("a").idle(time.Hour), make1("b").marked(1).draining(0))
			},
			reason: v1alpha1.ReasonSleepsWhenIdle, again: pollInterval,
		},
		"another one is gone": {view: idler(), edit: func(v *scaleView) {
			v.Workers = workersOf(make1("a").idle(time.Hour), make1("b").terminating(), make1("c").terminal())
		}, move: sleep},
		"one of a rollout starts": {view: idler(), edit: func(v *scaleView) { v.Workers = workersOf(make1("a").old().idle(time.Hour), make1("b").pending()) }, move: sleep},
		"one of a rollout is busy": {
			view: idler(), edit: func(v *scaleView) { v.Workers = workersOf(make1("a").old().idle(time.Hour), make1("b").busy(1)) },
			reason: v1alpha1.ReasonSleepsWhenIdle, again: scaleRetry,
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if tc.edit != nil {
				tc.edit(&tc.view)
			}
			got := planScale(tc.view)
			if got.Action != tc.move || got.NeedsQuery != tc.ask || got.RequeueAfter != tc.again || got.Condition.Reason != tc.reason {
				t.Errorf("got %+v, want move %q, ask %v, again in %s, reason %q", got, tc.move, tc.ask, tc.again, tc.reason)
			}
			if said := got.Condition.Message + got.Why; !strings.Contains(said, tc.text) {
				t.Errorf("it says %q, want a text with %q", said, tc.text)
			}
			if told := got.Condition.Type == v1alpha1.ConditionScalingActive; told != (tc.reason != "") {
				t.Errorf("the condition is of type %q", got.Condition.Type)
			}
		})
	}
}
