package pool

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func (s *site) drainTimeout(seconds int32) {
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Drain.TimeoutSeconds = seconds })
}

func (s *site) after(d time.Duration) {
	s.clock.Step(d)
	s.reconcile("packers")
}

// siteAwaitingJob has one worker, which has drained for an hour because its job extends its timeout.
func siteAwaitingJob(t *testing.T) (*site, *fakeSidecars) {
	t.Helper()
	s, c := siteWithSidecars(t, 1)
	c.running[s.pods()[0].UID], c.extended = 1, &protocolv1.ExtendedJob{Flow: "orders", MessageId: "j1\x1b[2J"}
	s.drainTimeout(0)
	s.scaleTo(0)
	s.settle("packers")
	s.after(time.Hour)
	return s, c
}

func TestADrainWaitsForAnExtendedJob(t *testing.T) {
	testkit.Long(t)
	grace := func(seconds int64) func(*site, *fakeSidecars) {
		return func(s *site, _ *fakeSidecars) {
			s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Template.Spec.TerminationGracePeriodSeconds = &seconds })
		}
	}
	silence := func(s *site, _ *fakeSidecars) { s.r.Control = &firewall{} }
	stopExtending := func(_ *site, c *fakeSidecars) { c.extended = nil }
	for name, tc := range map[string]struct {
		then     func(*site, *fakeSidecars)
		wait     time.Duration
		wantPods int
	}{
		"as long as it runs":        {func(*site, *fakeSidecars) {}, 3 * time.Minute, 1},
		"under a new leader":        {func(s *site, _ *fakeSidecars) { s.r.states = newStateStore() }, 3 * time.Minute, 1},
		"through missed answers":    {silence, time.Minute, 1},
		"not on a lost node":        {silence, 3 * time.Minute, 0},
		"while its result settles":  {stopExtending, time.Minute, 1},
		"not after it timed out":    {stopExtending, 3 * time.Minute, 0},
		"not after it ended":        {func(_ *site, c *fakeSidecars) { clear(c.running) }, probeRetry, 0},
		"not past a drain timeout":  {func(s *site, _ *fakeSidecars) { s.drainTimeout(600) }, probeRetry, 0},
		"within a grace period":     {grace(7200), 3 * time.Minute, 1},
		"not past the grace period": {grace(3600), probeRetry, 0},
		"while only the producer hears of it": {func(s *site, c *fakeSidecars) {
			silence(s, c)
			s.r.Stats.Accept(named("orders"), &protocolv1.FlowStats{
				PodUid: "producer", Workers: []*protocolv1.BoundWorker{{PodUid: string(s.pods()[0].UID), InFlight: 1, Draining: true}},
			})
		}, 3 * time.Minute, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s, c := siteAwaitingJob(t)
			tc.then(s, c)
			s.runFor(tc.wait)
			if got := len(s.pods()); got != tc.wantPods {
				t.Errorf("%d pods are left, want %d", got, tc.wantPods)
			}
		})
	}
}

func TestADeletedPoolCutsOffAnExtendedJob(t *testing.T) {
	w := make1("a").marked(time.Hour).draining(1)
	w.w.drain = drainState{awaited: &protocolv1.ExtendedJob{}, extendedAt: time.Hour}
	s := snapshotOf(0, w)
	s.Deleting = true
	if diff := cmp.Diff([]string{"Expire a"}, steps(MakePlan(s))); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}
}

