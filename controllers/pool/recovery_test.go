package pool

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func pendingProducer(message string) corev1.Pod {
	return corev1.Pod{Status: corev1.PodStatus{Conditions: []corev1.PodCondition{
		{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, Message: message},
	}}}
}

// clusterWorld is a world with a clock, a producer, and a scheduler that serves workers first.
type clusterWorld struct {
	*world
	random *rand.Rand
	now    time.Time
	pool   *v1alpha1.WorkerPool
	state  poolState
	// room is how many pods fit, including the producer.
	room     int
	producer corev1.Pod
	// priority lets workers preempt the producer.
	priority    bool
	preemptions int
	// dead names the workers that have stopped with their node.
	dead map[string]bool
}

// eachCluster runs story on random pools, some of whose workers are busy. room gets the replicas.
func eachCluster(t *testing.T, room func(*rand.Rand, int) int, story func(*clusterWorld)) {
	t.Helper()
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 75))
		w := &clusterWorld{world: newWorld(t, 2+random.IntN(6)), random: random, now: time.Unix(1e9, 0), pool: packers(), dead: map[string]bool{}}
		w.room = room(random, w.spec.Desired)
		w.producer.Spec.NodeName = "n"
		w.run(20 * time.Second)
		for _, p := range w.pods {
			if p.Started {
				p.Work.InFlight = random.IntN(2)
			}
		}
		story(w)
		if t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, w.log.String())
		}
	}
}

func fullCluster(random *rand.Rand, replicas int) int { return 2 + random.IntN(replicas-1) }
func largeCluster(*rand.Rand, int) int                { return 99 }

// run reconciles at random intervals of at most timerInterval.
func (w *clusterWorld) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(time.Second + time.Duration(w.random.Int64N(int64(timerInterval-time.Second))))
		o := w.observe()
		w.pool.Status, _ = makeStatus(o, o.preemptionProblem())
		plan := MakePlan(o.snapshot)
		for _, step := range plan.Steps {
			if step.Verb == Drain && !step.Worker.node.lost {
				w.t.Errorf("%s must leave, although it works", step.Worker.Name)
			}
			w.step(step)
			w.pod(step.Worker.Name).markedFor.node = step.Verb == Drain
		}
		for range plan.Create {
			p := w.create(newest)
			p.node.name, p.start.unplaced, p.pod = "", true, &corev1.Pod{}
		}
		w.schedule()
	}
}

func (w *clusterWorld) observe() *observation {
	o := observed(w.spec)
	o.now, o.pool, o.snapshot = w.now, w.pool, w.snapshot()
	stats := &protocolv1.FlowStats{}
	for _, p := range w.pods {
		if p.Terminating {
			p.pod.DeletionTimestamp = new(metav1.NewTime(w.now))
		}
		if p.Started && !w.dead[p.Name] {
			stats.Workers = append(stats.Workers, &protocolv1.BoundWorker{PodUid: p.UID})
		}
	}
	o.flows[0].producers = []corev1.Pod{w.producer}
	o.flows[0].stats = flowstats.Snapshot{Connected: w.producer.Spec.NodeName != "", Stats: stats}
	w.state.missingSince = o.observeLostWorkers(w.state.missingSince)
	o.observeProducers(&w.state.giveWay)
	if err := o.observePreemption(&w.state.preemption); err != nil {
		w.t.Fatal(err)
	}
	o.failures = workerFailures{}
	o.failures.update(o)
	o.snapshot.MayCreate = o.mayCreate()
	w.state.cordons = w.state.cordons.updated(o.snapshot.Workers, w.now)
	for i, p := range o.snapshot.Workers {
		o.snapshot.Workers[i].Restarting = w.state.cordons.restarting(p, w.now)
	}
	return o
}

func (w *clusterWorld) schedule() {
	w.pods = slices.DeleteFunc(w.pods, func(p *Worker) bool { return p.Terminating && (p.node.name == "" || w.random.IntN(2) == 0) })
	free := w.room - count(w.snapshot().Workers, func(p Worker) bool { return p.node.name != "" && !p.node.down })
	if len(w.producer.Status.Conditions) > 0 {
		w.producer = pendingProducer("1 Insufficient cpu")
	} else {
		free--
	}
	for _, p := range w.pods {
		switch {
		case p.node.name != "":
		case free > 0:
			free--
			p.node.name, p.start.unplaced = "n", false
			w.kubelet(p)
		case w.priority && len(w.producer.Status.Conditions) == 0:
			w.preemptions++
			p.pod.Status.NominatedNodeName = "n"
			w.producer.Status.Conditions = []corev1.PodCondition{
				{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: corev1.PodReasonPreemptionByScheduler},
			}
		}
	}
	if free > 0 {
		w.producer = corev1.Pod{Spec: corev1.PodSpec{NodeName: "n"}}
	}
}

