package pool

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

type revisionRecord = protocolv1.RevisionRecord

func TestVerdicts(t *testing.T) {
	quiet := func(o *observation) { o.flows[0].quiet = true }
	alone := func(o *observation) { o.snapshot.Workers = o.snapshot.Workers[:1] }
	for name, tc := range map[string]struct {
		record    *revisionRecord
		oldFailed uint32
		change    func(*observation)
		want      verdict
	}{
		"no outcome yet":               {&revisionRecord{}, 0, nil, verdictAwaitsJob},
		"a success":                    {&revisionRecord{Succeeded: true, FailedJobs: 4}, 0, nil, verdictPassed},
		"a quiet flow":                 {&revisionRecord{}, 0, quiet, verdictPassed},
		"long jobs":                    {&revisionRecord{Steady: true}, 0, nil, verdictPassed},
		"a first failure":              {&revisionRecord{FailedJobs: 1}, 0, quiet, verdictSuspect},
		"a first failure of both":      {&revisionRecord{FailedJobs: 1}, 1, nil, verdictSuspect},
		"one bad job":                  {&revisionRecord{FailedJobs: 1, Steady: true}, 0, nil, verdictOneBadJob},
		"one job that both fail":       {&revisionRecord{FailedJobs: 1, Steady: true}, 1, nil, verdictShared},
		"one failure, no old worker":   {&revisionRecord{FailedJobs: 1}, 0, alone, verdictFailing},
		"one good job failed":          {&revisionRecord{FailedJobs: 1, FinishedElsewhere: true, Steady: true}, 1, quiet, verdictFailing},
		"two failures, two minutes on": {&revisionRecord{FailedJobs: 2, Steady: true}, 0, nil, verdictFailing},
		"a bad image":                  {&revisionRecord{FailedJobs: 3}, 1, nil, verdictFailing},
		"two jobs that both fail":      {&revisionRecord{FailedJobs: 2}, 2, nil, verdictShared},
		"an outage":                    {&revisionRecord{}, 10, nil, verdictShared},
		"a repair":                     {&revisionRecord{Succeeded: true}, 10, nil, verdictPassed},
		"a lost producer":              {&revisionRecord{}, 0, func(o *observation) { o.flows[0].stats.Connected = false }, verdictAwaitsReport},
		"a restarted producer": {&revisionRecord{Steady: true}, 0, func(o *observation) {
			o.pool.Status.UpdateRevision, o.pool.Status.FailingFlows = newest, []string{"orders"}
		}, verdictFailing},
		"a restarted operator": {&revisionRecord{}, 0, func(o *observation) {
			o.flows[0].stats, o.flows[0].reconnecting, o.pool.Status.Registered = flowstats.Snapshot{}, true, new(int32)
		}, verdictAwaitsReport},
		"an outage of another flow": {&revisionRecord{FailedJobs: 3}, 0, func(o *observation) {
			other := o.flows[0]
			other.stats.Stats = &protocolv1.FlowStats{PausedRevisions: []*protocolv1.PausedRevision{{Pool: "packers", Revision: oldest}}}
			o.flows = append(o.flows, other)
		}, verdictFailing},
	} {
		o := observed(snapshotOf(1, make1("new"), make1("old").old()))
		o.pool.Status.LastGoodRevision = oldest
		o.snapshot.Workers[0].pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, LastTransitionTime: metav1.NewTime(o.now.Add(-canaryTime))}}
		tc.record.Pool, tc.record.Revision = "packers", newest
		o.flows[0].stats = flowstats.Snapshot{Connected: true, Stats: &protocolv1.FlowStats{
			Revisions: []*revisionRecord{tc.record, {Pool: "packers", Revision: oldest, FailedJobs: tc.oldFailed}},
		}}
		if tc.change != nil {
			tc.change(o)
		}
		o.snapshot.canary = o.judgeRevision()
		type result struct {
			Verdict          verdict
			GoesOn, LastGood bool
		}
		want := result{tc.want, slices.Contains([]verdict{verdictPassed, verdictOneBadJob, verdictShared}, tc.want), tc.want == verdictPassed}
		if diff := cmp.Diff(want, result{o.judgeFlow(o.flows[0]), !o.snapshot.canary.blocksRollout(), o.lastGoodRevision() == newest}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestQuietFlows(t *testing.T) {
	now := time.Unix(1e9, 0)
	for name, tc := range map[string]struct {
		stats *protocolv1.FlowStats
		since time.Time
		want  bool
	}{
		"busy":                 {&protocolv1.FlowStats{}, time.Time{}, false},
		"suspended":            {&protocolv1.FlowStats{State: "Suspended"}, time.Time{}, true},
		"empty right now":      {&protocolv1.FlowStats{AcceptedTotal: 1}, now.Add(time.Second - quietTime), false},
		"empty for a minute":   {&protocolv1.FlowStats{AcceptedTotal: 1}, now.Add(-quietTime), true},
		"never used":           {&protocolv1.FlowStats{}, now, true},
		"a restarted producer": {&protocolv1.FlowStats{Position: &protocolv1.QueuePosition{LastSequence: 1}}, now, false},
	} {
		if got := isQuiet(flowstats.Snapshot{Stats: tc.stats, QuietSince: tc.since}, now); got != tc.want {
			t.Errorf("%s: quiet is %v", name, got)
		}
	}
}

// TestFailingJobsBringNoRevisionBack scales a pool, removes its pods and restarts the operator in random
// order, while the new revision fails jobs.
func TestFailingJobsBringNoRevisionBack(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 3))
		s := newGPUSite(t, 99, 1+random.Int32N(4))
		s.settle("packers")
		good := s.get("packers").Status.LastGoodRevision
		oldRuns := func() bool {
			return slices.ContainsFunc(s.pods(), func(pod corev1.Pod) bool { return pod.Labels[v1alpha1.LabelRevision] == good })
		}
		s.image("packers", "new")
		s.reconcile("packers")
		s.reportRevisions(&revisionRecord{FailedJobs: 1 + random.Uint32N(3), Steady: random.IntN(2) == 0}, 0)
		for range 8 {
			switch pods := s.pods(); {
			case len(pods) == 0 || random.IntN(2) == 0:
				s.scaleTo(random.Int32N(4))
				s.r.states = newStateStore()
			case s.c.Delete(t.Context(), &pods[random.IntN(len(pods))]) != nil:
				t.Fatal("cannot delete a pod")
			}
			ran := oldRuns()
			s.settle("packers")
			s.reconcile("packers")
			if status := s.get("packers").Status; !ran && oldRuns() || status.LastGoodRevision != good {
				t.Fatalf("seed %d: the old revision is back, or no longer the last good one: %+v", seed, status)
			}
			s.wantCondition(v1alpha1.ConditionRolledOut, "False")
			s.wantCondition(v1alpha1.ConditionReady, "rollout undo")
		}
	}
}

