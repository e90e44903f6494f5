package helm

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// monitoring turns on the objects of one key of the value metrics, with the label that selects them.
func monitoring(key string) map[string]any {
	return map[string]any{"metrics": map[string]any{key: map[string]any{"enabled": true, "labels": map[string]any{"release": "stack"}}}}
}

func TestPodMonitorsAreThoseOfConfig(t *testing.T) {
	configured, err := decode(readFile(t, "config", "prometheus", "podmonitors.yaml"))
	if err != nil || len(configured) != 3 {
		t.Fatalf("%d monitors: %v", len(configured), err)
	}
	objects := render(t, operator, odd.with(monitoring("podMonitor")))
	for _, want := range configured {
		got := find(t, objects, "PodMonitor", "zx-9-"+want.GetName())
		if diff := cmp.Diff(want.Object["spec"], got.Object["spec"]); diff != "" {
			t.Errorf("%s (-configured +chart):\n%s", want.GetName(), diff)
		}
		if got.GetLabels()["release"] != "stack" {
			t.Errorf("%s has the labels %v", got.GetName(), got.GetLabels())
		}
	}
}

func TestPodMonitorsOfANamespacedInstallKeepToItsNamespaces(t *testing.T) {
	values := monitoring("podMonitor")
	values["watchNamespaces"] = []any{"shop", "123"}
	objects := render(t, operator, odd.with(values))
	for _, name := range []string{"zx-9-workpulling-producers", "zx-9-workpulling-workers"} {
		got, _, _ := unstructured.NestedMap(find(t, objects, "PodMonitor", name).Object, "spec", "namespaceSelector")
		if diff := cmp.Diff(map[string]any{"matchNames": []any{"shop", "123"}}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestTheScalerHasAPodMonitor(t *testing.T) {
	objects := render(t, operator, odd.with(scaled(kedaToo, monitoring("podMonitor"))))
	got, _, _ := unstructured.NestedStringMap(find(t, objects, "PodMonitor", "zx-9-workpulling-scaler").Object, "spec", "selector", "matchLabels")
	want, _, _ := unstructured.NestedStringMap(find(t, objects, "Deployment", "zx-9-workpulling-scaler").Object, "spec", "selector", "matchLabels")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("selectors (-Deployment +PodMonitor):\n%s", diff)
	}
}

func TestServiceMonitorReadsNoFileAndKeepsOurLabels(t *testing.T) {
	objects := render(t, operator, odd.with(monitoring("serviceMonitor")))
	const reader = "zx-9-workpulling-metrics-reader"
	got, _, _ := unstructured.NestedSlice(find(t, objects, "ServiceMonitor", "zx-9-workpulling").Object, "spec", "endpoints")
	want := []any{map[string]any{
		"port": "metrics", "scheme": "https", "interval": "30s", "honorLabels": true,
		"authorization": map[string]any{"credentials": map[string]any{"name": reader, "key": "token"}},
		"tlsConfig": map[string]any{
			"serverName": "zx-9-workpulling-metrics.quite-odd.svc",
			"ca":         map[string]any{"configMap": map[string]any{"name": "workpulling-ca", "key": "operator-ca.crt"}},
		},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("endpoints (-want +got):\n%s", diff)
	}

	token := typed[corev1.Secret](t, find(t, objects, "Secret", reader))
	account := find(t, objects, "ServiceAccount", token.Annotations[corev1.ServiceAccountNameKey])
	if token.Type != corev1.SecretTypeServiceAccountToken {
		t.Errorf("the Secret has type %s", token.Type)
	}
	var rights []rbacv1.PolicyRule
	for _, object := range ofKind(objects, "ClusterRoleBinding") {
		if binding := typed[rbacv1.ClusterRoleBinding](t, object); binding.Subjects[0].Name == account.GetName() {
			rights = append(rights, typed[rbacv1.ClusterRole](t, find(t, objects, "ClusterRole", binding.RoleRef.Name)).Rules...)
		}
	}
	if diff := cmp.Diff([]rbacv1.PolicyRule{{NonResourceURLs: []string{"/metrics"}, Verbs: []string{"get"}}}, rights); diff != "" {
		t.Errorf("the token's rights (-want +got):\n%s", diff)
	}
}

func TestRulesAreThoseOfConfig(t *testing.T) {
	objects := render(t, operator, odd.with(monitoring("prometheusRule")))
	for _, name := range []string{"certificates", "jobs"} {
		configured, err := decode(readFile(t, "config", "prometheus", name+".yaml"))
		if err != nil {
			t.Fatal(err)
		}
		got := find(t, objects, "PrometheusRule", "zx-9-workpulling-"+name)
		if diff := cmp.Diff(configured[0].Object["spec"], got.Object["spec"]); diff != "" {
			t.Errorf("%s; run hack/charts.sh (-configured +chart):\n%s", name, diff)
		}
	}
}

func TestDashboardIsLabelledForGrafana(t *testing.T) {
	for want, labels := range map[string]map[string]any{"1": {}, "ops": {"grafana_dashboard": "ops"}} {
		objects := render(t, operator, odd.with(map[string]any{"metrics": map[string]any{"dashboard": map[string]any{
			"enabled": true, "labels": labels, "annotations": map[string]any{"grafana_folder": "Jobs"},
		}}}))
		got := typed[corev1.ConfigMap](t, find(t, objects, "ConfigMap", "zx-9-workpulling-dashboard"))
		if got.Labels["grafana_dashboard"] != want || got.Annotations["grafana_folder"] != "Jobs" {
			t.Errorf("labels %v, annotations %v", got.Labels, got.Annotations)
		}
		text := strings.TrimSpace(got.Data["workpulling.json"])
		if !json.Valid([]byte(text)) || text != strings.TrimSpace(readFile(t, "charts", operator, "files", "dashboard.json")) {
			t.Error("the ConfigMap does not hold files/dashboard.json unchanged")
		}
	}
}
