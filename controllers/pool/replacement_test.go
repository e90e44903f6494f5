package pool

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func (b *workerBuilder) because(cause replaceCause) *workerBuilder { b.w.replace = cause; return b }
func (b *workerBuilder) broken() *workerBuilder                    { b.w.brokenReason = "500"; return b }
func (b *workerBuilder) running(jobs int) *workerBuilder {
	b.w.Work.InFlight, b.w.Work.Running = jobs, jobs
	return b
}

func TestPlanReplacements(t *testing.T) {
	budget := func(n int) func(*Snapshot) { return func(s *Snapshot) { s.brokenBudget = n } }
	for name, c := range map[string]struct {
		snapshot   Snapshot
		change     func(*Snapshot)
		wantCreate int
		wantSteps  []string
	}{
		"all that ask drain at once, whatever they run": {
			snapshot: snapshotOf(2, make1("a").because(causeAsked).running(1), make1("b").because(causeAsked)),
			change:   func(s *Snapshot) { s.MaxUnavailable = 0 }, wantCreate: 2, wantSteps: []string{"Drain a", "Drain b"},
		},
		"a worker at its limit drains for its outcomes": {
			snapshot: snapshotOf(1, make1("a").because(causeJobLimit).busy(1)), wantCreate: 1, wantSteps: []string{"Drain a"},
		},
		"but is a replica while it runs a job": {snapshot: snapshotOf(1, make1("a").because(causeJobLimit).running(1))},
		"also if only a producer says so": {
			snapshot: snapshotOf(1, make1("a").because(causeJobLimit).unreachable()),
			change:   func(s *Snapshot) { s.Workers[0].reported.Running = 1 },
		},
		"a paused rollout holds no replacement": {
			snapshot: snapshotOf(2, make1("a").old().because(causeJobLimit), make1("b").old()),
			change:   func(s *Snapshot) { s.Paused, s.PausedAt = true, oldest }, wantCreate: 1, wantSteps: []string{"Drain a"},
		},
		"nor does a queued one": {
			snapshot: snapshotOf(2, make1("a").old().because(causeJobLimit), make1("b").old()),
			change:   func(s *Snapshot) { s.Queued = "others roll" }, wantCreate: 1, wantSteps: []string{"Drain a"},
		},
		"nor a fallback": {
			snapshot:   snapshotOf(1, make1("a").old().because(causeJobLimit)),
			change:     func(s *Snapshot) { s.fallingBack, s.PausedAt, s.lastGood = true, oldest, oldest },
			wantCreate: 1, wantSteps: []string{"Drain a"},
		},
		"a rollout does not count it as available": {
			snapshot:   snapshotOf(2, make1("a").old().because(causeJobLimit), make1("b").old()),
			wantCreate: 2, wantSteps: []string{"Drain a"},
		},
		"a scale-down takes no other beside it": {
			snapshot: snapshotOf(1, make1("a").because(causeAsked), make1("b")), wantSteps: []string{"Drain a"},
		},
		"a replaced worker is not taken back": {
			snapshot: snapshotOf(2, make1("a").because(causeBroken).marked(1).draining(1), make1("b").broken().marked(1).draining(1)), wantCreate: 2,
		},
		"and goes when it is drained": {
			snapshot: snapshotOf(1, make1("a").because(causeAsked).marked(1).drained(), make1("b")), wantSteps: []string{"Delete a"},
		},
		"broken workers go within the budget": {
			snapshot: snapshotOf(4, make1("a").broken().running(1), make1("b").broken(), make1("c").broken(), make1("d")),
			change:   budget(2), wantCreate: 2, wantSteps: []string{"Drain a", "Drain b"},
		},
		"and stay without one": {snapshot: snapshotOf(2, make1("a").broken(), make1("b"))},
		"or if no pod can be created": {
			snapshot: snapshotOf(2, make1("a").broken(), make1("b")), change: func(s *Snapshot) { s.brokenBudget, s.MayCreate = 1, false },
		},
		"a scale-down takes a broken worker first": {
			snapshot: snapshotOf(1, make1("a").broken().running(1), make1("b").pending()), wantSteps: []string{"Drain a"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if c.change != nil {
				c.change(&c.snapshot)
			}
			plan := MakePlan(c.snapshot)
			if diff := cmp.Diff(c.wantSteps, steps(plan)); diff != "" || plan.Create != c.wantCreate {
				t.Errorf("creates %d, want %d; steps (-want +got):\n%s", plan.Create, c.wantCreate, diff)
			}
		})
	}
}

func TestAPoolWithAJobLimitFinishesItsRolloutUnderLoad(t *testing.T) {
	s := snapshotOf(2, make1("a").because(causeJobLimit).running(1).unready(), make1("b").pending())
	o := observed(s)
	o.pool.Status.LastGoodRevision = oldest
	if good := o.lastGoodRevision(); good != newest || !s.rolloutComplete() {
		t.Errorf("the last good revision is %s; the rollout is complete: %v", good, s.rolloutComplete())
	}
}

