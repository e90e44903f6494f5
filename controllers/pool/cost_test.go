package pool

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

const interimDelay = 2 * time.Second

// scalingSite is a pool of ten registered workers at rest, which holds back interim statuses.
func scalingSite(t *testing.T) (*site, *fakeSidecars) {
	t.Helper()
	s, c := siteWithSidecars(t, 10)
	s.register()
	s.settle("packers")
	s.r.StatusDelay = interimDelay
	s.writes, c.questions = nil, 0
	s.drainEvents()
	return s, c
}

// register has the producer report every pod as bound and idle.
func (s *site) register() {
	stats := &protocolv1.FlowStats{PodUid: "producer"}
	for _, pod := range s.pods() {
		stats.Workers = append(stats.Workers, &protocolv1.BoundWorker{PodUid: string(pod.UID)})
	}
	s.r.Stats.Accept(types.NamespacedName{Namespace: "shop", Name: "orders"}, stats)
}

func (s *site) drainEvents() (events []string) {
	for len(s.recorder.Events) > 0 {
		events = append(events, <-s.recorder.Events)
	}
	return events
}

func (s *site) scaleTo(replicas int32) {
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = &replicas })
}

const statusWrite = "patch status *v1alpha1.WorkerPool"

// costOfSettling counts writes by kind, and Events. The operator sees each step of a new worker by
// itself, as it does when it has nothing else to do.
func (s *site) costOfSettling() map[string]int {
	for _, step := range []func(){func() {}, func() {}, s.kubelets, s.register, func() {}} {
		step()
		s.reconcile("packers")
		s.clock.Step(interimDelay / 4)
	}
	cost := map[string]int{"events": len(s.drainEvents())}
	for _, write := range s.writes {
		cost[write[:strings.LastIndex(write, " ")]]++
	}
	return cost
}

func TestScalingCostsOneStatusAndOneEvent(t *testing.T) {
	testkit.Long(t)
	for name, tc := range map[string]struct {
		replicas int32
		want     map[string]int
	}{
		"add one":      {11, map[string]int{"create *v1.Pod": 1, statusWrite: 1, "events": 1, "questions": 0}},
		"add five":     {15, map[string]int{"create *v1.Pod": 5, statusWrite: 1, "events": 1, "questions": 0}},
		"remove one":   {9, map[string]int{"delete *v1.Pod": 1, statusWrite: 1, "events": 1, "questions": 1}},
		"remove three": {7, map[string]int{"delete *v1.Pod": 3, statusWrite: 1, "events": 1, "questions": 3}},
	} {
		t.Run(name, func(t *testing.T) {
			s, c := scalingSite(t)
			s.scaleTo(tc.replicas)
			got := s.costOfSettling()
			got["questions"] = c.questions
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if st := s.get("packers").Status; *st.Ready != tc.replicas || *st.Registered != tc.replicas {
				t.Errorf("%d ready and %d registered, want %d", *st.Ready, *st.Registered, tc.replicas)
			}
		})
	}
}

func TestANewPoolCostsOneStatusAndOneEvent(t *testing.T) {
	s := newSite(t, builders.MakePool("packers", "shop", "orders").UID("pool-uid").Replicas(10).Obj())
	s.register()
	s.r.StatusDelay, s.writes = interimDelay, nil
	want := map[string]int{
		"patch *v1alpha1.WorkerPool": 1, "create *v1.Secret": 1, "create *v1.ConfigMap": 4, "create *v1.Role": 1, "create *v1.RoleBinding": 1,
		"create *v1.ControllerRevision": 1, "create *v1.Pod": 10, statusWrite: 1, "events": 1,
	}
	if diff := cmp.Diff(want, s.costOfSettling()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAnInterimStatusIsWrittenAfterItsDelay(t *testing.T) {
	s, _ := scalingSite(t)
	s.scaleTo(11)
	s.reconcile("packers")
	s.clock.Step(interimDelay - time.Second)
	result, err := s.r.Reconcile(t.Context(), reconcile.Request{NamespacedName: named("packers")})
	if err != nil || result.RequeueAfter != time.Second {
		t.Fatalf("the next reconcile is in %s, want 1s; error %v", result.RequeueAfter, err)
	}
	s.clock.Step(result.RequeueAfter)
	s.reconcile("packers")
	if st := s.get("packers").Status; *st.Replicas != 11 || meta.IsStatusConditionTrue(st.Conditions, v1alpha1.ConditionReady) {
		t.Errorf("the status does not show the worker that is not ready: %+v", st)
	}
}

func TestProblemsAndRolloutsAreWrittenAtOnce(t *testing.T) {
	for name, happen := range map[string]func(*site){
		"a lost worker": func(s *site) {
			if err := s.c.Delete(s.t.Context(), &s.pods()[0]); err != nil {
				s.t.Fatal(err)
			}
		},
		"a refused worker": func(s *site) {
			s.refuse = func(*corev1.Pod) error { return errCut }
			s.scaleTo(11)
		},
		"a new template": func(s *site) { s.image("packers", "other:2") },
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := scalingSite(t)
			happen(s)
			s.reconcile("packers")
			if p := s.get("packers"); p.Status.ObservedGeneration != p.Generation ||
				!meta.IsStatusConditionTrue(p.Status.Conditions, v1alpha1.ConditionReconciling) {
				t.Errorf("the status does not show it: %+v", p.Status)
			}
		})
	}
}

// The reports call every worker idle, and are out of date for all but one.
func TestScaleDownFindsTheOnlyIdleWorker(t *testing.T) {
	s, c := scalingSite(t)
	const idle = 6
	for i, pod := range s.pods() {
		if i != idle {
			c.running[pod.UID] = 1
		}
	}
	s.scaleTo(9)
	s.reconcile("packers")
	for _, pod := range s.pods() {
		if c.running[pod.UID] == 0 || c.draining[pod.UID] {
			t.Errorf("%s stays, with %d jobs; it drains: %v", pod.Name, c.running[pod.UID], c.draining[pod.UID])
		}
	}
	if n := len(s.pods()); n != 9 || c.questions != 10 {
		t.Errorf("%d workers after %d questions, want 9 after 10", n, c.questions)
	}
}
