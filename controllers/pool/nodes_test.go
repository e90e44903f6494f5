package pool

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/disruption"
)

func (b *workerBuilder) displaced() *workerBuilder { b.w.node.displaced = true; return b }
func (b *workerBuilder) drainsForNode() *workerBuilder {
	b.w.markedFor.node = true
	return b.marked(time.Second).draining(1)
}

func TestPlanForNodesThatAreRemoved(t *testing.T) {
	for name, tc := range map[string]struct {
		snapshot Snapshot
		create   int
		want     []string
	}{
		"busy and idle":        {snapshotOf(2, make1("a").busy(1).displaced(), make1("b").displaced()), 2, []string{"Drain a", "Release b"}},
		"in a scale-down":      {snapshotOf(1, make1("a").busy(1).displaced(), make1("b")), 0, []string{"Drain a"}},
		"draining before":      {snapshotOf(0, make1("a").marked(1).draining(1).displaced()), 0, []string{"Drain a"}},
		"not taken back":       {snapshotOf(1, make1("a").drainsForNode().displaced()), 1, nil},
		"the taint is removed": {snapshotOf(1, make1("a").drainsForNode(), make1("b").pending()), 0, []string{"Undrain a", "Delete b"}},
		"it is removed late":   {snapshotOf(1, make1("a").drainsForNode(), make1("b")), 0, nil},
	} {
		plan := MakePlan(tc.snapshot)
		if diff := cmp.Diff(tc.want, steps(plan)); diff != "" || plan.Create != tc.create {
			t.Errorf("%s: creates %d, want %d; steps (-want +got):\n%s", name, plan.Create, tc.create, diff)
		}
	}
}

func TestALostWorkerIsDeletedEarlyOnlyForItsQuota(t *testing.T) {
	for atPodLimit, want := range map[bool][]string{false: nil, true: {"Expire a"}} {
		s := snapshotOf(1, make1("a").drainsForNode().displaced().unreachable())
		s.atPodLimit, s.Workers[0].node.lost, s.Workers[0].calls.failures = atPodLimit, true, unreachableAfter
		if diff := cmp.Diff(want, steps(MakePlan(s))); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}

func TestAWorkerThatNobodyReachesIsNotBlamedOnAPolicy(t *testing.T) {
	for unbound, want := range map[bool]string{false: "NetworkPolicies", true: "check that its node is up"} {
		w := make1("a").w
		w.node.name, w.Unbound, w.calls.failures = "node-2", unbound, unreachableAfter
		if got := workersReachable([]Worker{w}, false).Message; !strings.Contains(got, want) || !strings.Contains(got, "node-2") {
			t.Errorf("got %q, want the node and %q", got, want)
		}
	}
}

func TestAPodShowsItsLostNodeWithoutRightsOnNodes(t *testing.T) {
	for reason, want := range map[string]bool{"": true, "ReadinessGatesNotReady": false} {
		o := observed(snapshotOf(1, make1("a")))
		o.snapshot.Workers[0].pod.Status.Conditions = []corev1.PodCondition{
			{Type: corev1.PodReady, Status: corev1.ConditionFalse, Reason: reason}, {Type: corev1.ContainersReady, Status: corev1.ConditionTrue},
		}
		if err := new(Reconciler).observeNodes(t.Context(), o); err != nil || o.snapshot.Workers[0].node.down != want {
			t.Errorf("reason %q: want down to be %v, error %v", reason, want, err)
		}
	}
}

func TestTheUsersNodePreferenceStaysTheHeaviest(t *testing.T) {
	for want, weights := range map[int32][]int32{100: nil, 49: {10, 50}, 1: {1}} {
		affinity := &corev1.NodeAffinity{}
		terms := &affinity.PreferredDuringSchedulingIgnoredDuringExecution
		for _, weight := range weights {
			*terms = append(*terms, corev1.PreferredSchedulingTerm{Weight: weight})
		}
		spec := corev1.PodSpec{Affinity: &corev1.Affinity{NodeAffinity: affinity}}
		avoidNodes(&spec, []string{"bad"})
		if got := spec.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution[len(weights)].Weight; got != want {
			t.Errorf("beside %v: weight %d, want %d", weights, got, want)
		}
	}
}

func TestKarpenterWithoutRightsOnNodes(t *testing.T) {
	mapper := meta.NewDefaultRESTMapper(nil)
	mapper.Add(schema.GroupVersionKind{Group: "karpenter.sh", Version: "v1", Kind: "NodePool"}, meta.RESTScopeRoot)
	deny := interceptor.Funcs{Create: func(context.Context, client.WithWatch, client.Object, ...client.CreateOption) error { return nil }}
	nodes, err := disruption.Inspect(t.Context(), fake.NewClientBuilder().WithRESTMapper(mapper).WithInterceptorFuncs(deny).Build())
	if err != nil {
		t.Fatal(err)
	}
	s, _ := siteWithSidecars(t, 1)
	s.r.Nodes = nodes
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Runtime.UpdatePolicy = v1alpha1.UpdateRolling })
	s.scaleTo(2)
	s.settle("packers")
	s.reconcile("packers")
	constraints := map[string]int{}
	for _, pod := range s.pods() {
		constraints[pod.Name] = len(pod.Spec.TopologySpreadConstraints)
	}
	if diff := cmp.Diff(map[string]int{"packers-01": 2, "packers-02": 0}, constraints); diff != "" {
		t.Errorf("spread constraints (-want +got):\n%s", diff)
	}
	if c := meta.FindStatusCondition(s.get("packers").Status.Conditions, v1alpha1.ConditionProgressing); !strings.Contains(c.Message, "watch nodes") {
		t.Errorf("Progressing does not name the missing right: %q", c.Message)
	}
}

func TestAPoolAtZeroReplacesItsEvictedDrainingWorker(t *testing.T) {
	w := make1("a").marked(time.Hour).terminating()
	w.w.reported.InFlight = 1
	if plan := planScale(scaleView{Enabled: true, Demand: &demandView{Max: 1, Current: 1}, Workers: workersOf(w)}); plan.To != 1 {
		t.Errorf("got %+v, want one replica", plan)
	}
}

func TestADisplacedWorkerIsToldOfAnEndWithoutADeadline(t *testing.T) {
	s, o := newSite(t), observed(snapshotOf(1, make1("a").drainsForNode().displaced()))
	log := &noticeLog{Control: s}
	s.r.Control = log
	step := Step{Verb: Drain, Worker: o.snapshot.Workers[0], cutOffAfter: time.Hour}
	if err := s.r.applyStep(t.Context(), o.pool, step, s.r.states.getOrCreate(o.pool.UID), &applyResult{}); err != nil {
		t.Fatal(err)
	}
	if got := log.notices; len(got) != 1 || !got[0].Terminating || got[0].Deadline != nil {
		t.Errorf("notices: %+v", got)
	}
}