func TestDrainedSaysWhetherJobsAreAwaited(t *testing.T) {
	busy := make1("busy").terminating()
	busy.w.reported.InFlight = 1
	for want, s := range map[string]Snapshot{
		"1 worker's pod is terminating": snapshotOf(0, make1("idle").terminating()),
		"1 worker finishes its jobs":    snapshotOf(0, make1("idle").terminating(), busy),
	} {
		if got := drainedCondition(s, s.countWorkers()).Message; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestStatusNamesTheAwaitedJob(t *testing.T) {
	s, c := siteAwaitingJob(t)
	if got := s.get("packers").Status.Problems; len(got) != 1 || !strings.Contains(got[0].Cause, `job "j1\x1b[2J" of flow "orders"`) {
		t.Errorf("problems: %+v", got)
	}
	s.drainTimeout(7200)
	s.settle("packers")
	s.wantCondition(v1alpha1.ConditionDrained, "after a drain of 2h")
	s.wantCondition(v1alpha1.ConditionDrainCoversJobs, "False GracePeriodTooShort") // the pod predates the limit
	clear(c.running)
	c.extended = nil
	s.settle("packers")
	s.wantCondition(v1alpha1.ConditionDrainCoversJobs, "after a drain of 2h")
}

func TestEachLimitOfADrainIsAnnouncedOnce(t *testing.T) {
	s, c := siteWithSidecars(t, 1)
	log := &noticeLog{Control: c}
	s.r.Control, c.running[s.pods()[0].UID] = log, 1
	s.scaleTo(0)
	for _, seconds := range []int32{600, 100, 0} {
		s.drainTimeout(seconds)
		s.after(0)
		s.after(0)
		s.after(10 * time.Second)
	}
	s.r.states = newStateStore()
	s.after(0)
	want := []workercontrol.Notice{{Deadline: new(600 * time.Second)}, {Deadline: new(90 * time.Second)}, {}, {}}
	if diff := cmp.Diff(want, log.notices); diff != "" {
		t.Errorf("notices (-want +got):\n%s", diff)
	}
}

func TestAnAwaitedJobHoldsUpNoOtherRollout(t *testing.T) {
	w := make1("c").old().marked(time.Second).draining(1)
	w.w.drain.awaited = &protocolv1.ExtendedJob{}
	waiting, resumed := snapshotOf(2, make1("a").old(), make1("b").pending(), w), snapshotOf(2, make1("a").old(), make1("b").pending())
	q := newQueue(1)
	for i, step := range []struct {
		after time.Duration
		pool  string
		state Snapshot
		rolls bool
	}{
		{0, "gpu", waiting, true},
		{0, "second", old, false},
		{0, "third", old, false},
		{time.Minute, "gpu", waiting, true},
		{0, "second", old, true},
		{0, "gpu", resumed, false},
		{0, "second", updated, true},
		{0, "third", old, false},
		{0, "gpu", resumed, true},
	} {
		q.now = q.now.Add(step.after)
		if got := q.look(step.pool, step.state); got != step.rolls {
			t.Fatalf("step %d: %s may roll: %v", i, step.pool, got)
		}
	}
}

func TestOnlyADrainedWorkerGetsAShortGracePeriod(t *testing.T) {
	for name, tc := range map[string]struct {
		verb           Verb
		worker         *workerBuilder
		template, want *int64
	}{
		"drained":               {Delete, make1("a"), nil, new(int64(30))},
		"its template sets one": {Delete, make1("a"), new(int64(600)), nil},
		"it may just begin":     {Delete, make1("a").pending(), nil, nil},
		"unreachable":           {terminate, make1("a"), nil, nil},
	} {
		var got client.DeleteOptions
		s, o := newSite(t), observed(snapshotOf(0, tc.worker))
		s.r.Client = interceptor.NewClient(s.c, interceptor.Funcs{Delete: func(_ context.Context, _ client.WithWatch, _ client.Object, options ...client.DeleteOption) error {
			got.ApplyOptions(options)
			return nil
		}})
		o.pool.Spec.Template.Spec.TerminationGracePeriodSeconds = tc.template
		err := s.r.applyStep(t.Context(), o.pool, Step{Verb: tc.verb, Worker: o.snapshot.Workers[0]}, s.r.states.getOrCreate(o.pool.UID), &applyResult{})
		if diff := cmp.Diff(tc.want, got.GracePeriodSeconds); diff != "" || err != nil {
			t.Errorf("%s: error %v, grace (-want +got):\n%s", name, err, diff)
		}
	}
}
