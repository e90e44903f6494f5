package pool

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// drainSite has one worker, with a handler timeout of a minute.
func drainSite(t *testing.T, change func(*v1alpha1.WorkerPool)) *site {
	t.Helper()
	pool := packers()
	pool.Spec.Replicas, pool.Spec.Drain.TimeoutSeconds = ptr.To[int32](1), 0
	httpTimeout(60)(pool)
	change(pool)
	return newSite(t, pool)
}

func httpTimeout(seconds int32) func(*v1alpha1.WorkerPool) {
	return func(p *v1alpha1.WorkerPool) {
		p.Spec.Handler = v1alpha1.HandlerSpec{HTTP: &v1alpha1.HTTPHandlerSpec{Port: 8080, Path: "/", TimeoutSeconds: seconds}}
	}
}

// wantProblems checks the reasons of the problems that `workpulling status` reads from the pool.
func (s *site) wantProblems(reasons ...string) {
	s.t.Helper()
	var got []string
	status := s.get("packers").Status
	for _, p := range flowstate.OfStatus(status.Problems) {
		got = append(got, p.Reason)
	}
	if diff := cmp.Diff(reasons, got); diff != "" {
		s.t.Fatalf("problems (-want +got):\n%s", diff)
	}
}

func TestALongerTimeoutIsNotCoveredUntilTheWorkersAreReplaced(t *testing.T) {
	t.Parallel()
	for name, timeout := range map[string]func(*v1alpha1.WorkerPool, int32){
		"http": func(p *v1alpha1.WorkerPool, seconds int32) { httpTimeout(seconds)(p) },
		"stream": func(p *v1alpha1.WorkerPool, seconds int32) {
			p.Spec.Handler = v1alpha1.HandlerSpec{Stream: &v1alpha1.StreamHandlerSpec{TimeoutSeconds: seconds}}
		},
		"command": func(p *v1alpha1.WorkerPool, seconds int32) {
			p.Spec.Handler = v1alpha1.HandlerSpec{Command: &v1alpha1.CommandHandlerSpec{Argv: []string{"pack"}, TimeoutSeconds: seconds}}
		},
		"drain": func(p *v1alpha1.WorkerPool, seconds int32) { p.Spec.Drain.TimeoutSeconds = max(seconds, 120) },
		"within the template's grace period": func(p *v1alpha1.WorkerPool, seconds int32) {
			httpTimeout(seconds)(p)
			p.Spec.Template.Spec.TerminationGracePeriodSeconds = ptr.To[int64](20000)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := drainSite(t, func(p *v1alpha1.WorkerPool) { timeout(p, 60) })
			for _, seconds := range []int32{60, 120, 14400} {
				s.wantProblems()
				s.edit("packers", func(p *v1alpha1.WorkerPool) { timeout(p, seconds) })
				s.settle("packers")
			}
			s.wantProblems(v1alpha1.ReasonGracePeriodTooShort)
			s.wantCondition(v1alpha1.ConditionDrainCoversJobs, "False GracePeriodTooShort: the pool's timeouts allow a job 14400 s")
			s.wantCondition(v1alpha1.ConditionDrainCoversJobs, "120 s on 1 worker")
			s.wantCondition(v1alpha1.ConditionDrainCoversJobs, "`workpulling rollout restart packers -n shop`")
			s.image("packers", "new")
			s.settle("packers")
			s.wantCondition(v1alpha1.ConditionDrainCoversJobs, "True")
			s.wantProblems()
		})
	}
}

func TestAGracePeriodCutAtAdmissionHasARemedyThatWorks(t *testing.T) {
	s := drainSite(t, httpTimeout(60))
	s.refuse = func(pod *corev1.Pod) error {
		pod.Spec.TerminationGracePeriodSeconds = ptr.To[int64](25)
		return nil
	}
	s.settle("packers")
	s.wantCondition(v1alpha1.ConditionDrainCoversJobs, "cut the grace period to 25 s")
	s.wantCondition(v1alpha1.ConditionDrainCoversJobs, "spec.drain.timeoutSeconds to 12 s")
	s.edit("packers", httpTimeout(12))
	s.settle("packers")
	s.wantCondition(v1alpha1.ConditionDrainCoversJobs, "True")
}

func TestTheRemedyForAShortGracePeriodFollowsTheRollout(t *testing.T) {
	const wait = "drain their nodes only after the workers have been replaced"
	for name, tc := range map[string]struct {
		worker *workerBuilder
		paused v1alpha1.Switch
		want   string
	}{
		"outdated":         {worker: make1("a").old(), want: wait},
		"outdated, paused": {make1("a").old(), v1alpha1.SwitchEnabled, wait + "; the pool is paused, so first run `workpulling rollout resume packers -n shop`"},
		"draining a job":   {worker: make1("a").busy(1).marked(1), want: wait},
		"being deleted":    {worker: make1("a").terminating()},
	} {
		o := observed(snapshotOf(1, tc.worker))
		o.pool.Spec.Paused, o.pool.Spec.Drain.TimeoutSeconds = tc.paused, 3600
		o.snapshot.Workers[0].pod.Spec.TerminationGracePeriodSeconds = ptr.To[int64](150)
		if diff := cmp.Diff(tc.want, o.shortGracePeriods().Remedy); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestContradictionsOfTheDrainAreNamed(t *testing.T) {
	sleep := func(seconds int64, grace *int64) func(*observation) {
		return func(o *observation) {
			spec := &o.pool.Spec.Template.Spec
			spec.TerminationGracePeriodSeconds = grace
			spec.Containers[0].Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: seconds}}}
		}
	}
	for name, tc := range map[string]struct {
		change func(*observation)
		want   string
	}{
		"none":                          {func(*observation) {}, ""},
		"a hook that sleeps a little":   {sleep(10, nil), ""},
		"a hook that sleeps for long":   {sleep(60, nil), "container app sleeps for 60 s after the drain of up to 120 s, and the pod is killed after 150 s"},
		"a hook that has time to sleep": {sleep(60, ptr.To[int64](300)), ""},
	} {
		t.Run(name, func(t *testing.T) {
			o := observed(snapshotOf(1, make1("a")))
			tc.change(o)
			status, _ := makeStatus(o, flowstate.Problem{})
			c := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionProgressing)
			if c.Reason != v1alpha1.ReasonStable || !strings.Contains(c.Message, tc.want) || (c.Message == "") != (tc.want == "") {
				t.Errorf("Progressing is %s: %q, want a text with %q", c.Reason, c.Message, tc.want)
			}
		})
	}
}