// reportWorkers has the producer report every pod as bound, after an edit of those that are named.
func (s *site) reportWorkers(change func(*protocolv1.BoundWorker), names ...string) {
	stats := &protocolv1.FlowStats{PodUid: "producer"}
	for _, pod := range s.pods() {
		bound := &protocolv1.BoundWorker{PodUid: string(pod.UID), PodName: pod.Name, Pool: "packers"}
		if slices.Contains(names, pod.Name) {
			change(bound)
		}
		stats.Workers = append(stats.Workers, bound)
	}
	s.r.Stats.Accept(types.NamespacedName{Namespace: "shop", Name: "orders"}, stats)
}

func breakWorker(w *protocolv1.BoundWorker) { w.BrokenReason = "CUDA error" }

func (s *site) wantPods(names ...string) {
	s.t.Helper()
	var got []string
	for _, pod := range s.pods() {
		got = append(got, pod.Name)
	}
	if diff := cmp.Diff(names, got); diff != "" {
		s.t.Fatalf("pods (-want +got):\n%s", diff)
	}
}

func (s *site) assignNode(pod corev1.Pod, node string) {
	s.t.Helper()
	pod.Spec.NodeName = node
	if err := s.c.Update(s.t.Context(), &pod); err != nil {
		s.t.Fatal(err)
	}
}

func TestBrokenWorkersAreReplacedWithABackOff(t *testing.T) {
	s, c := siteWithSidecars(t, 3)
	first := s.pods()[0]
	s.assignNode(first, "gpu-7")
	c.running[first.UID] = 1
	s.drainEvents()
	s.reportWorkers(breakWorker, "packers-01", "packers-02")
	s.settle("packers")
	s.wantPods("packers-01", "packers-02", "packers-03", "packers-04")
	events := strings.Join(s.drainEvents(), "\n")
	for _, want := range []string{
		"Warning WorkerBroken worker packers-01 on node gpu-7 is broken",
		"Worker packers-01 finishes its jobs and leaves: it fails jobs that its peers finish (node gpu-7): CUDA error",
	} {
		if strings.Count(events, want) != 1 {
			t.Errorf("want %q once in the Events:\n%s", want, events)
		}
	}
	s.wantCondition(v1alpha1.ConditionWorkersDisrupted, "True WorkerBroken: worker packers-02 is broken")

	// The second waits for the back-off, and then for the drain of the first.
	s.clock.Step(time.Minute)
	s.settle("packers")
	s.wantPods("packers-01", "packers-02", "packers-03", "packers-04")
	c.running[first.UID] = 0
	s.settle("packers")
	s.wantPods("packers-03", "packers-04", "packers-05")
	s.wantCondition(v1alpha1.ConditionWorkersDisrupted, "True BrokenWorkerReplaced: worker packers-02 was replaced")

	// A new leader keeps the doubled delay.
	s.r.states = newStateStore()
	s.reportWorkers(breakWorker, "packers-05")
	s.clock.Step(90 * time.Second)
	s.settle("packers")
	s.wantCondition(v1alpha1.ConditionWorkersDisrupted, "so it stays until")
	s.clock.Step(30 * time.Second)
	s.settle("packers")
	s.wantPods("packers-03", "packers-04", "packers-06")

	s.clock.Step(2 * time.Hour)
	s.settle("packers")
	status := s.get("packers").Status
	if status.BrokenReplacements.Rounds != 0 || meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionWorkersDisrupted) != nil {
		t.Errorf("after a quiet time the status is %+v", status)
	}
}

func TestAPoolCanKeepItsBrokenWorker(t *testing.T) {
	s, _ := siteWithSidecars(t, 2)
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.BrokenWorkerPolicy = v1alpha1.BrokenWorkerKeep })
	s.assignNode(s.pods()[0], "gpu-7")
	s.reportWorkers(breakWorker, "packers-01")
	s.settle("packers")
	s.wantPods("packers-01", "packers-02")
	want := []v1alpha1.Problem{{
		Reason: v1alpha1.ReasonWorkerBroken, Severity: v1alpha1.SeverityWarning,
		Cause:  "worker packers-01 on node gpu-7 is broken: it fails jobs that its peers finish, so it gets only trial jobs (last failure: CUDA error)",
		Remedy: "spec.brokenWorkerPolicy keeps it, so find the cause and then run `kubectl delete pod packers-01 -n shop`",
	}}
	if diff := cmp.Diff(want, s.get("packers").Status.Problems); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
}

func TestAReplacedWorkerStaysDrainedWithoutAReport(t *testing.T) {
	s, c := siteWithSidecars(t, 1)
	asking := s.pods()[0]
	c.running[asking.UID] = 1
	s.reportWorkers(func(w *protocolv1.BoundWorker) { w.Replace = uint32(protocol.ReplaceAsked) }, asking.Name)
	s.settle("packers")
	s.r.states, s.r.Stats = newStateStore(), flowstats.NewRegistry(s.clock, time.Second)
	s.scaleTo(2)
	s.settle("packers")
	s.wantPods("packers-01", "packers-02", "packers-03")
	if !c.draining[asking.UID] {
		t.Error("the worker that asked was taken back")
	}
}

