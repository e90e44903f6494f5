package pool

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func TestFailuresAreNamedUntilAfterRecovery(t *testing.T) {
	now := metav1.Now()
	exited := func(code int32, reason string) corev1.ContainerState {
		return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code, Reason: reason, FinishedAt: now}}
	}
	app := func(state, last corev1.ContainerState) corev1.PodStatus {
		return corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "app", State: state, LastTerminationState: last}}}
	}
	failed := func(reason, message string) corev1.PodStatus {
		return corev1.PodStatus{Phase: corev1.PodFailed, Reason: reason, Message: message}
	}
	target := func(reason string) corev1.PodStatus {
		return corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: reason}}}
	}
	oom, none := exited(137, "OOMKilled"), corev1.ContainerState{}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	backOff := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
	for name, tc := range map[string]struct {
		status       corev1.PodStatus
		deleted      bool
		reason, text string
	}{
		"killed":           {app(oom, none), false, "PodsFailing", "out of memory"},
		"backing off":      {app(backOff, oom), false, "PodsFailing", "limits.memory"},
		"loading again":    {app(running, oom), false, "PodsFailing", "out of memory"},
		"load crashed":     {app(running, exited(1, "Error")), false, "PodsFailing", "exit code 1"},
		"node pressure":    {failed("Evicted", "low on memory"), false, "PodEvicted", "low on memory"},
		"node drain":       {target("EvictionByEvictionAPI"), true, "PodEvicted", "EvictionAPI"},
		"preempted":        {target("PreemptionByScheduler"), true, "PodEvicted", "priorityClassName"},
		"no device":        {failed("UnexpectedAdmissionError", "no healthy devices"), false, "PodRejected", "no healthy devices"},
		"full disk":        {failed("Evicted", "Pod was rejected: DiskPressure"), false, "PodRejected", "DiskPressure"},
		"scaled down":      {status: app(exited(143, "Error"), none), deleted: true},
		"eviction dropped": {status: target("EvictionByEvictionAPI")},
	} {
		t.Run(name, func(t *testing.T) {
			o := observed(snapshotOf(2, make1("a").unready(), make1("b")))
			o.now, o.failures = now.Time, workerFailures{}
			w := &o.snapshot.Workers[0]
			w.pod.Status, w.Terminating, w.Terminal = tc.status, tc.deleted, tc.status.Phase == corev1.PodFailed
			if tc.deleted {
				w.pod.DeletionTimestamp = &now
			}
			expect := func(ready, disrupted string) {
				t.Helper()
				o.failures.update(o)
				o.pool.Status, _ = makeStatus(o, flowstate.Problem{})
				got := make([]string, 3)
				for i, kind := range []string{"Ready", "WorkersDisrupted", "Stalled"} {
					if c := meta.FindStatusCondition(o.pool.Status.Conditions, kind); c != nil {
						got[i] = c.Reason
					}
				}
				if diff := cmp.Diff([]string{ready, disrupted, ""}, got); diff != "" {
					t.Fatalf("reasons (-want +got):\n%s", diff)
				}
				problems := flowstate.OfStatus(o.pool.Status.Problems)
				if disrupted != "" && !strings.Contains(problems[len(problems)-1].Message(), tc.text) {
					t.Errorf("problems are %v, want one with %q", problems, tc.text)
				}
			}
			if tc.reason == "" {
				expect("WorkersUnready", "")
				return
			}
			expect(tc.reason, tc.reason)
			o.snapshot, o.now = observed(snapshotOf(2, make1("b"), make1("c"))).snapshot, o.now.Add(time.Minute)
			expect("WorkersReady", tc.reason)
			o.snapshot.Desired++
			expect("WorkersUnready", tc.reason)
			o.now = o.now.Add(failureShownFor)
			expect("WorkersUnready", "")
		})
	}
}

func TestAMissingClaimTemplateIsNamed(t *testing.T) {
	o := observed(snapshotOf(1, make1("a").pending().age(time.Second)))
	w := &o.snapshot.Workers[0]
	w.pod.CreationTimestamp = metav1.NewTime(o.now)
	w.pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: new("one-gpu")}}
	if got := o.problem(flowstate.Problem{}); got.Found() {
		t.Errorf("a new pod has the problem %v", got)
	}
	if got := newSite(t, packers()).r.requeueAfter(o, &applyResult{}, 0); got != claimTime-time.Second {
		t.Errorf("the next reconcile is in %s", got)
	}
	w.Age = claimTime
	if got := o.problem(flowstate.Problem{}); !strings.Contains(got.Cause, "ResourceClaimTemplate one-gpu") {
		t.Errorf("the problem is %v", got)
	}
	early := o.startFailureOf(*w)
	o.now = o.now.Add(progressDeadline + time.Second)
	if late := o.startFailureOf(*w); early.Found() || late.Reason != v1alpha1.ReasonPodConfigInvalid {
		t.Errorf("the revision fails with %v at first, and with %v after the deadline", early, late)
	}
}

func TestAnUnreadySecondContainerIsNamed(t *testing.T) {
	o := observed(snapshotOf(1, make1("a").unready()))
	started := func(name string, ready bool) corev1.ContainerStatus {
		return corev1.ContainerStatus{Name: name, Ready: ready, Started: new(true), State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}
	}
	o.snapshot.Workers[0].pod.Status = corev1.PodStatus{
		InitContainerStatuses: []corev1.ContainerStatus{started(runtimeconfig.ContainerSidecar, false)},
		ContainerStatuses:     []corev1.ContainerStatus{started("app", true), started("model", false)},
	}
	if got, want := o.problem(flowstate.Problem{}).Cause, "pod a is not ready: container model fails its readiness probe"; got != want {
		t.Errorf("the cause is %q, want %q", got, want)
	}
}

func TestAKillByAStartupProbeIsStillNamedAfterRecovery(t *testing.T) {
	o := observed(snapshotOf(1, make1("a").unready()))
	o.failures = workerFailures{}
	pod, began := o.snapshot.Workers[0].pod, metav1.NewTime(o.now.Add(-30*time.Second))
	pod.Spec.Containers = []corev1.Container{{Name: "app", StartupProbe: &corev1.Probe{PeriodSeconds: 10, FailureThreshold: 3}}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "app", LastTerminationState: corev1.ContainerState{
		Terminated: &corev1.ContainerStateTerminated{Reason: "Completed", StartedAt: began, FinishedAt: metav1.NewTime(o.now)},
	}}}
	for _, ready := range []corev1.ConditionStatus{corev1.ConditionFalse, corev1.ConditionTrue} {
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: began}}
		o.failures.update(o)
		if got := o.recentFailure(); !strings.Contains(got.Cause, "startup probe within 30s") || !strings.Contains(got.Remedy, "failureThreshold") {
			t.Errorf("while Ready is %s, the failure is %v", ready, got)
		}
	}
	o.snapshot.Workers = nil
	o.failures.update(o)
	if got := o.recentFailure().Remedy; !strings.Contains(got, "failureThreshold") || strings.Contains(got, "kubectl logs") {
		t.Errorf("once the pod is gone, the remedy is %q", got)
	}
}
