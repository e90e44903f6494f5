package pool

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// answering is an API server that is asked.
type answering struct {
	client.Client
	allowed []string // flows that may be submitted to
	objects []unstructured.Unstructured
	err     error
	asked   int
}

func (a *answering) Create(_ context.Context, obj client.Object, _ ...client.CreateOption) error {
	a.asked++
	review, ok := obj.(*authorizationv1.SubjectAccessReview)
	if !ok {
		return errors.New("not a review")
	}
	want := authorizationv1.ResourceAttributes{Namespace: "shop", Verb: "create", Group: "workpulling.dev", Resource: "workpullingflows", Subresource: "jobs"}
	got := *review.Spec.ResourceAttributes
	flow := got.Name
	if got.Name = ""; got != want || review.Spec.User != "system:serviceaccount:shop:default" || len(review.Spec.Groups) != 3 {
		return errors.New("asked for something else")
	}
	for _, name := range a.allowed {
		review.Status.Allowed = review.Status.Allowed || name == flow
	}
	return a.err
}

func (a *answering) List(_ context.Context, list client.ObjectList, _ ...client.ListOption) error {
	a.asked++
	if found, ok := list.(*unstructured.UnstructuredList); ok {
		found.Items = a.objects
	}
	return a.err
}

var (
	forbidden = apierrors.NewForbidden(schema.GroupResource{Resource: "things"}, "", errors.New("no role"))
	missing   = &meta.NoKindMatchError{GroupKind: schema.GroupKind{Group: "keda.sh", Kind: "ScaledObject"}}
)

func TestTrap(t *testing.T) {
	cases := map[string]struct {
		api           *answering
		confined      bool
		edit          func(*observation)
		trap, unknown string
	}{
		"the workers may not submit": {api: &answering{}},
		"they may submit to the second of two flows": {
			api: &answering{allowed: []string{"returns"}}, trap: `ServiceAccount "default" of the workers may submit to flow "returns"`,
			edit: func(o *observation) { o.flows = append(o.flows, observedFlow{name: "returns"}) },
		},
		"the remedy names the field": {api: &answering{allowed: []string{"orders"}}, trap: "set spec.submitsOnlyFromJobs"},
		"only jobs submit": {api: &answering{allowed: []string{"orders"}}, edit: func(o *observation) {
			o.pool.Spec.SubmitsOnlyFromJobs = v1alpha1.SwitchEnabled
		}},
		"only jobs submit, to a flow without a backlog": {api: &answering{}, trap: "raise the flow's spec.backlog", edit: func(o *observation) {
			o.pool.Spec.SubmitsOnlyFromJobs = v1alpha1.SwitchEnabled
			o.flows[0].flow.Spec.Backlog = v1alpha1.BacklogSpec{MaxJobs: ptr.To[int64](0), MaxBytes: ptr.To[int64](0)}
		}},
		"a confined operator may not ask": {api: &answering{allowed: []string{"orders"}}, confined: true},
		"no right to ask":                 {api: &answering{err: forbidden}, unknown: "the operator lacks the right"},
		"no answer":                       {api: &answering{err: context.DeadlineExceeded}, unknown: "the API server does not answer"},
		"a flow without a backlog": {api: &answering{}, trap: `flow "orders" takes jobs only while a worker has room`, edit: func(o *observation) {
			o.flows[0].flow.Spec.Backlog = v1alpha1.BacklogSpec{MaxJobs: ptr.To[int64](0), MaxBytes: ptr.To[int64](0)}
		}},
		"a flow with a bound of bytes alone": {api: &answering{}, edit: func(o *observation) {
			o.flows[0].flow.Spec.Backlog = v1alpha1.BacklogSpec{MaxJobs: ptr.To[int64](0), MaxBytes: ptr.To[int64](1)}
		}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			r := &Reconciler{Direct: tc.api, Confined: tc.confined, Clock: clocktesting.NewFakeClock(time.Now())}
			o := observed(snapshotOf(1, make1("a")))
			if tc.edit != nil {
				tc.edit(o)
			}
			trap, unknown := r.wakeBlocker(t.Context(), o, &poolState{})
			if !strings.Contains(trap, tc.trap) || (trap == "") != (tc.trap == "") || !strings.Contains(unknown, tc.unknown) || (unknown == "") != (tc.unknown == "") {
				t.Errorf("trap %q, unknown %q; want %q and %q", trap, unknown, tc.trap, tc.unknown)
			}
		})
	}
}

