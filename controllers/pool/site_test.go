package pool

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	clientscheme "k8s.io/client-go/kubernetes/scheme"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/flowcontrol"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/certs"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/metrics"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// site is an API server with one flow, the reconciler of its pools, and kubelets that make every pod ready. All workers are idle.
type site struct {
	// idleSeconds is what every worker reports.
	idleSeconds int64

	t        *testing.T
	clock    *clocktesting.FakeClock
	c        client.WithWatch
	r        *Reconciler
	recorder *events.FakeRecorder
	writes   []string
	// refuse is asked before a pod is made.
	refuse func(*corev1.Pod) error
	mu     sync.Mutex
	uids   int // mu
	made   int // mu
}

func newSite(t *testing.T, pools ...*v1alpha1.WorkerPool) *site {
	t.Helper()
	s := &site{t: t, clock: clocktesting.NewFakeClock(time.Now().Truncate(time.Second)), recorder: events.NewFakeRecorder(10000)}
	scheme := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{clientscheme.AddToScheme, v1alpha1.AddToScheme} {
		if err := add(scheme); err != nil {
			t.Fatal(err)
		}
	}
	b := newClientBuilder(scheme).WithStatusSubresource(&v1alpha1.WorkerPool{}).
		WithObjects(builders.MakeFlow("orders", "shop").UID("flow-uid").Obj()).WithInterceptorFuncs(s.funcs())
	for _, p := range pools {
		b.WithObjects(p)
	}
	if err := addIndexes(t.Context(), indexes{b}); err != nil {
		t.Fatal(err)
	}
	s.c = b.Build()
	authority := certs.NewAuthority(s.c, types.NamespacedName{Namespace: "system", Name: "ca"}, s.clock, logr.Discard())
	if err := authority.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.r = &Reconciler{
		Client: s.c, Live: s.c, Direct: s.c, Recorder: s.recorder, Control: s, Stats: flowstats.NewRegistry(s.clock, 10*time.Second), Clock: s.clock,
		Issuer:  &certs.Issuer{Authority: authority, Clock: s.clock, Keeper: children.Keeper{Client: s.c, Live: s.c}, Pause: time.Minute},
		Metrics: metrics.NewOperator(prometheus.NewRegistry(), authority),
		BackOff: flowcontrol.NewFakeBackOff(time.Second, time.Minute, s.clock), states: newStateStore(), Image: "runtime:1",
		NewName: func(pool string) string {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.made++
			return fmt.Sprintf("%s-%02d", pool, s.made)
		},
	}
	return s
}

// newClientBuilder builds fake clients without managed fields, which the controller does not use.
// The default tracker rebuilds a REST mapper of the whole scheme for each write.
func newClientBuilder(scheme *runtime.Scheme) *fake.ClientBuilder {
	tracker := clienttesting.NewObjectTracker(scheme, serializer.NewCodecFactory(scheme).UniversalDecoder())
	return fake.NewClientBuilder().WithScheme(scheme).WithObjectTracker(tracker)
}

// funcs count writes, but for the authority's, and give pods a UID and an age.
func (s *site) funcs() interceptor.Funcs {
	wrote := func(verb string, o client.Object) {
		s.writes = append(s.writes, fmt.Sprintf("%s %T %s", verb, o, o.GetName()))
	}
	funcs := counted(wrote)
	create := funcs.Create
	funcs.Create = func(ctx context.Context, c client.WithWatch, o client.Object, options ...client.CreateOption) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if pod, ok := o.(*corev1.Pod); ok {
			if s.refuse != nil {
				if err := s.refuse(pod); err != nil {
					return err
				}
			}
			pod.CreationTimestamp.Time = s.clock.Now()
		}
		if o.GetUID() == "" {
			s.uids++
			o.SetUID(types.UID(fmt.Sprintf("uid-%d", s.uids)))
		}
		return create(ctx, c, o, options...)
	}
	return funcs
}

// Status implements Control.
func (s *site) Status(context.Context, workercontrol.Target) (*protocolv1.WorkerStatus, error) {
	return &protocolv1.WorkerStatus{IdleSeconds: s.idleSeconds}, nil
}

// CordonIfIdle implements Control.
func (s *site) CordonIfIdle(context.Context, workercontrol.Target) (bool, error) { return true, nil }

// StartDrain implements Control.
func (s *site) StartDrain(context.Context, workercontrol.Target) error { return nil }

// Uncordon implements Control.
func (s *site) Uncordon(context.Context, workercontrol.Target) error { return nil }

func (s *site) reconcile(pool string) {
	s.t.Helper()
	if _, err := s.r.Reconcile(s.t.Context(), reconcile.Request{Namespace: "shop", Name: pool}); err != nil {
		s.t.Fatal(err)
	}
	for _, known := range s.r.states.pools {
		_ = known.reach.probes.Wait()
	}
}

// settle reconciles a pool, with kubelets that do their work, until nothing more is written.
func (s *site) settle(pool string) {
	s.t.Helper()
	for range 50 {
		before := len(s.writes)
		s.reconcile(pool)
		s.kubelets()
		if len(s.writes) == before {
			return
		}
		s.clock.Step(time.Second)
	}
	s.t.Fatalf("it does not settle: %v", s.writes)
}

func (s *site) pods() []corev1.Pod {
	s.t.Helper()
	var list corev1.PodList
	if err := s.c.List(s.t.Context(), &list, client.InNamespace("shop")); err != nil {
		s.t.Fatal(err)
	}
	return list.Items
}

func (s *site) kubelets() {
	s.t.Helper()
	for _, pod := range s.pods() {
		if pod.Status.Phase == corev1.PodRunning {
			continue
		}
		running(&pod)
		if err := s.c.SubResource("status").Update(s.t.Context(), &pod); err != nil {
			s.t.Fatal(err)
		}
	}
}

// running gives a pod the status of one that runs and is ready.
func running(pod *corev1.Pod) {
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}
	for _, c := range pod.Spec.InitContainers {
		pod.Status.InitContainerStatuses = append(pod.Status.InitContainerStatuses, corev1.ContainerStatus{
			Name: c.Name, Ready: true, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
		})
	}
}

func (s *site) get(pool string) *v1alpha1.WorkerPool {
	s.t.Helper()
	found := &v1alpha1.WorkerPool{}
	if err := s.c.Get(s.t.Context(), types.NamespacedName{Namespace: "shop", Name: pool}, found); err != nil {
		s.t.Fatal(err)
	}
	return found
}

// edit changes a pool as a person does.
func (s *site) edit(pool string, change func(*v1alpha1.WorkerPool)) {
	s.t.Helper()
	found := s.get(pool)
	change(found)
	found.Generation++
	if err := s.c.Update(s.t.Context(), found); err != nil {
		s.t.Fatal(err)
	}
}

// image gives a pool another template.
func (s *site) image(pool, image string) {
	s.t.Helper()
	s.edit(pool, func(p *v1alpha1.WorkerPool) { p.Spec.Template.Spec.Containers[0].Image = image })
}
