package gitops

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/test/gitops/internal/argocd"
)

// installedChecks applies config/argocd to an argocd-cm that has a setting of its own.
func installedChecks(t *testing.T) argocd.Checks {
	t.Helper()
	built := build(t, "argocd", "", `{apiVersion: v1, kind: ConfigMap, metadata: {name: argocd-cm}, data: {timeout.reconciliation: 60s}}`)
	checks := built.GetByIndex(0).GetDataMap()
	if checks["timeout.reconciliation"] != "60s" {
		t.Errorf("the patch dropped a setting: %q", checks)
	}
	return checks
}

// The specs in test/integration/operator/gitops_test.go cover the statuses that the operator writes.
func TestHealthChecks(t *testing.T) {
	const ready = `{type: Ready, status: "True", reason: Serving}`
	observed := func(conditions string) string { return `{observedGeneration: 2, conditions: [` + conditions + `]}` }
	unobserved := argocd.Health{Status: "Progressing", Message: "Waiting for the operator to observe the spec"}
	checks := installedChecks(t)
	for name, c := range map[string]struct {
		status string
		want   argocd.Health
	}{
		"no status":         {`null`, unobserved},
		"an old generation": {`{observedGeneration: 1, conditions: [` + ready + `]}`, unobserved},
		"no conditions":     {`{observedGeneration: 2}`, argocd.Health{Status: "Progressing", Message: "Waiting for the Ready condition"}},
		"ready":             {observed(ready), argocd.Health{Status: "Healthy", Message: "Serving"}},
		"not ready": {
			observed(`{type: Ready, status: Unknown, reason: ProducerSilent, message: "100% silent"}`),
			argocd.Health{Status: "Progressing", Message: "ProducerSilent: 100% silent"},
		},
		"reconciling while ready": {
			observed(ready + `, {type: Reconciling, status: "True", reason: RollingOut, message: ""}`),
			argocd.Health{Status: "Progressing", Message: "RollingOut"},
		},
		"stalled": {
			observed(ready + `, {type: Stalled, status: "True", reason: TemplateInvalid}`),
			argocd.Health{Status: "Degraded", Message: "TemplateInvalid"},
		},
		"suspended": {observed(`{type: Ready, status: "True", reason: Suspended}`), argocd.Health{Status: "Suspended", Message: "Suspended"}},
		"paused": {
			observed(ready + `, {type: Progressing, status: "False", reason: Paused}`),
			argocd.Health{Status: "Suspended", Message: "Paused"},
		},
	} {
		for _, kind := range []string{"WorkPullingFlow", "WorkerPool", "JobSource"} {
			object := new(unstructured.Unstructured)
			must(t, yaml.Unmarshal([]byte(`{apiVersion: workpulling.dev/v1alpha1, kind: `+kind+`, metadata: {generation: 2}, status: `+c.status+`}`), object))
			got, err := checks.Health(object)
			if diff := cmp.Diff(c.want, got); err != nil || diff != "" {
				t.Errorf("%s, %s: error %v, health (-want +got):\n%s", kind, name, err, diff)
			}
		}
	}
}