// However often a pool is looked at, the API server is asked once in a while.
func TestQuestionsAreBounded(t *testing.T) {
	clock := clocktesting.NewFakeClock(time.Now())
	for name, tc := range map[string]struct {
		api   *answering
		ask   func(*Reconciler, *observation, *poolState)
		after time.Duration
	}{
		"may they submit":           {&answering{}, askTrap, submitDeniedTTL},
		"they may submit":           {&answering{allowed: []string{"orders"}}, askTrap, submitAllowedTTL},
		"may they submit, unknown":  {&answering{err: forbidden}, askTrap, scaleRetry},
		"is there a ScaledObject":   {&answering{objects: scaledObjectsOf(v1alpha1.KindWorkerPool, "packers")}, askScaled, scaledObjectTTL},
		"is there one, unknown":     {&answering{err: forbidden}, askScaled, scaledObjectTTL},
		"there is none: each time":  {&answering{}, askScaled, 0},
		"no KEDA there: each time ": {&answering{err: missing}, askScaled, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r, o, known := &Reconciler{Direct: tc.api, Clock: clock}, observed(snapshotOf(1, make1("a"))), &poolState{}
			tc.ask(r, o, known)
			if tc.after > 0 {
				clock.Step(tc.after - time.Millisecond)
				if tc.ask(r, o, known); tc.api.asked != 1 {
					t.Errorf("asked %d times within %s", tc.api.asked, tc.after)
				}
			}
			clock.Step(time.Millisecond)
			if tc.ask(r, o, known); tc.api.asked != 2 {
				t.Errorf("asked %d times, want twice", tc.api.asked)
			}
		})
	}
}

func askTrap(r *Reconciler, o *observation, known *poolState) {
	r.wakeBlocker(context.Background(), o, known)
}

func askScaled(r *Reconciler, o *observation, known *poolState) {
	r.scaledObject(context.Background(), o.pool, known)
}

func scaledObjectsOf(kind, name string) []unstructured.Unstructured {
	return []unstructured.Unstructured{{Object: map[string]any{
		"metadata": map[string]any{"name": "by-" + name},
		"spec":     map[string]any{"scaleTargetRef": map[string]any{"apiVersion": "workpulling.dev/v1alpha1", "kind": kind, "name": name}, "minReplicaCount": int64(0)},
	}}}
}

func TestScaledObject(t *testing.T) {
	for name, tc := range map[string]struct {
		api           *answering
		want, unknown string
	}{
		"one targets the pool":       {api: &answering{objects: scaledObjectsOf(v1alpha1.KindWorkerPool, "packers")}, want: "by-packers"},
		"one targets another pool":   {api: &answering{objects: scaledObjectsOf(v1alpha1.KindWorkerPool, "others")}},
		"one targets a Deployment":   {api: &answering{objects: scaledObjectsOf("Deployment", "packers")}},
		"there is none":              {api: &answering{}},
		"there is no KEDA":           {api: &answering{err: missing}},
		"KEDA was removed just now":  {api: &answering{err: apierrors.NewNotFound(schema.GroupResource{}, "")}},
		"the operator may not look":  {api: &answering{err: forbidden}, unknown: "lacks the right"},
		"the API server is too busy": {api: &answering{err: apierrors.NewTooManyRequests("later", 1)}, unknown: "says TooManyRequests"},
	} {
		t.Run(name, func(t *testing.T) {
			r := &Reconciler{Direct: tc.api, Clock: clocktesting.NewFakeClock(time.Now())}
			got := r.scaledObject(t.Context(), builders.MakePool("packers", "shop", "orders").Obj(), &poolState{})
			if got.name != tc.want || !strings.Contains(got.unknown, tc.unknown) || (got.unknown == "") != (tc.unknown == "") {
				t.Errorf("got %+v, want %q, unknown %q", got, tc.want, tc.unknown)
			}
		})
	}
}

