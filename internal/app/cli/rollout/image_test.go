package rollout

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestImageOperations(t *testing.T) {
	for name, c := range map[string]struct {
		containers string
		images     map[string]string
		want       []operation
		failure    string
	}{
		"the only container": {"main", map[string]string{"": "new"}, []operation{{"add", "/spec/template/spec/containers/0/image", "new"}}, ""},
		"the app":            {"proxy app", map[string]string{"": "new"}, []operation{{"add", "/spec/template/spec/containers/1/image", "new"}}, ""},
		"only what differs":  {"app", map[string]string{"app": "old", "setup": "new"}, []operation{{"add", "/spec/template/spec/initContainers/0/image", "new"}}, ""},
		"no app":             {"a b", map[string]string{"": "new"}, nil, "one of a, b, setup"},
	} {
		pool := &v1alpha1.WorkerPool{}
		spec := &pool.Spec.Template.Spec
		spec.InitContainers = []corev1.Container{{Name: "setup", Image: "old"}}
		for container := range strings.FieldsSeq(c.containers) {
			spec.Containers = append(spec.Containers, corev1.Container{Name: container, Image: "old"})
		}
		got, _, err := imageOperations(pool, c.images)
		if diff := cmp.Diff(c.want, got); diff != "" || (err == nil) != (c.failure == "") || err != nil && !strings.Contains(err.Error(), c.failure) {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
}
