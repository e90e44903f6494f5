package rollout

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestUndoRestoresTheAddressAndKeepsOtherHandlerSettings(t *testing.T) {
	for want, tc := range map[string]struct {
		handler v1alpha1.HandlerSpec
		command string
	}{
		`{"port":7000,"path":"/v1","timeoutSeconds":9}`: {
			v1alpha1.HandlerSpec{HTTP: &v1alpha1.HTTPHandlerSpec{Port: 9000, Path: "/v2", TimeoutSeconds: 9}}, "null",
		},
		`{"argv":["old"],"timeoutSeconds":9,"drainSignal":"SIGUSR1"}`: {
			v1alpha1.HandlerSpec{Command: &v1alpha1.CommandHandlerSpec{TimeoutSeconds: 9, DrainSignal: "SIGUSR1"}}, `["old"]`,
		},
	} {
		var to appsv1.ControllerRevision
		to.Data.Raw = []byte(`{"template":{},"flows":[],"command":` + tc.command + `}`)
		to.Annotations = map[string]string{v1alpha1.AnnotationHTTPHandler: `{"port":7000,"path":"/v1"}`}
		patch, err := UndoPatch(&v1alpha1.WorkerPool{Spec: v1alpha1.WorkerPoolSpec{Handler: tc.handler}}, &to)
		if err != nil || !strings.Contains(string(patch), want) {
			t.Errorf("got %s and %v, want %s in it", patch, err, want)
		}
	}
}
