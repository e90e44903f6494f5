package podbuilder

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestACommandStartsWithoutAnInitStepAndKeepsItsRevisions(t *testing.T) {
	pool := commandPool(7, "wc")
	before, err := WorkerPod(pool, "runtime", "worker")
	if err != nil {
		t.Fatal(err)
	}
	pod, err := Builder{Image: "runtime", HookInstallsLauncher: true}.WorkerPod(pool, "worker")
	if err != nil {
		t.Fatal(err)
	}
	if first := pod.Spec.InitContainers; len(first) != 1 || first[0].StartupProbe != nil || first[0].Lifecycle == nil {
		t.Errorf("want only the sidecar, with a hook and no startup probe: %+v", first)
	}
	if diff := cmp.Diff(before.ObjectMeta, pod.ObjectMeta); diff != "" {
		t.Errorf("metadata (-want +got):\n%s", diff)
	}
}
