package helm

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

func TestRuntimeImageTurnsTheBuiltSidecarImageOff(t *testing.T) {
	for runtimeImage, want := range map[string]bool{"": true, "r.invalid/w:1": false} {
		objects := render(t, operator, odd.with(map[string]any{"runtimeImage": runtimeImage}))
		c := typed[appsv1.Deployment](t, ofKind(objects, "Deployment")[0]).Spec.Template.Spec.Containers[0]
		if got := slices.Contains(c.Env, corev1.EnvVar{Name: "WORKPULLING_OPERATOR_IMAGE", Value: c.Image}); got != want {
			t.Errorf("with runtimeImage %q, the variables are %v", runtimeImage, c.Env)
		}
	}
}

func TestSidecarImageIsAFlagOnlyIfSet(t *testing.T) {
	for image, want := range map[string][]string{"": {}, "r.invalid/w:s": {"--sidecar-image=r.invalid/w:s"}} {
		if diff := cmp.Diff(want, flagsOf(t, "--sidecar-image", map[string]any{"sidecarImage": image})); diff != "" {
			t.Errorf("flags (-want +got):\n%s", diff)
		}
	}
}
