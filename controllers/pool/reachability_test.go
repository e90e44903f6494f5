package pool

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// firewall lets calls to workers time out: those to the pod with the UID only, or all.
type firewall struct {
	Control
	only types.UID
	// awaited counts the calls that held up a reconcile, probed the others.
	awaited, probed atomic.Int32
	// release, unless nil, ends the probes.
	release chan struct{}
}

func (f *firewall) drop(ctx context.Context) error {
	if ctx.Done() != nil { // only a probe outlives the reconcile's context
		f.awaited.Add(1)
	} else {
		f.probed.Add(1)
		if f.release != nil {
			<-f.release
		}
	}
	return fmt.Errorf("call %d: %w", f.probed.Load(), status.Error(codes.DeadlineExceeded, "dropped"))
}

func (f *firewall) Status(ctx context.Context, w workercontrol.Target) (*protocolv1.WorkerStatus, error) {
	if f.only != "" && string(f.only) != w.PodUID {
		return f.Control.Status(ctx, w)
	}
	return nil, f.drop(ctx)
}

func (f *firewall) StartDrain(ctx context.Context, _ workercontrol.Target) error { return f.drop(ctx) }

func siteWithFirewall(t *testing.T, replicas int32) (*site, *firewall) {
	t.Helper()
	s, sidecars := siteWithSidecars(t, replicas)
	f := &firewall{Control: sidecars}
	s.r.Control = f
	return s, f
}

// runFor reconciles as often as the probes need.
func (s *site) runFor(d time.Duration) {
	for range d / probeRetry {
		s.settle("packers")
		s.clock.Step(probeRetry)
	}
}

func (s *site) wantReachable(when, reason string) {
	s.t.Helper()
	got := ""
	if c := meta.FindStatusCondition(s.get("packers").Status.Conditions, v1alpha1.ConditionWorkersReachable); c != nil {
		got = c.Reason
	}
	if got != reason {
		s.t.Errorf("%s: WorkersReachable has the reason %q, want %q", when, got, reason)
	}
}

func TestPlanForWorkersThatMissCalls(t *testing.T) {
	for name, tc := range map[string]struct {
		failures int
		marked   time.Duration
		reported Work
		want     []string
	}{
		"a sidecar that may be restarting": {failures: unreachableAfter - 1},
		"it never heard of the drain":      {failures: unreachableAfter, reported: Work{InFlight: 1}, want: []string{"Terminate a"}},
		"it drains already":                {failures: unreachableAfter, reported: Work{InFlight: 1, Draining: true}},
		"it has drained":                   {failures: unreachableAfter, reported: Work{Draining: true}, want: []string{"Terminate a"}},
		"its drain is overdue":             {unreachableAfter, time.Minute, Work{InFlight: 1, Draining: true}, []string{"Expire a"}},
	} {
		w := make1("a").marked(tc.marked).unreachable()
		w.w.calls.failures, w.w.reported = tc.failures, tc.reported
		if diff := cmp.Diff(tc.want, steps(MakePlan(snapshotOf(0, w)))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestIdleUnreachableWorkersLeaveFirst(t *testing.T) {
	s, _ := siteWithFirewall(t, 3)
	busy := s.pods()[0]
	s.r.Stats.Accept(types.NamespacedName{Namespace: "shop", Name: "orders"}, &protocolv1.FlowStats{
		PodUid: "producer", Workers: []*protocolv1.BoundWorker{{PodUid: string(busy.UID), InFlight: 1}},
	})
	s.scaleTo(1)
	s.runFor(time.Minute)
	if pods := s.pods(); len(pods) != 1 || pods[0].UID != busy.UID {
		t.Errorf("%d pods are left, want only the busy one", len(pods))
	}
}

func TestUnreachableWorkersHoldUpOneReconcileOnly(t *testing.T) {
	testkit.Long(t)
	s, f := siteWithFirewall(t, maxProbes+maxConcurrentCalls)
	f.release = make(chan struct{})
	s.scaleTo(0)
	for range 3 {
		if _, err := s.r.Reconcile(t.Context(), reconcile.Request{NamespacedName: keyOf(s.get("packers"))}); err != nil {
			t.Error(err)
		}
		s.clock.Step(probeRetry)
	}
	close(f.release)
	_ = s.r.states.getOrCreate("pool-uid").reach.probes.Wait()
	if n := f.probed.Load(); n != maxProbes {
		t.Errorf("%d probes at a time, want %d", n, maxProbes)
	}
	s.runFor(time.Minute)
	if n, left := f.awaited.Load(), len(s.pods()); n > maxConcurrentCalls || left > 0 {
		t.Errorf("reconciles waited for %d calls and left %d pods, want at most %d and none", n, left, maxConcurrentCalls)
	}
}

func TestAPoolReportsUnreachableWorkersUntilOneAnswers(t *testing.T) {
	testkit.Long(t)
	s, f := siteWithFirewall(t, 1)
	s.scaleTo(0)
	s.runFor(probeRetry)
	s.wantReachable("after one missed call", "")
	s.runFor(2 * unreachableShownFor)
	s.wantReachable("without workers", v1alpha1.ReasonWorkersUnreachable)
	if events := strings.Join(s.drainEvents(), "\n"); strings.Count(events, "Warning WorkersUnreachable") != 1 || !strings.Contains(events, "port 9443") {
		t.Errorf("want one warning with the remedy, got:\n%s", events)
	}

	s.scaleTo(2)
	s.settle("packers")
	s.r.states = newStateStore()
	s.runFor(time.Minute)
	s.wantReachable("under a new leader", v1alpha1.ReasonWorkersUnreachable)
	s.writes = nil
	s.runFor(2 * probeInterval)
	if n := f.awaited.Load(); n != 1 || len(s.writes) > 0 {
		t.Errorf("reconciles waited for %d calls, want 1; writes at rest: %v", n, s.writes)
	}

	s.r.Control = f.Control
	s.runFor(2 * probeInterval)
	s.wantReachable("with the port open", v1alpha1.ReasonWorkersAnswer)
}

func TestTheReportOutlastsTheOnlyUnreachableWorker(t *testing.T) {
	testkit.Long(t)
	s, f := siteWithFirewall(t, 2)
	f.only = s.pods()[0].UID
	s.image("packers", "other:2")
	s.runFor(unreachableShownFor - time.Minute)
	if got := s.get("packers").Status; *got.Updated != 2 || *got.Draining != 0 {
		t.Errorf("%d workers are updated and %d drain, want a finished rollout", *got.Updated, *got.Draining)
	}
	s.wantReachable("after it left", v1alpha1.ReasonWorkersUnreachable)
	s.runFor(2 * time.Minute)
	s.wantReachable("later", v1alpha1.ReasonWorkersAnswer)
}

func TestAnUnreadyWorkerIsNotBlamedOnTheNetwork(t *testing.T) {
	w := make1("a").unready()
	w.w.calls.failures = unreachableAfter
	if got := workersReachable(workersOf(w), false); got.Type != "" {
		t.Errorf("got %+v, want no condition", got)
	}
}