func TestSingleUseWorkersAreNoFailures(t *testing.T) {
	testkit.Long(t)
	s, c := siteWithSidecars(t, 3)
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.MaxJobsPerWorker = 1 })
	s.settle("packers")
	for range 10 {
		pod := s.pods()[0]
		// The report lacks the job, as if it were of another flow.
		c.running[pod.UID], c.questions = 1, 0
		s.reportWorkers(func(w *protocolv1.BoundWorker) { w.Replace = uint32(protocol.ReplaceJobLimit) }, pod.Name)
		s.reconcile("packers")
		if c.draining[pod.UID] || len(s.pods()) != 3 || c.questions != 1 {
			t.Fatalf("during its job %s drains: %v; %d pods, %d questions", pod.Name, c.draining[pod.UID], len(s.pods()), c.questions)
		}
		c.running[pod.UID] = 0
		s.settle("packers")
	}
	s.wantPods("packers-11", "packers-12", "packers-13")
	if status := s.get("packers").Status; len(status.Problems) > 0 || status.BrokenReplacements.Rounds > 0 {
		t.Errorf("the status is %+v", status)
	}
}

func TestTrialWorker(t *testing.T) {
	type step struct {
		after  time.Duration
		change func(*observation)
		want   int
	}
	recovered := func(o *observation) { o.snapshot.Failing = "" }
	withTrial := func(o *observation) { o.snapshot.Workers = append(o.snapshot.Workers, make1("c").w) }
	replicas := func(n int) func(*observation) { return func(o *observation) { o.snapshot.Desired = n } }
	for name, story := range map[string][]step{
		"there is one, for a limited time": {{want: 3}, {after: 9 * time.Minute, want: 3}, {after: time.Minute, want: 2}, {after: time.Hour, want: 2}},
		"the next pause gets another":      {{want: 3}, {after: time.Hour, change: recovered, want: 2}, {want: 3}},
		"it outlasts the pause that it has ended": {
			{want: 3}, {change: func(o *observation) { recovered(o); withTrial(o) }, want: 3},
			{change: func(o *observation) { recovered(o); withTrial(o); o.snapshot.Workers[0].brokenReason = "500" }, want: 2},
		},
		"but not an outage that ends before it is ready": {{want: 3}, {change: recovered, want: 2}},
		"a scale-up is the trial":                        {{want: 3}, {change: replicas(3), want: 3}},
		"it follows a scale-down":                        {{want: 3}, {change: replicas(1), want: 2}, {change: replicas(0), want: 0}},
		"none at maxReplicas":                            {{change: replicas(5), want: 5}},
		"none in a pool of a fixed size": {
			{change: func(o *observation) { o.pool.Spec.Autoscaling = v1alpha1.AutoscalingSpec{} }, want: 2},
		},
		"an HPA's limit counts": {{change: func(o *observation) {
			o.pool.Spec.Autoscaling = v1alpha1.AutoscalingSpec{}
			o.autoscalers = []autoscalingv2.HorizontalPodAutoscaler{{Spec: autoscalingv2.HorizontalPodAutoscalerSpec{MaxReplicas: 3}}}
		}, want: 3}},
		"none without jobs": {{change: func(o *observation) { o.flows[0].stats.Connected = true }, want: 2}},
		"none in a rollout": {{change: func(o *observation) { o.snapshot.Workers[0].Revision = oldest }, want: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			var state trial
			now := time.Now()
			for i, step := range story {
				now = now.Add(step.after)
				o := observed(snapshotOf(2, make1("a"), make1("b")))
				o.now, o.snapshot.Failing, o.pool.Spec.Autoscaling.MaxReplicas = now, "every job fails", 5
				if step.change != nil {
					step.change(o)
				}
				o.observeTrial(&state)
				if got := o.snapshot.desired(); got != step.want {
					t.Fatalf("step %d: %d workers are wanted, want %d", i, got, step.want)
				}
			}
		})
	}
}

func TestAnOutageDeletesNoWorker(t *testing.T) {
	s, _ := siteWithSidecars(t, 2)
	s.r.Stats.Accept(types.NamespacedName{Namespace: "shop", Name: "orders"}, &protocolv1.FlowStats{BacklogJobs: 5, PausedRevisions: []*protocolv1.PausedRevision{
		{Pool: "packers", Revision: s.get("packers").Status.UpdateRevision, Reason: "500"},
	}})
	s.settle("packers")
	s.clock.Step(time.Hour)
	s.settle("packers")
	s.wantPods("packers-01", "packers-02")
	s.wantCondition(v1alpha1.ConditionReady, "`workpulling rollout restart packers -n shop`")
}
