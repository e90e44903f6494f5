package pool

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/features"
)

func TestSettingsThatAReleasedSidecarIgnoresRollTheRuntime(t *testing.T) {
	handler := func(http v1alpha1.HTTPHandlerSpec) v1alpha1.WorkerPoolSpec {
		return v1alpha1.WorkerPoolSpec{Handler: v1alpha1.HandlerSpec{HTTP: &http}}
	}
	for name, tc := range map[string]struct {
		spec v1alpha1.WorkerPoolSpec
		want bool
	}{
		"no HTTP handler": {},
		"defaults":        {handler(v1alpha1.HTTPHandlerSpec{}), false},
		"job limit":       {v1alpha1.WorkerPoolSpec{MaxJobsPerWorker: 1}, true},
		"rejectStatuses":  {handler(v1alpha1.HTTPHandlerSpec{RejectStatuses: &[]int32{400}}), true},
		"delayStatuses":   {handler(v1alpha1.HTTPHandlerSpec{DelayStatuses: &[]int32{503}}), true},
	} {
		rolls := func(runtime, capabilities string) bool {
			var pod corev1.Pod
			pod.Annotations = map[string]string{v1alpha1.AnnotationRuntimeRevision: runtime, features.Annotation: capabilities}
			worker := new(Reconciler).worker(&v1alpha1.WorkerPool{Spec: tc.spec}, &pod, &poolState{}, time.Time{})
			return Snapshot{RuntimeRevision: "new"}.outdated(worker)
		}
		if got := rolls("old", ""); got != tc.want {
			t.Errorf("%s: a released worker rolls: %t, want %t", name, got, tc.want)
		}
		if rolls("old", features.OfNewWorkers) || rolls("old", "later,"+features.OfNewWorkers) {
			t.Errorf("%s: a worker that supports the setting rolls", name)
		}
		if rolls("new", "") {
			t.Errorf("%s: a worker rolls to the runtime that it has", name)
		}
	}
}