// A report counts only where it is of this very flow, fresh, and of a queue that is loaded.
func TestFlowLoad(t *testing.T) {
	key := types.NamespacedName{Namespace: "shop", Name: "orders"}
	cases := map[string]struct {
		edit    func(*protocolv1.FlowStats)
		after   func(*flowstats.Registry, *clocktesting.FakeClock)
		unknown string
		want    flowLoad
	}{
		"quiet":                       {after: func(_ *flowstats.Registry, c *clocktesting.FakeClock) { c.Step(10 * time.Second) }, want: flowLoad{IdleFor: 10 * time.Second}},
		"busy":                        {edit: func(s *protocolv1.FlowStats) { s.BacklogJobs, s.InFlight = 3, 2 }, want: flowLoad{Waiting: 3, InFlight: 2}},
		"draining":                    {edit: func(s *protocolv1.FlowStats) { s.BacklogJobs, s.State = 3, runtimeconfig.StateDraining }, want: flowLoad{Waiting: 3}},
		"suspended":                   {edit: func(s *protocolv1.FlowStats) { s.BacklogJobs, s.State = 3, runtimeconfig.StateSuspended }, want: flowLoad{Waiting: 3, Suspended: true}},
		"loading":                     {edit: func(s *protocolv1.FlowStats) { s.State = runtimeconfig.StateLoading }, unknown: "loads its queue"},
		"failed":                      {edit: func(s *protocolv1.FlowStats) { s.State = runtimeconfig.StateFailed }, unknown: "has failed"},
		"in no state":                 {edit: func(s *protocolv1.FlowStats) { s.State = "" }, unknown: `is in state ""`},
		"of another flow of the name": {edit: func(s *protocolv1.FlowStats) { s.FlowUid = "older" }, unknown: "reports for one that is gone"},
		"old": {
			after: func(_ *flowstats.Registry, c *clocktesting.FakeClock) { c.Step(flowstats.FreshFor + 1) }, unknown: "more than 15s old",
		},
		"disconnected": {after: func(r *flowstats.Registry, _ *clocktesting.FakeClock) { r.Disconnect(key, "p") }, unknown: "does not report"},
		"forgotten":    {after: func(r *flowstats.Registry, _ *clocktesting.FakeClock) { r.Forget(key) }, unknown: "does not report"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			clock := clocktesting.NewFakeClock(time.Now())
			registry := flowstats.NewRegistry(clock, time.Second)
			stats := &protocolv1.FlowStats{FlowUid: "flow-uid", PodUid: "p", State: runtimeconfig.StateRunning}
			if tc.edit != nil {
				tc.edit(stats)
			}
			registry.Accept(key, stats)
			if tc.after != nil {
				tc.after(registry, clock)
			}
			live, _ := registry.Live(key)
			got := observedFlow{name: "orders", flow: builders.MakeFlow("orders", "shop").UID("flow-uid").Obj()}.load(live, clock.Now())
			if !strings.Contains(got.Unknown, tc.unknown) || (got.Unknown == "") != (tc.unknown == "") {
				t.Errorf("unknown: %q, want %q", got.Unknown, tc.unknown)
			}
			tc.want.Name, tc.want.Unknown = "orders", got.Unknown
			if got != tc.want {
				t.Errorf("got %+v, want %+v", got, tc.want)
			}
		})
	}
}

func TestPausedScaledObjectHoldsThePoolAtZero(t *testing.T) {
	const prefix = "autoscaling.keda.sh/"
	for name, tc := range map[string]struct {
		annotations map[string]string
		err         error
		want        scaleAction
	}{
		"not paused":       {want: wake},
		"paused-replicas":  {annotations: map[string]string{prefix + "paused-replicas": "0"}, want: stay},
		"paused":           {annotations: map[string]string{prefix + "paused": "true"}, want: stay},
		"not a boolean":    {annotations: map[string]string{prefix + "paused": "yes"}, want: stay},
		"paused-scale-out": {annotations: map[string]string{prefix + "paused-scale-out": "true"}, want: stay},
		"resumed":          {annotations: map[string]string{prefix + "paused": "false"}, want: wake},
		"paused-scale-in":  {annotations: map[string]string{prefix + "paused-scale-in": "true"}, want: wake},
		"no answer":        {annotations: map[string]string{prefix + "paused": "true"}, err: forbidden, want: wake},
	} {
		t.Run(name, func(t *testing.T) {
			api := &answering{objects: scaledObjectsOf(v1alpha1.KindWorkerPool, "packers"), err: tc.err}
			api.objects[0].SetAnnotations(tc.annotations)
			clock := clocktesting.NewFakeClock(time.Now())
			r := &Reconciler{Direct: api, Clock: clock, Stats: flowstats.NewRegistry(clock, time.Second)}
			o := observed(snapshotOf(0))
			o.pool.Spec.Replicas, o.pool.Spec.ScaleToZero = ptr.To[int32](0), &v1alpha1.ScaleToZeroSpec{}
			o.flows[0].flow.UID = "flow-uid"
			r.Stats.Accept(o.flows[0].key("shop"), &protocolv1.FlowStats{
				FlowUid: "flow-uid", PodUid: "p", Session: "s", Epoch: 1, State: runtimeconfig.StateRunning, BacklogJobs: 1,
			})
			plan := r.decideScale(t.Context(), o, newStateStore().getOrCreate("pool-uid"))
			if plan.Action != tc.want || (plan.Condition.Reason == v1alpha1.ReasonScaledObjectPaused) != (tc.want == stay) {
				t.Errorf("got %+v, want the move %q", plan, tc.want)
			}
		})
	}
}