func (w *clusterWorld) wantServing(workers int) {
	w.t.Helper()
	got := count(w.snapshot().Workers, func(p Worker) bool { return p.live() && p.Work != nil && !p.Work.Cordoned })
	if got != workers || w.producer.Spec.NodeName == "" {
		w.t.Errorf("%d workers serve, want %d; the producer's node is %q", got, workers, w.producer.Spec.NodeName)
	}
}

func (w *clusterWorld) wantProblem(text string) {
	w.t.Helper()
	problems := flowstate.OfStatus(w.pool.Status.Problems)
	if !slices.ContainsFunc(problems, func(p flowstate.Problem) bool { return strings.Contains(p.Message(), text) }) {
		w.t.Errorf("no problem says %q: %+v", text, problems)
	}
}

func TestWorkersGiveWayToAnEvictedProducer(t *testing.T) {
	eachCluster(t, fullCluster, func(w *clusterWorld) {
		w.producer = pendingProducer("1 Too many pods")
		w.schedule()
		w.run(5 * time.Second)
		w.wantProblem("no node has room for the producer")
		if w.random.IntN(2) == 0 {
			w.state = poolState{} // the operator restarts
		}
		w.run(80 * time.Second)
		w.wantServing(w.room - 1)
	})
}

func TestOnlyIdleWorkersGiveWayAndOneAtATime(t *testing.T) {
	eachCluster(t, largeCluster, func(w *clusterWorld) {
		began, busy := w.now, w.spec.Desired-count(w.snapshot().Workers, Worker.knownIdle)
		w.producer, w.room = pendingProducer("1 Insufficient cpu"), 0
		for range 30 {
			w.run(5 * time.Second)
			if left := w.spec.Desired - w.snapshot().countWorkers().live; left > int(w.now.Sub(began)/releaseInterval) {
				t.Errorf("%d workers have left after %s", left, w.now.Sub(began))
			}
		}
		if live := w.snapshot().countWorkers().live; live != busy {
			t.Errorf("%d workers stay, want the %d that hold jobs", live, busy)
		}
	})
}

func TestAPoolPreemptsItsProducerOnlyOnce(t *testing.T) {
	testkit.Long(t)
	eachCluster(t, fullCluster, func(w *clusterWorld) {
		w.priority, w.pool.Spec.Autoscaling.MaxReplicas = true, 9
		for range 3 {
			w.run(85 * time.Second)
			w.wantServing(w.room - 1)
			w.wantProblem("priorityClassName")
			// The limit outlasts a restart of the operator, a change of replicas and an eviction.
			w.state = poolState{}
			w.pool.Spec.Replicas = new(w.random.Int32N(9))
			w.pods[0].Terminating = true
		}
		if w.preemptions != 1 {
			t.Errorf("%d preemptions, want 1", w.preemptions)
		}
		w.room = 99
		w.pool.Spec.Autoscaling.MaxReplicas++
		w.run(10 * time.Second)
		w.wantServing(w.spec.Desired)
	})
}

func TestAPreemptionLeavesNoNeedlessLimit(t *testing.T) {
	testkit.Long(t)
	t.Run("the producer finds another node", func(t *testing.T) {
		eachCluster(t, fullCluster, func(w *clusterWorld) {
			w.priority = true
			w.schedule()
			w.room = 99
			w.spec.Desired += 2
			w.run(15 * time.Second)
			w.wantServing(w.spec.Desired)
		})
	})
	t.Run("no worker fitted", func(t *testing.T) {
		eachCluster(t, func(*rand.Rand, int) int { return 1 }, func(w *clusterWorld) {
			w.priority = true
			w.run(90 * time.Second)
			w.wantServing(0)
			w.room = 99
			w.run(emptyLimitTime)
			w.wantServing(w.spec.Desired)
		})
	})
}

func TestWhenAPoolGivesWay(t *testing.T) {
	full, running := pendingProducer("1 Insufficient memory"), corev1.Pod{Spec: corev1.PodSpec{NodeName: "n"}}
	for name, tc := range map[string]struct {
		producers  []corev1.Pod
		otherWorks bool
		after      time.Duration
		want       bool
	}{
		"no room":                      {[]corev1.Pod{full}, false, time.Hour, true},
		"not tried yet":                {[]corev1.Pod{{}}, false, 0, false},
		"a taint":                      {[]corev1.Pod{pendingProducer("1 node(s) had untolerated taint(s)")}, false, 0, false},
		"no room for the standby":      {[]corev1.Pod{running, full}, false, 0, false},
		"beside a working flow":        {[]corev1.Pod{full}, true, giveWayLimit - time.Second, true},
		"beside a working flow, later": {[]corev1.Pod{full}, true, giveWayLimit, false},
	} {
		o, state := observed(snapshotOf(1)), &giveWayState{}
		o.flows[0].producers = tc.producers
		o.flows = append(o.flows, observedFlow{name: "other", producers: []corev1.Pod{running}, stats: flowstats.Snapshot{Connected: tc.otherWorks}})
		o.observeProducers(state)
		o.now, o.snapshot = o.now.Add(tc.after), snapshotOf(1)
		o.observeProducers(state)
		if got := !o.mayCreate(); got != tc.want {
			t.Errorf("%s: gives way is %v", name, got)
		}
	}
}

