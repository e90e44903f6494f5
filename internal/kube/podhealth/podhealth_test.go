package podhealth

import (
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func TestDiagnose(t *testing.T) {
	waiting := func(reason, message string) corev1.PodStatus {
		return corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{
			Name: "app", Image: "example.com/app:2", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}},
			LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 3, Reason: "Error"}},
		}}}
	}
	cases := map[string]struct {
		status     corev1.PodStatus
		deleted    bool
		wantReason string
		wantText   string
	}{
		"starting":       {status: waiting("ContainerCreating", "")},
		"image":          {status: waiting("ImagePullBackOff", "no such tag"), wantReason: v1alpha1.ReasonImagePullFailed, wantText: "no such tag"},
		"image, deleted": {status: waiting("ImagePullBackOff", "no such tag"), deleted: true},
		"config":         {status: waiting("CreateContainerConfigError", `secret "x" not found`), wantReason: v1alpha1.ReasonPodConfigInvalid, wantText: `"x"`},
		"crash loop":     {status: waiting("CrashLoopBackOff", ""), wantReason: v1alpha1.ReasonPodsFailing, wantText: "exit code 3"},
		"no room": {
			status: corev1.PodStatus{Conditions: []corev1.PodCondition{{
				Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, Message: "0/3 nodes",
			}}},
			wantReason: v1alpha1.ReasonUnschedulable, wantText: "0/3 nodes",
		},
		"ready": {status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{Namespace: "media", Name: "resize-1", Status: tc.status}
			if tc.deleted {
				pod.DeletionTimestamp = ptr.To(metav1.Now())
			}
			got := Diagnose(pod)
			if got.Reason != tc.wantReason || !strings.Contains(got.Message(), tc.wantText) {
				t.Errorf("got %+v, want reason %q and a message with %q", got, tc.wantReason, tc.wantText)
			}
		})
	}
}

func TestARuntimeWithoutTheLauncherIsNamed(t *testing.T) {
	for config, wantHint := range map[string]bool{"a-worker.b" + runtimeconfig.CommandConfigSuffix: true, "a-worker.b": false, "a-worker.command": false} {
		pod := &corev1.Pod{}
		pod.Spec.Volumes = []corev1.Volume{{
			Name:      "workpulling-config",
			ConfigMap: &corev1.ConfigMapVolumeSource{Name: config},
		}}
		pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{
			Name: runtimeconfig.ContainerInstall, Image: "runtime:1",
			State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
		}}
		if got := Diagnose(pod).Message(); strings.Contains(got, `"runtime:1" predates spec.handler.command`) != wantHint {
			t.Errorf("%s: %s", config, got)
		}
	}
}

func TestAFailedPullNamesTheImageOnceAndThePullSecrets(t *testing.T) {
	image := "r.example/w@sha256:" + strings.Repeat("ab", 32)
	said := strings.ReplaceAll(`Back-off pulling image "X": ErrImagePull: failed to pull and unpack image "X": failed to resolve reference "X": no basic auth credentials`, "X", image)
	got := Diagnose(&corev1.Pod{
		Namespace: "media", Name: "p",
		Spec: corev1.PodSpec{ImagePullSecrets: []corev1.LocalObjectReference{{Name: "a"}, {Name: "b"}}},
		Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{
			Name: "app", Image: image, State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff", Message: said}},
		}}},
	}).Message()
	const want = `pod p: image "r.example/w@sha256:abababababab..." of container app cannot be pulled: no basic auth credentials; ` +
		"check the image name, and that each pull secret (a, b) exists in namespace media and is valid"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestRefusal(t *testing.T) {
	pods := schema.GroupResource{Resource: "pods"}
	cases := map[string]struct {
		err        error
		want       string
		wantAnswer bool
	}{
		"quota": {apierrors.NewForbidden(pods, "x", errors.New("exceeded quota: small, requested: pods=1")), v1alpha1.ReasonQuotaExceeded, true},
		"account": {apierrors.NewForbidden(pods, "x", errors.New(`error looking up service account media/x: serviceaccount "x" not found`)),
			v1alpha1.ReasonServiceAccountNotFound, true},
		"pod security": {apierrors.NewForbidden(pods, "x", errors.New(`violates PodSecurity "restricted:latest"`)), v1alpha1.ReasonTemplateInvalid, true},
		"timeout":      {apierrors.NewTimeoutError("too slow", 1), v1alpha1.ReasonReconcileFailed, false},
		"broken line":  {errors.New("connection reset"), v1alpha1.ReasonReconcileFailed, false},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if got := Refusal(tc.err, &corev1.Pod{}); got.Reason != tc.want {
				t.Errorf("reason %q, want %q", got.Reason, tc.want)
			}
			if got := IsAnswer(tc.err); got != tc.wantAnswer {
				t.Errorf("IsAnswer %v, want %v", got, tc.wantAnswer)
			}
		})
	}
}