func TestTheFirstOutcomeJudgesADeployToAnIdlePool(t *testing.T) {
	for succeeded, want := range map[bool]string{false: "False RevisionPaused", true: "True WorkersUpdated"} {
		s := newGPUSite(t, 9, 1)
		s.r.Stats.Accept(named("orders"), &protocolv1.FlowStats{PodUid: "producer"})
		s.want("good")
		s.image("packers", "new")
		s.want("new")
		s.wantCondition(v1alpha1.ConditionRolledOut, "True")
		for _, record := range []*revisionRecord{{Succeeded: succeeded}, {FailedJobs: 1}} { // the producer restarts between them
			s.reportRevisions(record, 0)
			s.want("new")
		}
		s.wantCondition(v1alpha1.ConditionRolledOut, want)
		if status := s.get("packers").Status; status.LastGoodRevision == "" || succeeded != (status.LastGoodRevision == status.UpdateRevision) {
			t.Errorf("succeeded is %v: %+v", succeeded, status)
		}
	}
}

func TestAJobThatCrashesItsWorkerIsNoFailureToStart(t *testing.T) {
	for name, tc := range map[string]struct {
		failed, oldFailed uint32
		want              []string
	}{
		"it crashes the new revision":       {1, 0, []string{"new"}},
		"it crashed the old revision too":   {1, 1, []string{"new"}},
		"a crash before any job, in outage": {0, outageJobs, []string{"good", "new"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newGPUSite(t, 9, 1)
			s.want("good")
			s.scaleTo(0)
			s.image("packers", "new")
			s.want()
			s.reportRevisions(&revisionRecord{FailedJobs: tc.failed}, tc.oldFailed)
			s.unready["new"] = corev1.ContainerStatus{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}}
			s.scaleTo(1)
			s.want(tc.want...)
		})
	}
}

// reportRevisions replaces the producer's report. The old revision has failed oldFailed jobs.
func (s *gpuSite) reportRevisions(record *revisionRecord, oldFailed uint32) {
	status := s.get("packers").Status
	record.Pool, record.Revision = "packers", status.UpdateRevision
	s.r.Stats = flowstats.NewRegistry(s.clock, time.Second)
	s.r.Stats.Accept(named("orders"), &protocolv1.FlowStats{
		PodUid: "producer", BacklogJobs: 9,
		Revisions: []*revisionRecord{{Pool: "packers", Revision: status.LastGoodRevision, FailedJobs: oldFailed}, record},
	})
}

