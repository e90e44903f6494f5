package helm

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
)

// flagsOf are the flags of the operator that have a prefix, as the chart renders them with values.
func flagsOf(t *testing.T, prefix string, values map[string]any) (flags []string) {
	t.Helper()
	for _, object := range render(t, operator, odd.with(values)) {
		if object.GetKind() != "Deployment" {
			continue
		}
		for _, c := range typed[appsv1.Deployment](t, object).Spec.Template.Spec.Containers {
			flags = append(flags, c.Args...)
		}
	}
	return slices.DeleteFunc(flags, func(arg string) bool { return !strings.HasPrefix(arg, prefix) })
}

func TestTheLimitOfRolloutsReachesTheOperator(t *testing.T) {
	if got := flagsOf(t, "--max-concurrent-rollouts", nil); len(got) != 0 {
		t.Errorf("by default %v", got)
	}
	want := []string{"--max-concurrent-rollouts=1000000"}
	if got := flagsOf(t, "--max-concurrent-rollouts", map[string]any{"maxConcurrentRollouts": 1000000}); !slices.Equal(got, want) {
		t.Errorf("flags %v, want %v", got, want)
	}
}

func TestNodeAutoscalersNeedNotBeTold(t *testing.T) {
	if got := flagsOf(t, "--safe-to-evict", nil); len(got) != 0 {
		t.Errorf("by default %v", got)
	}
	if got := flagsOf(t, "--safe-to-evict", map[string]any{"safeToEvict": false}); !slices.Equal(got, []string{"--safe-to-evict=false"}) {
		t.Errorf("flags %v", got)
	}
}

func TestTheSpreadOfWorkersCanBeChosen(t *testing.T) {
	for value, want := range map[string][]string{"Auto": nil, "Never": {"--worker-spread=Never"}} {
		if got := flagsOf(t, "--worker-spread", map[string]any{"workerSpread": value}); !slices.Equal(got, want) {
			t.Errorf("%s: flags %v", value, got)
		}
	}
}
