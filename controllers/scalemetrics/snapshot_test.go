package scalemetrics

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

var orders = []string{"orders"}

func deleting(p *v1alpha1.WorkerPool) { p.DeletionTimestamp = &metav1.Time{Time: noon} }

func TestNumbers(t *testing.T) {
	both := []string{"orders", "returns"}
	cases := map[string]struct {
		stage *stage
		of    autoscale.Subject
		want  autoscale.Numbers
	}{
		"an idle flow": {
			newStage().reported("orders", 0, nil), flowOf("orders"), autoscale.Numbers{},
		},
		"a busy flow": {
			newStage().reported("orders", 9, holding("packers", 2, 3, 1)), flowOf("orders"), autoscale.Numbers{Backlog: 9, InFlight: 6, OldestAge: 7},
		},
		"an idle pool": {
			newStage().reported("orders", 0, holding("packers", 3, 0, 0)).pool("packers", 1, orders), poolOf("packers"), autoscale.Numbers{},
		},
		"work that nobody has confirmed is no zero, although nothing waits": {
			newStage().reported("orders", 0, holding("packers", 1, 1, 1)).pool("packers", 1, orders), poolOf("packers"),
			autoscale.Numbers{InFlight: 1, Desired: 1},
		},
		"a few slow jobs ask for a few workers": {
			newStage().reported("orders", 0, holding("packers", 1, 4, 1)).pool("packers", 1, orders), poolOf("packers"),
			autoscale.Numbers{InFlight: 4, Desired: 4},
		},
		"a few slow jobs fit one worker of many slots": {
			newStage().reported("orders", 0, holding("packers", 4, 1, 1)).pool("packers", 10, orders), poolOf("packers"),
			autoscale.Numbers{InFlight: 4, Desired: 1},
		},
		"waiting and in flight add up and are rounded up": {
			newStage().reported("orders", 7, holding("packers", 2, 2, 2)).pool("packers", 5, orders), poolOf("packers"),
			autoscale.Numbers{Backlog: 7, InFlight: 4, OldestAge: 7, Desired: 3},
		},
		"one job that waits wakes a pool of many slots": {
			newStage().reported("orders", 1, nil).pool("packers", 1000, orders), poolOf("packers"), autoscale.Numbers{Backlog: 1, OldestAge: 7, Desired: 1},
		},
		"a pool counts what its own workers hold": {
			newStage().reported("orders", 0, append(holding("packers", 1, 2, 1), holding("others", 3, 5, 1)...)).pool("packers", 1, orders).pool("others", 1, orders),
			poolOf("packers"), autoscale.Numbers{InFlight: 2, Desired: 2},
		},
		"pools share what waits, rounded up": {
			newStage().reported("orders", 7, nil).pool("packers", 1, orders).pool("others", 1, orders), poolOf("packers"),
			autoscale.Numbers{Backlog: 4, OldestAge: 7, Desired: 4},
		},
		"a pool of the same name elsewhere takes no part": {
			newStage().reported("orders", 7, nil).pool("packers", 1, orders).
				pool("packers", 1, orders, func(p *v1alpha1.WorkerPool) { p.Namespace = "elsewhere" }), poolOf("packers"),
			autoscale.Numbers{Backlog: 7, OldestAge: 7, Desired: 7},
		},
		"a pool that is deleted takes no part": {
			newStage().reported("orders", 7, nil).pool("packers", 1, orders).pool("others", 1, orders, deleting), poolOf("packers"),
			autoscale.Numbers{Backlog: 7, OldestAge: 7, Desired: 7},
		},
		"and has only what it holds": {
			newStage().reported("orders", 7, holding("others", 1, 1, 1)).pool("packers", 1, orders).pool("others", 1, orders, deleting), poolOf("others"),
			autoscale.Numbers{InFlight: 1, Desired: 1},
		},
		"a pool that the flow refuses takes no part": {
			newStage().reported("orders", 7, nil).pool("packers", 1, orders).pool("others", 1, orders).onlyFor("orders", "packer", "packers"), poolOf("packers"),
			autoscale.Numbers{Backlog: 7, OldestAge: 7, Desired: 7},
		},
		"and is asked for nothing": {
			newStage().reported("orders", 7, nil).pool("packers", 1, orders).pool("others", 1, orders).onlyFor("orders", "packer", "packers"), poolOf("others"),
			autoscale.Numbers{},
		},
		"a pool of two flows adds them up": {
			newStage().reported("orders", 3, holding("packers", 1, 1, 1)).reported("returns", 2, holding("packers", 1, 1, 1)).pool("packers", 2, both), poolOf("packers"),
			autoscale.Numbers{Backlog: 5, InFlight: 2, OldestAge: 7, Desired: 4},
		},
		"a flow that is named twice counts once": {
			newStage().reported("orders", 3, nil).pool("packers", 1, []string{"orders", "orders"}), poolOf("packers"), autoscale.Numbers{Backlog: 3, OldestAge: 7, Desired: 3},
		},
		"a flow that is missing does not hide the other": {
			newStage().reported("orders", 3, nil).pool("packers", 1, both), poolOf("packers"), autoscale.Numbers{Backlog: 3, OldestAge: 7, Desired: 3},
		},
		"a suspended flow keeps its backlog": {
			newStage().reported("orders", 9, holding("packers", 1, 2, 1), state(runtimeconfig.StateSuspended)).pool("packers", 1, orders), flowOf("orders"),
			autoscale.Numbers{Backlog: 9, InFlight: 2, OldestAge: 7},
		},
		"which asks its pool for nothing, but what is in flight does": {
			newStage().reported("orders", 9, holding("packers", 1, 2, 1), state(runtimeconfig.StateSuspended)).pool("packers", 1, orders), poolOf("packers"),
			autoscale.Numbers{InFlight: 2, Desired: 2},
		},
		"a flow that takes nothing in any more is worked off": {
			newStage().reported("orders", 9, nil, state(runtimeconfig.StateDraining)).pool("packers", 1, orders), poolOf("packers"), autoscale.Numbers{Backlog: 9, OldestAge: 7, Desired: 9},
		},
		"what an evicted worker runs asks for its replacement": {
			newStage().reported("orders", 0, []*protocolv1.BoundWorker{{Pool: "packers", PodUid: "evicted", InFlight: 1, Started: 1, Draining: true}}).pool("packers", 1, orders),
			poolOf("packers"), autoscale.Numbers{InFlight: 1, Desired: 1},
		},
		"what draining workers run asks for no other worker": {
			newStage().reported("orders", 0, append(holding("packers", 2, 1, 1), draining(holding("packers", 2, 3, 1))...)).pool("packers", 1, orders), poolOf("packers"),
			autoscale.Numbers{InFlight: 8, Desired: 6}, // 2 run, and 4 will be handed back
		},
		"a job limit below the concurrency bounds a worker's slots": {
			newStage().reported("orders", 4, nil).pool("packers", 10, orders, func(p *v1alpha1.WorkerPool) { p.Spec.MaxJobsPerWorker = 1 }), poolOf("packers"),
			autoscale.Numbers{Backlog: 4, OldestAge: 7, Desired: 4},
		},
		"the free slots of a worker at its job limit take no job": {
			newStage().reported("orders", 1, []*protocolv1.BoundWorker{{Pool: "packers", InFlight: 1, Started: 1, Replace: uint32(protocol.ReplaceJobLimit)}}, wanting(2, 0)).
				pool("packers", 10, orders), poolOf("packers"),
			autoscale.Numbers{Backlog: 1, InFlight: 1, OldestAge: 7, Desired: 2},
		},
		"a million jobs on three ordered keys need three slots": {
			newStage().reported("orders", 999_999, holding("packers", 1, 1, 1), wanting(3, 999_997)).pool("packers", 1, orders), poolOf("packers"),
			autoscale.Numbers{Backlog: 999_999, Deferred: 999_997, InFlight: 1, OldestAge: 7, Desired: 3},
		},
		"jobs for tomorrow need no worker": {
			newStage().reported("orders", 50, nil, wanting(0, 0)).pool("packers", 1, orders), poolOf("packers"), autoscale.Numbers{Backlog: 50, Deferred: 50, OldestAge: 7},
		},
		"and are deferred in their flow": {
			newStage().reported("orders", 50, nil, wanting(2, 0)), flowOf("orders"), autoscale.Numbers{Backlog: 50, Deferred: 48, OldestAge: 7},
		},
		"pools keep their own running jobs and share the other wanted slots": {
			newStage().reported("orders", 100, append(holding("packers", 1, 1, 1), holding("others", 5, 1, 1)...), wanting(10, 96)).
				pool("packers", 1, orders).pool("others", 1, orders), poolOf("packers"),
			autoscale.Numbers{Backlog: 50, Deferred: 48, InFlight: 1, OldestAge: 7, Desired: 3},
		},
		"a pool adds the wanted slots of one flow to the backlog of an older producer": {
			newStage().reported("orders", 100, nil, wanting(3, 97)).reported("returns", 4, nil).pool("packers", 2, both), poolOf("packers"),
			autoscale.Numbers{Backlog: 104, Deferred: 97, OldestAge: 7, Desired: 4},
		},
		"jobs that workers hold beyond a limit need no slot": {
			newStage().reported("orders", 0, holding("packers", 2, 10, 1), wanting(2, 18)).pool("packers", 1, orders), poolOf("packers"),
			autoscale.Numbers{InFlight: 20, Desired: 2},
		},
		"a rollout keeps the slots of ordered keys": {
			newStage().reported("orders", 100, draining(holding("packers", 3, 1, 1)), wanting(3, 100), func(s *flowstats.Snapshot) {
				s.Stats.Jobs.Waits = []int64{waits.KeyBusy: 100}
			}).pool("packers", 1, orders), poolOf("packers"),
			autoscale.Numbers{Backlog: 100, Deferred: 100, InFlight: 3, OldestAge: 7, Desired: 3},
		},
		"but none for jobs behind a dead letter": {
			newStage().reported("orders", 100, draining(holding("packers", 3, 1, 1)), wanting(3, 100), func(s *flowstats.Snapshot) {
				s.Stats.Jobs.Waits = []int64{waits.KeyBusy: 1, waits.KeyDead: 99}
			}).pool("packers", 1, orders), poolOf("packers"),
			autoscale.Numbers{Backlog: 100, Deferred: 100, InFlight: 3, OldestAge: 7, Desired: 1},
		},
		"a suspended flow wants no further slot": {
			newStage().reported("orders", 100, holding("packers", 1, 1, 1), wanting(3, 98), state(runtimeconfig.StateSuspended)).pool("packers", 1, orders),
			poolOf("packers"), autoscale.Numbers{InFlight: 1, Desired: 1},
		},
		"nonsense is bounded": {
			newStage().reported("orders", 1<<62, []*protocolv1.BoundWorker{{Pool: "packers", InFlight: -5}}, func(s *flowstats.Snapshot) { s.Stats.InFlight = -5 }).
				reported("returns", 1<<62, nil).pool("packers", 0, both), poolOf("packers"),
			autoscale.Numbers{Backlog: 2 * most, OldestAge: 7, Desired: 2 * most},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			tc.want.UID = uidOf(tc.of.Name)
			if diff := cmp.Diff(tc.want, tc.stage.world.Snapshot()[tc.of]); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

// onlyFor lets only workers of a ServiceAccount take jobs of a flow, and gives the pool that account.
func (s *stage) onlyFor(flow, account, pool string) *stage {
	for i := range s.world.Flows {
		if s.world.Flows[i].Name == flow {
			s.world.Flows[i].Spec.AllowedServiceAccounts = []string{account}
		}
	}
	for i := range s.world.Pools {
		if s.world.Pools[i].Name == pool {
			s.world.Pools[i].Spec.Template.Spec.ServiceAccountName = account
		}
	}
	return s
}

// What is not known is an error, for the flow and for its pool, and never a zero.
func TestUnknown(t *testing.T) {
	report := func(edit func(*flowstats.Snapshot)) *stage {
		return newStage().reported("orders", 9, nil, edit)
	}
	cases := map[string]struct {
		stage   *stage
		why     string
		unheard bool
	}{
		"no report ever":        {newStage().flow("orders"), "has not reported to the operator yet", true},
		"standbys alone report": {report(func(s *flowstats.Snapshot) { s.Stats = nil }), "has not reported to the operator yet", true},
		"of an earlier flow":    {report(func(s *flowstats.Snapshot) { s.Stats.FlowUid = "earlier" }), "has not reported to the operator yet", true},
		"the stream is closed":  {report(func(s *flowstats.Snapshot) { s.Connected = false }), "does not report to the operator any more", false},
		"an old report":         {report(func(s *flowstats.Snapshot) { s.At = noon.Add(-flowstats.FreshFor - time.Second) }), "has not reported for more than 15s", false},
		"it loads":              {report(state(runtimeconfig.StateLoading)), "loads the queue", false},
		"it has failed":         {report(state(runtimeconfig.StateFailed)), "has failed", false},
		"it stands by":          {report(state("Standby")), `in state "Standby"`, false},
		"a state of the future": {report(state("Merging")), `in state "Merging"`, false},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got := tc.stage.reported("returns", 5, nil).pool("packers", 5, []string{"orders", "returns"}).world.Snapshot()
			for _, subject := range []autoscale.Subject{flowOf("orders"), poolOf("packers")} {
				for _, metric := range []autoscale.Metric{autoscale.Backlog, autoscale.InFlight, autoscale.OldestAge, autoscale.Desired} {
					value, err := got.Value(subject, metric)
					unknown, ok := errors.AsType[*autoscale.UnknownError](err)
					if !ok || value != 0 || metric != autoscale.Desired && !strings.Contains(unknown.Why, tc.why) {
						t.Errorf("%s of %s is %d, %v", metric, subject, value, err)
					}
				}
				if got[subject].Unheard != tc.unheard {
					t.Errorf("%s is unheard: %v, want %v", subject, got[subject].Unheard, tc.unheard)
				}
			}
			if _, err := got.Value(poolOf("packers"), autoscale.Desired); !strings.Contains(err.Error(), "flow orders: its ") || strings.Contains(err.Error(), "returns") {
				t.Errorf("the pool does not say which flow it is: %v", err)
			}
			if value, err := got.Value(flowOf("returns"), autoscale.Backlog); value != 5 || err != nil {
				t.Errorf("the other flow: %d, %v", value, err)
			}
		})
	}
}

// A report is good for as long as it may be old.
func TestAReportIsGoodForAsLongAsItIsFresh(t *testing.T) {
	s := newStage().reported("orders", 9, nil, func(s *flowstats.Snapshot) { s.At = noon.Add(-flowstats.FreshFor) })
	if got, err := s.world.Snapshot().Value(flowOf("orders"), autoscale.Backlog); got != 9 || err != nil {
		t.Errorf("%d, %v", got, err)
	}
}

// One flow that has not been heard yet beside one that is silent: what the leader before knew of the pool does not hold.
func TestUnheardIsOnlyWhoHasNothingWorse(t *testing.T) {
	s := newStage().flow("orders").reported("returns", 1, nil, state(runtimeconfig.StateLoading)).pool("packers", 1, []string{"orders", "returns"})
	if got := s.world.Snapshot()[poolOf("packers")]; got.Unheard || !strings.Contains(got.Unknown, "orders") || !strings.Contains(got.Unknown, "returns") {
		t.Errorf("%+v", got)
	}
}

func TestNoSuchNumber(t *testing.T) {
	got := newStage().reported("orders", 1, nil).pool("packers", 1, []string{"gone"}).world.Snapshot()
	for _, tc := range []struct {
		of     autoscale.Subject
		metric autoscale.Metric
		why    string
	}{
		{flowOf("gone"), autoscale.Backlog, "there is no such flow"},
		{poolOf("gone"), autoscale.Desired, "there is no such pool"},
		{autoscale.Subject{Kind: autoscale.Flow, Namespace: "elsewhere", Name: "orders"}, autoscale.Backlog, "there is no such flow"},
		{flowOf("orders"), autoscale.Desired, "a flow has no metric of that name"},
		{flowOf("orders"), "speed", "a flow has no metric of that name"},
		{poolOf("packers"), autoscale.Desired, "none of its flows exists"},
	} {
		value, err := got.Value(tc.of, tc.metric)
		if unknown, ok := errors.AsType[*autoscale.UnknownError](err); !ok || value != 0 || !strings.Contains(unknown.Why, tc.why) || unknown.Subject != tc.of || unknown.Metric != tc.metric {
			t.Errorf("%s of %s: %d, %v", tc.metric, tc.of, value, err)
		}
	}
}

// The order of lists is no part of the world.
func TestTheOrderOfListsDoesNotMatter(t *testing.T) {
	s := newStage().reported("orders", 7, holding("packers", 1, 2, 1)).flow("returns").pool("packers", 1, []string{"orders", "returns"}).pool("others", 1, orders)
	want := s.world.Snapshot()
	slices.Reverse(s.world.Flows)
	slices.Reverse(s.world.Pools)
	slices.Reverse(s.world.Pools[0].Spec.Flows)
	slices.Reverse(s.world.Pools[1].Spec.Flows)
	if diff := cmp.Diff(want, s.world.Snapshot()); diff != "" {
		t.Errorf("-before +after:\n%s", diff)
	}
}
