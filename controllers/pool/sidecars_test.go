package pool

import (
	"context"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// fakeSidecars remember what they are told, by the UID of their pod.
type fakeSidecars struct {
	Control
	mu       sync.Mutex
	running  map[types.UID]int32
	draining map[types.UID]bool
	// extended is the job that every busy worker names.
	extended *protocolv1.ExtendedJob
	// questions counts the calls of Status.
	questions int
}

func (c *fakeSidecars) Status(_ context.Context, w workercontrol.Target) (*protocolv1.WorkerStatus, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.questions++
	running, draining := c.running[types.UID(w.PodUID)], c.draining[types.UID(w.PodUID)]
	status := &protocolv1.WorkerStatus{Running: running, Cordoned: draining, Draining: draining, Drained: draining && running == 0}
	if running > 0 {
		status.ExtendedJob = c.extended
	}
	return status, nil
}

func (c *fakeSidecars) drain(w workercontrol.Target, on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.draining[types.UID(w.PodUID)] = on
}

func (c *fakeSidecars) StartDrain(_ context.Context, w workercontrol.Target) error {
	c.drain(w, true)
	return nil
}

func (c *fakeSidecars) Uncordon(_ context.Context, w workercontrol.Target) error {
	c.drain(w, false)
	return nil
}

// siteWithSidecars is a site whose pool "packers" is at rest, and gives a drain ten minutes.
func siteWithSidecars(t *testing.T, replicas int32) (*site, *fakeSidecars) {
	t.Helper()
	pool := builders.MakePool("packers", "shop", "orders").UID("pool-uid").Replicas(replicas).Obj()
	pool.Spec.Drain.TimeoutSeconds = 600
	s := newSite(t, pool)
	c := &fakeSidecars{Control: s, running: map[types.UID]int32{}, draining: map[types.UID]bool{}}
	s.r.Control = c
	s.settle("packers")
	return s, c
}

func TestAnUndoTakesBusyWorkersBack(t *testing.T) {
	s, c := siteWithSidecars(t, 1)
	busy := s.pods()[0]
	c.running[busy.UID] = 1
	s.image("packers", "other:2")
	if s.settle("packers"); !c.draining[busy.UID] {
		t.Fatal("the rollout does not drain the worker")
	}
	s.image("packers", busy.Spec.Containers[0].Image)
	if s.settle("packers"); len(s.pods()) != 1 || s.pods()[0].UID != busy.UID || c.draining[busy.UID] {
		t.Errorf("%d pods; the busy one drains: %v", len(s.pods()), c.draining[busy.UID])
	}
}

// Kubelet runs the preStop hook before it restarts a container for its probe.
func TestTheDrainOfAFailedProbeEndsWithTheRestart(t *testing.T) {
	var restarts int32
	restart := func(s *site) {
		pod := s.pods()[0]
		restarts++
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "app", RestartCount: restarts}}
		if err := s.c.Status().Update(s.t.Context(), &pod); err != nil {
			s.t.Fatal(err)
		}
	}
	for name, tc := range map[string]struct {
		asked bool
		then  func(*site)
	}{
		"at rest":                  {false, restart},
		"when everybody is asked":  {true, restart},
		"or with the grace period": {true, func(s *site) { s.clock.Step(11 * time.Minute) }},
	} {
		t.Run(name, func(t *testing.T) {
			s, c := siteWithSidecars(t, 1)
			uid := s.pods()[0].UID
			for range 2 {
				s.reconcile("packers")
				c.draining[uid] = true
				s.r.states.getOrCreate("pool-uid").cacheTrusted = !tc.asked
				if s.reconcile("packers"); !c.draining[uid] {
					t.Fatal("an app that is about to end gets jobs")
				}
				tc.then(s)
				if s.reconcile("packers"); c.draining[uid] {
					t.Fatal("the one replica stays drained")
				}
			}
		})
	}
}

func TestAFailingRolloutKeepsTheWorkersThatWork(t *testing.T) {
	testkit.Long(t)
	flow := types.NamespacedName{Namespace: "shop", Name: "orders"}
	report := func(s *site, paused ...*protocolv1.PausedRevision) {
		s.clock.Step(time.Minute)
		s.r.Stats.Accept(flow, &protocolv1.FlowStats{FlowUid: "flow-uid", PodUid: "producer", State: "Running", PausedRevisions: paused})
	}
	for name, tc := range map[string]struct {
		then       func(*site)
		old, newer int32
	}{
		"with a new leader":      {func(s *site) { s.r.states, s.r.Stats = newStateStore(), flowstats.NewRegistry(s.clock, time.Second) }, 6, 4},
		"with a silent producer": {func(s *site) { s.r.Stats.Disconnect(flow, "producer") }, 6, 4},
		"in a scale-down":        {func(s *site) { s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = new(int32(3)) }) }, 3, 1},
		"until a job succeeds":   {func(s *site) { report(s) }, 0, 8},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := siteWithSidecars(t, 8)
			s.image("packers", "broken:2")
			s.reconcile("packers")
			s.reconcile("packers")
			report(s, &protocolv1.PausedRevision{Pool: "packers", Revision: s.get("packers").Status.UpdateRevision})
			s.settle("packers")
			tc.then(s)
			s.settle("packers")
			status := s.get("packers").Status
			if old, newer := *status.Replicas-*status.Updated, *status.Updated; old != tc.old || newer != tc.newer {
				t.Errorf("%d old and %d new workers, want %d and %d", old, newer, tc.old, tc.newer)
			}
		})
	}
}