func TestABadImageKeepsOneWorker(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, end := range map[string]func(*gpuSite){
		"undo":      func(s *gpuSite) { s.image("packers", "good"); s.want("good", "good") },
		"a success": func(s *gpuSite) { s.reportRevisions(&revisionRecord{Succeeded: true}, 0); s.want("new", "new") },
		"an outage": func(s *gpuSite) {
			s.reportRevisions(&revisionRecord{FailedJobs: 10}, 10)
			s.want("new", "new")
			s.wantCondition(v1alpha1.ConditionRolledOut, "as they did with the old revision")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newGPUSite(t, 9, 1)
			s.want("good")
			s.image("packers", "new")
			s.reconcile("packers")
			s.reportRevisions(&revisionRecord{}, 0)
			s.want("good", "new")
			s.wantCondition(v1alpha1.ConditionReconciling, "finishes a job of flow")
			s.reportRevisions(&revisionRecord{FailedJobs: 3}, 0)
			s.reconcile("packers")
			s.r.states = newStateStore() // both processes restart
			s.reportRevisions(&revisionRecord{Steady: true}, 0)
			s.scaleTo(2)
			s.want("good", "good", "new")
			s.wantCondition(v1alpha1.ConditionRolledOut, "False RevisionPaused")
			end(s)
			s.wantCondition(v1alpha1.ConditionRolledOut, "True")
		})
	}
}

func TestABadImageOnTheOnlyWorkerIsNotRolledOut(t *testing.T) {
	s := newGPUSite(t, 1, 1)
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Update.MaxSurge = new(intstr.FromInt32(0)) })
	s.want("good")
	s.image("packers", "new")
	s.reconcile("packers")
	s.reportRevisions(&revisionRecord{FailedJobs: 3}, 0)
	s.want("new")
	s.wantCondition(v1alpha1.ConditionRolledOut, "False RevisionPaused")
	s.wantCondition(v1alpha1.ConditionReady, "rollout undo")
}

func TestARolloutWithoutSurgeNamesItsJobs(t *testing.T) {
	o := observed(snapshotOf(1, make1("a").old().marked(time.Second).draining(1)))
	o.snapshot.MaxSurge, o.snapshot.Workers[0].markedFor.rollout = 0, true
	o.flows[0].stats.Stats = &protocolv1.FlowStats{Workers: []*protocolv1.BoundWorker{{PodUid: o.snapshot.Workers[0].UID, AwaitedJob: "film-7"}}}
	status, _ := makeStatus(o, flowstate.Problem{})
	namesJob := func(p flowstate.Problem) bool { return strings.Contains(p.Cause, `job "film-7"`) }
	if !slices.ContainsFunc(flowstate.OfStatus(status.Problems), namesJob) {
		t.Errorf("problems: %+v", status.Problems)
	}
}

func TestAPoolThatCannotGrowPassesDeployTools(t *testing.T) {
	for _, tc := range []struct {
		minReplicas, maxReplicas int32
		want                     bool
	}{{0, 4, true}, {2, 4, true}, {3, 4, false}, {0, 0, false}} {
		o := observed(snapshotOf(4, make1("a"), make1("b")))
		o.snapshot.atPodLimit = true
		o.snapshot.peakReady = 3 // it has lost room during its rollout
		o.snapshot.maxReplicas = int(tc.maxReplicas)
		o.pool.Spec.Autoscaling = v1alpha1.AutoscalingSpec{MinReplicas: &tc.minReplicas, MaxReplicas: tc.maxReplicas}
		status, _ := makeStatus(o, flowstate.New(v1alpha1.ReasonQuotaExceeded, "full", "raise it"))
		is := func(kind string) bool { return meta.IsStatusConditionTrue(status.Conditions, kind) }
		if is(v1alpha1.ConditionReady) != tc.want || is(v1alpha1.ConditionReconciling) == tc.want || len(status.Problems) == 0 {
			t.Errorf("%+v: %+v", tc, status)
		}
	}
}

func TestSuccessorsAvoidBadNodesForAWhile(t *testing.T) {
	s := newGPUSite(t, 9, 1)
	s.want("good")
	s.r.states.getOrCreate(s.get("packers").UID).replacements.observeBadNodes([]Worker{{node: workerNode{name: "bad"}, replace: causeBroken}, {node: workerNode{name: "sound"}}}, s.clock.Now())
	s.scaleTo(2)
	s.reconcile("packers")
	s.clock.Step(avoidNodeFor)
	s.scaleTo(3)
	s.want("good", "good", "good")
	var got []corev1.NodeSelectorRequirement
	for _, pod := range s.pods() {
		if a := pod.Spec.Affinity; a != nil && a.NodeAffinity != nil {
			got = append(got, a.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution[0].Preference.MatchFields...)
		}
	}
	if diff := cmp.Diff([]corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: "NotIn", Values: []string{"bad"}}}, got); diff != "" {
		t.Errorf("preferences (-want +got):\n%s", diff)
	}
}
