package pool

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

func TestPlanDeletion(t *testing.T) {
	type report = protocolv1.FlowStats
	held := deletionWait{flows: []string{"orders"}}
	for name, tc := range map[string]struct {
		policy  v1alpha1.DeletionPolicy
		alive   bool
		allowed []string
		elapsed time.Duration
		stats   *report
		want    deletionWait
	}{
		"the flow may be deleted next": {alive: true, want: deletionWait{waiting: true}},
		"the flow stays":               {alive: true, elapsed: flowDeletionWindow, stats: &report{State: "Running", BacklogJobs: 1}},
		"jobs wait":                    {elapsed: time.Hour, stats: &report{State: "Draining", BacklogJobs: 1}, want: held},
		"jobs run":                     {stats: &report{State: "Draining", InFlight: 1}, want: held},
		"suspended with jobs":          {stats: &report{State: "Suspended", BacklogJobs: 1}, want: held},
		"empty with an open intake":    {stats: &report{State: "Running"}, want: held},
		"empty":                        {stats: &report{State: "Draining"}},
		"dead letters":                 {stats: &report{State: "Draining", DeadLetters: 1}},
		"dead letters under Refuse":    {policy: v1alpha1.DeletionRefuse, stats: &report{State: "Running", DeadLetters: 1}},
		"no report":                    {want: held},
		"loading":                      {stats: &report{State: "Loading"}, want: held},
		"Discard":                      {policy: v1alpha1.DeletionDiscard},
		"Retain":                       {policy: v1alpha1.DeletionRetain},
		"the workers may not bind":     {allowed: []string{"another"}},
	} {
		t.Run(name, func(t *testing.T) {
			flow := builders.MakeFlow("orders", "shop").UID("").Finalizers(v1alpha1.FinalizerFlow).DeletionPolicy(tc.policy).Obj()
			flow.Spec.AllowedServiceAccounts = tc.allowed
			if !tc.alive {
				flow.DeletionTimestamp = ptr.To(metav1.Now())
			}
			sources := []observedFlow{
				{name: "missing"},
				{name: "orders", flow: flow, stats: flowstats.Snapshot{Stats: tc.stats, Connected: tc.stats != nil}},
			}
			if diff := cmp.Diff(tc.want, planDeletion(sources, "default", tc.elapsed), cmp.AllowUnexported(deletionWait{})); diff != "" {
				t.Errorf("hold (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPlanOfHeldFlowlessAndHungPools(t *testing.T) {
	deleted := func(h deletionWait) func(*Snapshot) {
		return func(s *Snapshot) {
			s.Deleting = true
			h.applyTo(s)
		}
	}
	serving := deleted(deletionWait{flows: []string{"orders"}})
	for name, tc := range map[string]struct {
		snapshot Snapshot
		edit     func(*Snapshot)
		create   int
		verbs    []Verb
	}{
		"held: keeps its workers":   {snapshotOf(2, make1("a"), make1("b")), serving, 0, nil},
		"held: wakes from zero":     {snapshotOf(0), serving, 1, nil},
		"held: takes a worker back": {snapshotOf(1, make1("a").marked(0).draining(1)), serving, 0, []Verb{Undrain}},
		"waiting: changes nothing":  {snapshotOf(3, make1("a").old()), deleted(deletionWait{waiting: true}), 0, nil},
		"not held":                  {snapshotOf(1, make1("a")), deleted(deletionWait{}), 0, []Verb{Release}},
		"hung":                      {snapshotOf(2, make1("a"), make1("b")), func(s *Snapshot) { s.Workers[0].Hung = true }, 1, []Verb{Restart}},
		"flowless: only results are left": {
			snapshotOf(0, make1("a").marked(0).draining(1)), func(s *Snapshot) { s.Flowless = true }, 0, []Verb{Expire},
		},
		"flowless: a job still runs": {
			snapshotOf(0, make1("a").marked(0).draining(1)), func(s *Snapshot) { s.Flowless, s.Workers[0].Work.Running = true, 1 }, 0, nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			tc.edit(&tc.snapshot)
			plan := MakePlan(tc.snapshot)
			var verbs []Verb
			for _, step := range plan.Steps {
				verbs = append(verbs, step.Verb)
			}
			if diff := cmp.Diff(tc.verbs, verbs); diff != "" || plan.Create != tc.create {
				t.Errorf("creates %d, want %d; steps (-want +got):\n%s", plan.Create, tc.create, diff)
			}
		})
	}
}

func TestDrainTimeoutFollowsTheHandlerTimeout(t *testing.T) {
	for name, tc := range map[string]struct {
		handler, stored, want int32
		grace                 *int64
		remedy                string
	}{
		"short jobs":           {handler: 60, want: 120},
		"long jobs":            {handler: 600, want: 610},
		"a stored default":     {handler: 600, stored: 120, want: 120, remedy: "spec.drain.timeoutSeconds"},
		"a short grace period": {handler: 600, grace: ptr.To[int64](200), want: 170, remedy: "terminationGracePeriodSeconds"},
		"a long grace period":  {handler: 600, grace: ptr.To[int64](9000), want: 610},
	} {
		t.Run(name, func(t *testing.T) {
			pool := builders.MakePool("packers", "shop", "orders").Streams(tc.handler).Obj()
			pool.Spec.Drain.TimeoutSeconds, pool.Spec.Template.Spec.TerminationGracePeriodSeconds = tc.stored, tc.grace
			s, err := (&Reconciler{Clock: clock.RealClock{}}).snapshot(pool, nil, nil)
			if err != nil || s.DrainTimeout != time.Duration(tc.want)*time.Second {
				t.Errorf("drain timeout %s, error %v; want %d s", s.DrainTimeout, err, tc.want)
			}
			if c := (&observation{pool: pool}).drainCoversJobs(); (c.Status == metav1.ConditionTrue) != (tc.remedy == "") || !strings.Contains(c.Message, tc.remedy) {
				t.Errorf("condition %+v, want remedy %q", c, tc.remedy)
			}
		})
	}
}