func TestAPoolGivesWayUntilItsProducerHasTheQuota(t *testing.T) {
	const full = "a ResourceQuota refuses the pod: pods is forbidden: exceeded quota: team, requested: pods=1, used: pods=3, limited: pods=3; raise the quota"
	type step struct {
		reason, message string
		pods            int
		// givesWay means that the pool creates no worker, and releases that one leaves.
		givesWay, releases bool
	}
	refused := step{reason: v1alpha1.ReasonQuotaExceeded, message: full, givesWay: true}
	releasing := step{reason: v1alpha1.ReasonQuotaExceeded, message: full, givesWay: true, releases: true}
	for name, story := range map[string][]step{
		"the quota is freed": {
			refused, releasing, releasing,
			{reason: v1alpha1.ReasonPodStarting, givesWay: true}, {reason: v1alpha1.ReasonPodStarting, givesWay: true},
			{reason: v1alpha1.ReasonPodStarting, pods: 1},
		},
		"the flow's status lags":      {refused, {reason: v1alpha1.ReasonQuotaExceeded, message: full, pods: 1}},
		"another refusal follows":     {refused, {reason: v1alpha1.ReasonTemplateInvalid}},
		"a producer that just starts": {{reason: v1alpha1.ReasonPodStarting}},
		"a quota on Services":         {{reason: v1alpha1.ReasonQuotaExceeded, message: "creating Service: exceeded quota: team, requested: services=1, used: services=1, limited: services=1"}},
	} {
		t.Run(name, func(t *testing.T) {
			now, state := time.Unix(1e9, 0), &giveWayState{}
			for i, want := range story {
				o := observed(snapshotOf(4, make1("busy").busy(1), make1("idle"), make1("other")))
				for i := range o.snapshot.Workers {
					o.snapshot.Workers[i].node.name = "n"
				}
				o.now = now.Add(time.Duration(i) * releaseInterval)
				o.flows[0].producers = make([]corev1.Pod, want.pods)
				o.flows[0].flow.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionProducerAvailable, Reason: want.reason, Message: want.message}}
				o.observeProducers(state)
				o.snapshot.MayCreate = o.mayCreate()
				plan := MakePlan(o.snapshot)
				var wantSteps []string
				if want.releases {
					wantSteps = []string{"Release idle"}
				}
				if (plan.Create == 0) != want.givesWay || !slices.Equal(steps(plan), wantSteps) {
					t.Errorf("step %d creates %d workers and does %v", i, plan.Create, steps(plan))
				}
				if cause := o.snapshot.giveWayProblem().Cause; strings.Contains(cause, "ResourceQuota") != want.givesWay {
					t.Errorf("step %d has the cause %q", i, cause)
				}
			}
		})
	}
}

func TestOnlyWorkersThatDiedWithTheirNodeGetSuccessors(t *testing.T) {
	eachCluster(t, largeCluster, func(w *clusterWorld) {
		for _, p := range w.pods[w.random.IntN(len(w.pods)):] {
			p.node.name, p.node.down, p.Ready = "node-2", true, false
			if w.random.IntN(2) == 0 {
				w.dead[p.Name], p.Work = true, nil
			}
		}
		for _, d := range []time.Duration{25 * time.Second, time.Minute} {
			w.run(d)
			w.wantServing(w.spec.Desired)
			w.wantProblem("node-2")
			if successors := w.made - w.spec.Desired; successors != len(w.dead) {
				t.Errorf("%d successors for %d dead workers", successors, len(w.dead))
			}
			w.state = poolState{}
		}
	})
}

func TestAFrozenAppServesAgainWithinAMinute(t *testing.T) {
	eachCluster(t, largeCluster, func(w *clusterWorld) {
		template := &w.pool.Spec.Template.Spec
		template.TerminationGracePeriodSeconds, template.Containers[0].LivenessProbe = new(31+w.random.Int64N(7200)), &corev1.Probe{}
		pod, err := podbuilder.WorkerPod(w.pool, "runtime", "frozen")
		if err != nil {
			t.Fatal(err)
		}
		// The preStop hook drains the worker until the kubelet kills the app.
		p, deadline := w.pods[w.random.IntN(len(w.pods))], w.now.Add(time.Minute)
		p.pod, p.Work = pod, &Work{InFlight: 1, Cordoned: true, Draining: true}
		w.run(time.Duration(*pod.Spec.Containers[0].LivenessProbe.TerminationGracePeriodSeconds) * time.Second)
		w.wantServing(w.spec.Desired - 1)
		p.restarts++
		killed := &corev1.ContainerStateTerminated{ExitCode: 137}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: pod.Spec.Containers[0].Name, LastTerminationState: corev1.ContainerState{Terminated: killed}}}
		w.run(deadline.Sub(w.now))
		w.wantServing(w.spec.Desired)
		w.wantProblem("its liveness probe failed")
		w.wantProblem("livenessProbe.terminationGracePeriodSeconds")
	})
}
