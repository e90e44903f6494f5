package podhealth

import (
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func builtPod(role string) *corev1.Pod {
	sized := func(name, request, limit string) corev1.Container {
		return corev1.Container{Name: name, Resources: corev1.ResourceRequirements{
			Requests: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(request)},
			Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(limit)},
		}}
	}
	pod := &corev1.Pod{Spec: corev1.PodSpec{
		InitContainers: []corev1.Container{
			sized(runtimeconfig.ContainerInstall, "64Mi", "512Mi"), sized(runtimeconfig.ContainerSidecar, "64Mi", "512Mi"), sized("migrate", "8Mi", "16Mi"),
		},
		Containers: []corev1.Container{sized("app", "1Gi", "2Gi")},
	}}
	pod.Labels = map[string]string{v1alpha1.LabelRole: role}
	return pod
}

func forbidden(text string) error {
	return apierrors.NewForbidden(schema.GroupResource{Resource: "things"}, "x", errors.New(text))
}

func TestRefusalNamesTheField(t *testing.T) {
	const (
		runtime = "spec.runtime.resources"
		migrate = "spec.template.spec.initContainers[name=migrate].resources"
		app     = "spec.template.spec.containers[name=app].resources"
		all     = runtime + " and " + migrate + " and " + app
	)
	aboveDefaultLimit := apierrors.NewInvalid(schema.GroupKind{Kind: "Pod"}, "x", field.ErrorList{
		field.Invalid(field.NewPath("spec", "initContainers").Index(2).Child("resources", "requests"), "1", "must be less than or equal to cpu limit"),
	})
	for name, tc := range map[string]struct {
		err        error
		producer   bool
		wantSuffix string
	}{
		"runtime lacks a limit": {err: forbidden("failed quota: q: must specify limits.cpu for: workpulling-install,workpulling-sidecar"), wantSuffix: "set these in " + runtime},
		"two lack something":    {err: forbidden("failed quota: q: must specify limits.cpu for: app; requests.cpu for: migrate"), wantSuffix: "in " + migrate + " and " + app},
		"producer app":          {err: forbidden("failed quota: q: must specify cpu for: app"), producer: true, wantSuffix: "in spec.producer.template.spec.containers[name=app].resources"},
		"injected container":    {err: forbidden("failed quota: q: must specify cpu for: proxy"), wantSuffix: "add a LimitRange with defaults"},
		"worker count":          {err: forbidden("exceeded quota: q, requested: cpu=1,pods=1, used: pods=2"), wantSuffix: "spec.replicas or spec.update.maxSurge"},
		"producer count":        {err: forbidden("exceeded quota: q, requested: count/pods=1, used: count/pods=2"), producer: true, wantSuffix: "raise the quota"},
		"memory in total":       {err: forbidden("exceeded quota: q, requested: limits.memory=3Gi, used: limits.memory=0"), wantSuffix: "lower " + all},
		"maximum":               {err: forbidden("maximum memory usage per Container is 1Gi, but limit is 2Gi"), wantSuffix: "correct " + app},
		"minimum":               {err: forbidden("minimum memory usage per Container is 32Mi, but request is 8Mi"), wantSuffix: "correct " + migrate},
		"ratio, in a list":      {err: forbidden("[memory max limit to request ratio per Container is 4, but provided ratio is 8.000000]"), wantSuffix: "correct " + runtime},
		"bound on the pod":      {err: forbidden("maximum memory usage per Pod is 1Gi, but limit is 3Gi"), wantSuffix: "correct " + all},
		"above a default limit": {err: aboveDefaultLimit, wantSuffix: "correct " + migrate},
		"no PriorityClass":      {err: forbidden("no PriorityClass with name high was found"), producer: true, wantSuffix: "create the class or correct spec.producer.template.spec.priorityClassName"},
		"no RuntimeClass":       {err: forbidden(`pod rejected: RuntimeClass "kata" not found`), wantSuffix: "create the class or correct spec.template.spec.runtimeClassName"},
		"another policy":        {err: forbidden("violates PodSecurity"), producer: true, wantSuffix: "correct spec.producer"},
	} {
		t.Run(name, func(t *testing.T) {
			role := v1alpha1.RoleWorker
			if tc.producer {
				role = v1alpha1.RoleProducer
			}
			if got := Refusal(tc.err, builtPod(role)).Message(); !strings.HasSuffix(got, tc.wantSuffix) {
				t.Errorf("got %q, want the suffix %q", got, tc.wantSuffix)
			}
		})
	}
}

func TestClaimRefusalTellsTheCausesApart(t *testing.T) {
	for text, want := range map[string]struct {
		reason    string
		namesSize bool
	}{
		"only dynamically provisioned pvc can be resized":                          {v1alpha1.ReasonVolumeResizeRefused, false},
		"maximum storage usage per PersistentVolumeClaim is 1Gi":                   {v1alpha1.ReasonVolumeResizeRefused, true},
		"exceeded quota: q, requested: requests.storage=9Gi":                       {v1alpha1.ReasonQuotaExceeded, true},
		"exceeded quota: q, requested: persistentvolumeclaims=1":                   {v1alpha1.ReasonQuotaExceeded, false},
		`User "operator" cannot patch resource "persistentvolumeclaims"`:           {v1alpha1.ReasonReconcileFailed, false},
		"cannot set an ownerRef on a resource you can't delete: no RBAC rule fits": {v1alpha1.ReasonReconcileFailed, false},
	} {
		got := ClaimRefusal(forbidden(text), v1alpha1.ReasonVolumeResizeRefused)
		if got.Reason != want.reason || strings.Contains(got.Message(), "spec.queue.local.size") != want.namesSize {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
}

func FuzzRefusal(f *testing.F) {
	f.Add("failed quota: q: must specify limits.cpu for: app; cpu for: a,b")
	f.Add("[maximum memory usage per Container is 1Gi, cpu max limit to request ratio per Container is 2.5]")
	pod := builtPod(v1alpha1.RoleWorker)
	f.Fuzz(func(t *testing.T, text string) {
		if got := Refusal(forbidden(text), pod); got.Reason == "" || got.Message() == "" {
			t.Errorf("got %+v", got)
		}
	})
}

func TestRuntimeBlocked(t *testing.T) {
	waiting := func(reason string) corev1.ContainerState {
		return corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}
	}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	for name, tc := range map[string]struct {
		install, runtime, app corev1.ContainerState
		restarts              int32
		want                  bool
	}{
		"starting":            {runtime: waiting("ContainerCreating")},
		"no runtime image":    {install: waiting("ImagePullBackOff"), runtime: waiting("PodInitializing"), want: true},
		"the runtime crashes": {runtime: waiting("CrashLoopBackOff"), restarts: 3, want: true},
		"the app crashes":     {runtime: running, app: waiting("CrashLoopBackOff")},
	} {
		pod := &corev1.Pod{Status: corev1.PodStatus{
			InitContainerStatuses: []corev1.ContainerStatus{
				{Name: runtimeconfig.ContainerInstall, State: tc.install}, {Name: runtimeconfig.ContainerSidecar, State: tc.runtime, RestartCount: tc.restarts},
			},
			ContainerStatuses: []corev1.ContainerStatus{{Name: "app", State: tc.app}},
		}}
		if got := RuntimeBlocked(pod); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