// Each try to make a pod bears another name; the message of a condition must not change with it.
func TestRefusalDoesNotNameThePod(t *testing.T) {
	pods := schema.GroupResource{Resource: "pods"}
	first := Refusal(apierrors.NewForbidden(pods, "resize-abc12", errors.New("exceeded quota: small, requested: pods=1")), &corev1.Pod{})
	second := Refusal(apierrors.NewForbidden(pods, "resize-xyz89", errors.New("exceeded quota: small, requested: pods=1")), &corev1.Pod{})
	if first != second || !strings.Contains(first.Message(), "exceeded quota: small") {
		t.Errorf("two tries are told apart:\n%s\n%s", first.Message(), second.Message())
	}
}

func TestRuntimeStartedAndAppSilent(t *testing.T) {
	pod := &corev1.Pod{}
	if RuntimeStarted(pod) {
		t.Error("a pod without statuses has started")
	}
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{
		Name: runtimeconfig.ContainerSidecar, Started: ptr.To(true), State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}}
	if _, silent := AppSilent(pod); !RuntimeStarted(pod) || silent {
		t.Error("want started, and no blame on an app that does not run")
	}
	started := time.Now().Truncate(time.Second)
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "app", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{
		StartedAt: metav1.NewTime(started),
	}}}}
	if since, silent := AppSilent(pod); !silent || !since.Equal(started) {
		t.Errorf("everything runs and the sidecar is not ready: the app is silent since it started, not %s (%t)", since, silent)
	}
}

func TestASidecarWithoutMemoryNamesItsLimitAndHoldsNoJobBeforeTheApp(t *testing.T) {
	killed := func(name string) []corev1.ContainerStatus {
		return []corev1.ContainerStatus{{
			Name: name, State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
			LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"}},
		}}
	}
	running := func(name string) []corev1.ContainerStatus {
		return []corev1.ContainerStatus{{Name: name, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	}
	const sidecar = runtimeconfig.ContainerSidecar
	for name, tc := range map[string]struct {
		sidecar, app          []corev1.ContainerStatus
		wantRemedy, wantHolds bool
	}{
		"before the app": {killed(sidecar), []corev1.ContainerStatus{{Name: "app"}}, true, false},
		"beside the app": {killed(sidecar), running("app"), true, true},
		"only the app":   {running(sidecar), killed("app"), false, true},
		"starting":       {running(sidecar), nil, false, true},
	} {
		pod := &corev1.Pod{Status: corev1.PodStatus{InitContainerStatuses: tc.sidecar, ContainerStatuses: tc.app}}
		if got := Diagnose(pod).Message(); strings.HasSuffix(got, runtimeconfig.MemoryRemedy) != tc.wantRemedy {
			t.Errorf("%s: message %q", name, got)
		}
		if got := MayHoldJobs(pod); got != tc.wantHolds {
			t.Errorf("%s: MayHoldJobs is %t", name, got)
		}
	}
}

func TestTheRemedyOfAnEvictionNamesTheLimit(t *testing.T) {
	for message, want := range map[string]string{
		`Usage of EmptyDir volume "scratch" exceeds the limit "5Mi". `: "sizeLimit",
		"The node was low on resource: memory. ":                       "requests and limits",
	} {
		got := disruption(&corev1.Pod{Status: corev1.PodStatus{Reason: "Evicted", Message: message}}).Remedy
		if !strings.Contains(got, want) {
			t.Errorf("%s: the remedy is %q, want one with %q", message, got, want)
		}
	}
}

func TestUnknownCRDsAreTransient(t *testing.T) {
	err := apierrors.NewForbidden(corev1.Resource("configmaps"), "f",
		errors.New("cannot set blockOwnerDeletion in this case because cannot find RESTMapping for APIVersion workpulling.dev/v1alpha1"))
	if p := WriteRefusal(err, v1alpha1.ReasonTemplateInvalid); p.Reason != v1alpha1.ReasonReconcileFailed || p.Severity != v1alpha1.SeverityTransient {
		t.Errorf("WriteRefusal() = %+v, want a transient ReconcileFailed", p)
	}
}
