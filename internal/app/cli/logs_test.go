package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func TestFollowingSurvivesRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	first, err := os.Create(path)
	must(err)
	defer first.Close()
	log := &rotatingLog{path: path}
	defer func() { _ = log.file.Close() }()
	write := func(text string) { _, err := first.WriteString(text); must(err) }
	for i, step := range []struct {
		do   func()
		want string
	}{
		{func() { write("one\ntw") }, "one\n"},
		{func() { write("o\n"); must(os.Rename(path, path+".1")) }, "two\n"},
		{func() { write("three\n"); must(os.WriteFile(path, []byte("four\n"), 0o600)) }, "three\n"},
		{func() {}, "four\n"},
		{func() {}, ""},
	} {
		step.do()
		if got, err := log.read(); got != step.want || err != nil {
			t.Errorf("read %d: %q, %v, want %q", i, got, err, step.want)
		}
	}
}

func TestLogsShowInitContainersUntilTheAppStarts(t *testing.T) {
	for _, c := range []struct {
		phase corev1.PodPhase
		flags logsFlags
		want  []corev1.ContainerStatus
	}{
		{corev1.PodPending, logsFlags{}, []corev1.ContainerStatus{{Name: "app"}, {Name: "download"}}},
		{corev1.PodRunning, logsFlags{}, []corev1.ContainerStatus{{Name: "app"}}},
		{corev1.PodPending, logsFlags{sidecar: true}, []corev1.ContainerStatus{{Name: runtimeconfig.ContainerSidecar}}},
	} {
		got := (&podLogs{logsFlags: &c.flags}).containers(&corev1.Pod{Status: corev1.PodStatus{
			Phase:                 c.phase,
			ContainerStatuses:     []corev1.ContainerStatus{{Name: "app"}},
			InitContainerStatuses: []corev1.ContainerStatus{{Name: "download"}, {Name: runtimeconfig.ContainerSidecar}},
		}})
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.phase, diff)
		}
	}
}
