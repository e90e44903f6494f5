package podbuilder

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func commandPool(timeoutSeconds int32, argv ...string) *v1alpha1.WorkerPool {
	pool := makePool()
	pool.Spec.Handler = v1alpha1.HandlerSpec{Command: &v1alpha1.CommandHandlerSpec{Argv: argv, TimeoutSeconds: timeoutSeconds}}
	return pool
}

func TestTheLauncherIsTheEntrypointOfTheApp(t *testing.T) {
	launched := []string{runtimeconfig.LauncherBin, "wc", "$(MODE)"}
	for name, tc := range map[string]struct {
		containers []corev1.Container
		want       [][]string
	}{
		"the only container": {[]corev1.Container{{Name: "tool"}}, [][]string{launched}},
		"the one named app":  {[]corev1.Container{{Name: "model", Args: []string{"serve"}}, {Name: "app"}}, [][]string{{"serve"}, launched}},
	} {
		t.Run(name, func(t *testing.T) {
			pool := commandPool(7, "wc", "$(MODE)")
			pool.Spec.Template.Spec.Containers = tc.containers
			pod, err := WorkerPod(pool, "runtime", "worker")
			if err != nil {
				t.Fatal(err)
			}
			var got [][]string
			for _, c := range pod.Spec.Containers {
				got = append(got, append(c.Command, c.Args...))
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("command lines (-want +got):\n%s", diff)
			}
			if got := pod.Spec.InitContainers[0].Args[0]; got != "install-launcher" {
				t.Errorf("the init container runs %s", got)
			}
			if doc := WorkerDocument(pool); doc.Handler != runtimeconfig.HandlerStream || doc.HandlerTimeoutSec != 7 {
				t.Errorf("document: %+v", doc)
			}
		})
	}
}

func TestArgvIsPartOfTheRevisionAndTheTimeoutIsNot(t *testing.T) {
	hash := func(pool *v1alpha1.WorkerPool) string {
		revision, err := WorkerRevision(pool)
		if err != nil {
			t.Fatal(err)
		}
		return revision
	}
	base := hash(commandPool(7, "wc"))
	if hash(makePool()) == base || hash(commandPool(7, "wc", "-l")) == base {
		t.Error("another command has the same revision")
	}
	if hash(commandPool(8, "wc")) != base {
		t.Error("another timeout has another revision")
	}
}
