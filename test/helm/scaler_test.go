package helm

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"
)

const slot = "v1beta1.external.metrics.k8s.io"

// scaled are values with a scaler, of external metrics unless it says otherwise.
func scaled(scaler map[string]any, more ...map[string]any) map[string]any {
	all := map[string]any{"enabled": true, "externalMetrics": "Enabled"}
	maps.Copy(all, scaler)
	values := map[string]any{"scaler": all}
	for _, m := range more {
		maps.Copy(values, m)
	}
	return values
}

var kedaToo = map[string]any{"keda": map[string]any{"enabled": true, "clientCASecret": "keda-ca", "from": []any{prometheus}}}

func scalerOf(t *testing.T, objects []*unstructured.Unstructured) *appsv1.Deployment {
	t.Helper()
	for _, object := range ofKind(objects, "Deployment") {
		if object.GetLabels()["app.kubernetes.io/component"] == "scaler" {
			return typed[appsv1.Deployment](t, object)
		}
	}
	t.Fatal("no scaler")
	return nil
}

func TestAScalerIsOffByDefault(t *testing.T) {
	for _, object := range render(t, operator, odd) {
		if strings.Contains(object.GetName(), "scaler") || object.GetKind() == "APIService" {
			t.Errorf("%s %s", object.GetKind(), object.GetName())
		}
	}
	for _, arg := range typed[appsv1.Deployment](t, ofKind(render(t, operator, odd), "Deployment")[0]).Spec.Template.Spec.Containers[0].Args {
		if strings.HasPrefix(arg, "--scaler") {
			t.Errorf("the operator has %s", arg)
		}
	}
}

// Every name that one object has of another is right, whatever the release is called.
func TestTheScalersNamesComeFromTheRelease(t *testing.T) {
	for name, r := range releases {
		t.Run(name, func(t *testing.T) {
			r = r.with(scaled(kedaToo, r.values))
			objects := render(t, operator, r)
			deployment := scalerOf(t, objects)
			pod := deployment.Spec.Template
			container := pod.Spec.Containers[0]
			account := []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: r.namespace, Name: pod.Spec.ServiceAccountName}}
			find(t, objects, "ServiceAccount", account[0].Name)

			service := typed[corev1.Service](t, find(t, objects, "Service", flag(t, container, "service")))
			if !labels.SelectorFromSet(service.Spec.Selector).Matches(labels.Set(pod.Labels)) {
				t.Error("the Service does not select the scaler")
			}
			for _, other := range ofKind(objects, "Service") {
				if other.GetName() != service.Name && labels.SelectorFromSet(typed[corev1.Service](t, other).Spec.Selector).Matches(labels.Set(pod.Labels)) {
					t.Errorf("the Service %s of the operator selects the scaler", other.GetName())
				}
			}
			for _, port := range service.Spec.Ports {
				if !slices.ContainsFunc(container.Ports, func(p corev1.ContainerPort) bool { return p.Name == port.TargetPort.StrVal }) {
					t.Errorf("no container port %q", port.TargetPort.StrVal)
				}
			}
			spec, _, _ := unstructured.NestedMap(find(t, objects, "APIService", slot).Object, "spec", "service")
			want := map[string]any{"namespace": r.namespace, "name": service.Name, "port": int64(443)}
			if diff := cmp.Diff(want, spec); diff != "" {
				t.Errorf("the APIService names (-want +got):\n%s", diff)
			}
			main := typed[appsv1.Deployment](t, ofKind(objects, "Deployment")[0]).Spec.Template.Spec
			for name, want := range map[string]string{
				"scaler-service": service.Name, "scaler-service-account": account[0].Name, "scaler-secret": pod.Spec.Volumes[0].Secret.SecretName,
				"scaler-external-metrics": "true", "operator-address": flag(t, container, "operator-address"),
			} {
				if got := flag(t, main.Containers[0], name); got != want {
					t.Errorf("the operator's --%s is %q, want %q", name, got, want)
				}
			}
			budgets := ofKind(objects, "PodDisruptionBudget")
			if len(budgets) != 2 {
				t.Errorf("%d budgets", len(budgets))
			}
		})
	}
}

// ruled are the rules of all roles that are bound to an account, and the names of bound roles that are not the chart's.
func ruled(t *testing.T, objects []*unstructured.Unstructured, account string) (rules []rbacv1.PolicyRule, others []string) {
	t.Helper()
	for _, object := range append(ofKind(objects, "RoleBinding"), ofKind(objects, "ClusterRoleBinding")...) {
		binding := typed[rbacv1.RoleBinding](t, object)
		if binding.Subjects[0].Name != account {
			continue
		}
		at := slices.IndexFunc(objects, func(o *unstructured.Unstructured) bool {
			return o.GetKind() == binding.RoleRef.Kind && o.GetName() == binding.RoleRef.Name
		})
		if at < 0 {
			others = append(others, object.GetNamespace()+" "+binding.RoleRef.Name)
			continue
		}
		rules = append(rules, typed[rbacv1.ClusterRole](t, objects[at]).Rules...)
	}
	slices.Sort(others)
	return rules, others
}

func TestTheScalersRights(t *testing.T) {
	registration := rbacv1.PolicyRule{APIGroups: []string{"apiregistration.k8s.io"}, Resources: []string{"apiservices"}, ResourceNames: []string{slot}, Verbs: []string{"get"}}
	for name, tc := range map[string]struct {
		scaler map[string]any
		rules  []rbacv1.PolicyRule
		others []string
	}{
		"external metrics": {nil, []rbacv1.PolicyRule{registration}, []string{" system:auth-delegator", "kube-system extension-apiserver-authentication-reader"}},
		"KEDA alone":       {map[string]any{"externalMetrics": "Disabled", "keda": kedaToo["keda"]}, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			objects := render(t, operator, odd.with(scaled(tc.scaler)))
			rules, others := ruled(t, objects, "zx-9-workpulling-scaler")
			if diff := cmp.Diff(tc.rules, rules); diff != "" {
				t.Errorf("rules (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tc.others, others); diff != "" {
				t.Errorf("roles of Kubernetes (-want +got):\n%s", diff)
			}
			external := len(tc.rules) > 0
			if pod := scalerOf(t, objects).Spec.Template.Spec; *pod.AutomountServiceAccountToken != external {
				t.Errorf("a token for the API server: %t", *pod.AutomountServiceAccountToken)
			}
			before, _ := ruled(t, render(t, operator, odd), "zx-9-workpulling")
			after, _ := ruled(t, objects, "zx-9-workpulling")
			added := slices.DeleteFunc(after, func(rule rbacv1.PolicyRule) bool {
				return slices.ContainsFunc(before, func(other rbacv1.PolicyRule) bool { return cmp.Equal(rule, other) })
			})
			want := []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{"secrets"}, ResourceNames: []string{"zx-9-workpulling-scaler-tls"}, Verbs: []string{"get", "patch"}}}
			if external {
				patched := registration
				patched.Verbs = []string{"get", "patch"}
				want = append(want, patched)
			}
			if diff := cmp.Diff(want, added); diff != "" {
				t.Errorf("what the operator may besides (-want +got):\n%s", diff)
			}
		})
	}
	none := odd.with(scaled(nil, map[string]any{"rbac": map[string]any{"create": false}}))
	if rules, others := ruled(t, render(t, operator, none), "zx-9-workpulling-scaler"); len(rules)+len(others) > 0 {
		t.Errorf("rights where the chart makes none: %v %v", rules, others)
	}
}

func TestTheScalerIsRestricted(t *testing.T) {
	evaluator, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		t.Fatal(err)
	}
	pod := scalerOf(t, render(t, operator, odd.with(scaled(kedaToo)))).Spec.Template
	for _, result := range evaluator.EvaluatePod(api.LevelVersion{Level: api.LevelRestricted, Version: api.LatestVersion()}, &pod.ObjectMeta, &pod.Spec) {
		if !result.Allowed {
			t.Errorf("%s: %s", result.ForbiddenReason, result.ForbiddenDetail)
		}
	}
	container := pod.Spec.Containers[0]
	if context := container.SecurityContext; context.ReadOnlyRootFilesystem == nil || !*context.ReadOnlyRootFilesystem {
		t.Error("it may write to its root")
	}
	if container.Resources.Requests.Memory().IsZero() || container.Resources.Limits.Memory().IsZero() {
		t.Error("it has no bounds of memory")
	}
}

func TestWhoReachesTheScaler(t *testing.T) {
	objects := render(t, operator, odd.with(scaled(kedaToo, map[string]any{"networkPolicy": map[string]any{"enabled": true, "scrapers": []any{prometheus}}})))
	var ours, operators *networkingv1.NetworkPolicy
	for _, object := range ofKind(objects, "NetworkPolicy") {
		p := typed[networkingv1.NetworkPolicy](t, object)
		if p.Spec.PodSelector.MatchLabels["app.kubernetes.io/component"] == "scaler" {
			ours = p
		} else {
			operators = p
		}
	}
	deployment := scalerOf(t, objects)
	if ours == nil || operators == nil || !cmp.Equal(&ours.Spec.PodSelector, deployment.Spec.Selector) {
		t.Fatalf("policies %v and %v", ours, operators)
	}
	peers := map[int]int{}
	for _, rule := range ours.Spec.Ingress {
		peers[rule.Ports[0].Port.IntValue()] = len(rule.From)
	}
	if diff := cmp.Diff(map[int]int{6443: 0, 9444: 1, 9441: 1}, peers); diff != "" {
		t.Errorf("peers by port (-want +got):\n%s", diff)
	}
	if !slices.ContainsFunc(operators.Spec.Ingress, func(rule networkingv1.NetworkPolicyIngressRule) bool {
		return rule.Ports[0].Port.IntValue() == 9443 && cmp.Equal(rule.From[0].PodSelector, deployment.Spec.Selector)
	}) {
		t.Error("the scaler does not reach the operator")
	}
	nobody := map[string]any{"keda": map[string]any{"enabled": true}}
	for _, object := range ofKind(render(t, operator, odd.with(scaled(nobody, map[string]any{"networkPolicy": map[string]any{"enabled": true}}))), "NetworkPolicy") {
		for _, rule := range typed[networkingv1.NetworkPolicy](t, object).Spec.Ingress {
			if rule.Ports[0].Port.IntValue() == 9444 {
				t.Error("a port that nobody was named for is open")
			}
		}
	}
}

// everyClusters is an APIService that every cluster has.
var everyClusters = &unstructured.Unstructured{Object: map[string]any{
	"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": map[string]any{"name": "v1."}, "spec": map[string]any{},
}}

// inCluster renders where the cluster holds an APIService of external metrics that names a Service, and other objects.
func inCluster(t *testing.T, r release, namespace, name string, others ...*unstructured.Unstructured) ([]*unstructured.Unstructured, string, error) {
	t.Helper()
	object := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": map[string]any{"name": slot}, "spec": map[string]any{},
	}}
	if name != "" {
		object.Object["spec"] = map[string]any{"service": map[string]any{"namespace": namespace, "name": name}}
	}
	objects := []runtime.Object{object}
	for _, other := range others {
		if other.GetKind() == "APIService" {
			objects = nil
		}
	}
	for _, other := range append(others, everyClusters) {
		objects = append(objects, other)
	}
	kinds := map[schema.GroupVersionResource]string{
		{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"}:     "APIServiceList",
		{Group: "rbac.authorization.k8s.io", Version: "v1", Resource: "clusterroles"}: "ClusterRoleList",
		{Group: "apps", Version: "v1", Resource: "deployments"}:                       "DeploymentList",
	}
	cluster := existing{fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), kinds, objects...)}
	loaded, err := r.load(operator)
	if err != nil {
		t.Fatal(err)
	}
	values, err := chartutil.ToRenderValues(loaded, r.values,
		chartutil.ReleaseOptions{Name: r.name, Namespace: r.namespace, Revision: 1, IsInstall: !r.upgrade, IsUpgrade: r.upgrade}, chartutil.DefaultCapabilities)
	if err != nil {
		t.Fatal(err)
	}
	files, err := engine.RenderWithClientProvider(loaded, values, cluster)
	if err != nil {
		return nil, "", err
	}
	var rendered []*unstructured.Unstructured
	for path, text := range files {
		if strings.HasSuffix(path, ".yaml") {
			found, err := decode(text)
			if err != nil {
				t.Fatal(err)
			}
			rendered = append(rendered, found...)
		}
	}
	return rendered, files["workpulling/templates/NOTES.txt"], nil
}

// existing is a cluster with some objects.
type existing struct{ client dynamic.Interface }

func (e existing) GetClientFor(version, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	group, _, _ := strings.Cut(version, "/")
	return e.client.Resource(schema.GroupVersionResource{Group: group, Version: "v1", Resource: strings.ToLower(kind) + "s"}), kind == "Deployment", nil
}

// Helm deletes by name what the release had made, so an upgrade is refused while somebody else's object would go.
func TestAnUpgradeSparesWhoTookThePlace(t *testing.T) {
	role := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": map[string]any{"name": "quite-odd:zx-9-workpulling:scaler:trust"},
	}}
	kept := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
		"metadata": map[string]any{"name": slot, "annotations": map[string]any{"helm.sh/resource-policy": "keep"}},
		"spec":     map[string]any{"service": map[string]any{"namespace": "keda", "name": "keda"}},
	}}
	off := map[string]any{}
	auto := scaled(map[string]any{"externalMetrics": "Auto", "keda": map[string]any{"enabled": true}})
	for name, tc := range map[string]struct {
		values  map[string]any
		service string
		others  []*unstructured.Unstructured
		refused bool
	}{
		"ours before, theirs now, turned off":      {off, "keda", []*unstructured.Unstructured{role}, true},
		"ours before, theirs now, Auto":            {auto, "keda", []*unstructured.Unstructured{role}, true},
		"ours before, theirs now, and to be kept":  {auto, "keda", []*unstructured.Unstructured{role, kept}, false},
		"ours before and now, turned off":          {off, "zx-9-workpulling-scaler", []*unstructured.Unstructured{role}, false},
		"never ours":                               {auto, "keda", nil, false},
		"ours before, theirs now, without a right": {map[string]any{"watchNamespaces": []any{"shop"}}, "keda", []*unstructured.Unstructured{role}, false},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := inCluster(t, odd.with(tc.values), "quite-odd", tc.service, tc.others...)
			if (err != nil) != tc.refused || err != nil && !strings.Contains(err.Error(), "helm.sh/resource-policy=keep") {
				t.Errorf("error %v, refused: %t", err, tc.refused)
			}
		})
	}
}

// A key that is there twice counts once, and nobody sees which.
func TestValuesHaveNoKeyTwice(t *testing.T) {
	for _, chart := range []string{operator, crds} {
		if err := unique(readFile(t, "charts", chart, "values.yaml")); err != nil {
			t.Errorf("values of %s: %v", chart, err)
		}
	}
}

// The chart takes the one place of external metrics where it is free or its own, and never from anybody.
func TestThePlaceOfExternalMetrics(t *testing.T) {
	keda := map[string]any{"enabled": true}
	for name, tc := range map[string]struct {
		scaler          map[string]any
		namespace, name string
		made            bool
		fails           string
	}{
		"ours, Auto":                     {map[string]any{"externalMetrics": "Auto"}, "quite-odd", "zx-9-workpulling-scaler", true, ""},
		"ours, Enabled":                  {map[string]any{"externalMetrics": "Enabled"}, "quite-odd", "zx-9-workpulling-scaler", true, ""},
		"theirs, Enabled":                {map[string]any{"externalMetrics": "Enabled", "keda": keda}, "keda", "keda-operator-metrics-apiserver", false, "belongs to the Service keda/keda-operator-metrics-apiserver"},
		"theirs, Auto":                   {map[string]any{"externalMetrics": "Auto", "keda": keda}, "keda", "keda-operator-metrics-apiserver", false, ""},
		"theirs, Auto, and nothing else": {map[string]any{"externalMetrics": "Auto"}, "keda", "keda-operator-metrics-apiserver", false, "it would serve nothing"},
		"theirs, of our name":            {map[string]any{"externalMetrics": "Enabled"}, "elsewhere", "zx-9-workpulling-scaler", false, "belongs to the Service elsewhere/zx-9-workpulling-scaler"},
		"theirs, of our namespace":       {map[string]any{"externalMetrics": "Enabled"}, "quite-odd", "datadog", false, "belongs to the Service quite-odd/datadog"},
		"of the API server":              {map[string]any{"externalMetrics": "Enabled"}, "", "", false, "belongs to the Service -/-"},
		"theirs, Disabled":               {map[string]any{"externalMetrics": "Disabled", "keda": keda}, "keda", "x", false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			objects, notes, err := inCluster(t, odd.with(scaled(tc.scaler)), tc.namespace, tc.name)
			if tc.fails != "" {
				if err == nil || !strings.Contains(err.Error(), tc.fails) {
					t.Errorf("error %v, want %s", err, tc.fails)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if made := len(ofKind(objects, "APIService")) == 1; made != tc.made {
				t.Errorf("made: %t", made)
			}
			if told := strings.Contains(notes, "kubectl delete apiservice "+slot); told != tc.made {
				t.Errorf("the notes say how to remove it: %t\n%s", told, notes)
			}
			if served := strings.Contains(strings.Join(scalerOf(t, objects).Spec.Template.Spec.Containers[0].Args, " "), "--external-metrics-bind-address"); served != tc.made {
				t.Errorf("served: %t", served)
			}
			if rules, _ := ruled(t, objects, "zx-9-workpulling-scaler"); (len(rules) > 0) != tc.made {
				t.Errorf("rights: %v", rules)
			}
		})
	}
}

// Without a cluster nobody knows whose the place is. What helm template renders is applied all the same, and would displace whoever has it.
func TestThePlaceIsNotTakenUnseen(t *testing.T) {
	keda := map[string]any{"enabled": true}
	objects := render(t, operator, odd.with(scaled(map[string]any{"externalMetrics": "Auto", "keda": keda})))
	if taken := ofKind(objects, "APIService"); len(taken) > 0 {
		t.Error("Auto takes the place of external metrics without a look at whose it is")
	}
	if args := scalerOf(t, objects).Spec.Template.Spec.Containers[0].Args; slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "external-metrics") }) {
		t.Errorf("served with %v", args)
	}
	if asked := render(t, operator, odd.with(scaled(map[string]any{"externalMetrics": "Enabled"}))); len(ofKind(asked, "APIService")) != 1 {
		t.Error("who says Enabled gets none")
	}
}

func TestWhatTheScalerRefuses(t *testing.T) {
	confined := map[string]any{"watchNamespaces": []any{"shop"}}
	keda := map[string]any{"enabled": true}
	for name, tc := range map[string]struct {
		values map[string]any
		fails  string
	}{
		"confined":                   {scaled(nil, confined), "with watchNamespaces nothing of this chart is"},
		"confined, with KEDA too":    {scaled(map[string]any{"keda": keda}, confined), "set it to Disabled (scaler.keda.enabled may stay)"},
		"confined, with KEDA alone":  {scaled(map[string]any{"externalMetrics": "Disabled", "keda": keda}, confined), ""},
		"nothing to serve":           {scaled(map[string]any{"externalMetrics": "Disabled"}), "it would serve nothing"},
		"no cluster was asked":       {scaled(map[string]any{"externalMetrics": "Auto"}), "no cluster was asked"},
		"no such mode":               {scaled(map[string]any{"externalMetrics": "Always"}), "externalMetrics"},
		"an unknown value":           {scaled(map[string]any{"keda": map[string]any{"port": 1}}), "port"},
		"off, whatever else is said": {map[string]any{"scaler": map[string]any{"externalMetrics": "Enabled"}, "watchNamespaces": []any{"shop"}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := try(operator, odd.with(tc.values))
			if (err != nil) != (tc.fails != "") || err != nil && !strings.Contains(err.Error(), tc.fails) {
				t.Errorf("error %v, want %q", err, tc.fails)
			}
		})
	}
}

// The kustomization's objects are the chart's, but for names.
func TestTheScalersKustomizationIsTheCharts(t *testing.T) {
	r := release{name: "workpulling", namespace: "workpulling-system", values: scaled(nil, map[string]any{"fullnameOverride": "workpulling"})}
	objects := render(t, operator, r)
	var rules []rbacv1.PolicyRule
	configured, err := decode(readFile(t, "config", "scaler", "rbac.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for _, object := range configured {
		if strings.HasSuffix(object.GetKind(), "Role") {
			rules = append(rules, typed[rbacv1.ClusterRole](t, object).Rules...)
		}
	}
	var charts []rbacv1.PolicyRule
	for _, name := range []string{"workpulling-scaler", "workpulling-system:workpulling:scaler:trust", "workpulling-system:workpulling:scaler"} {
		at := slices.IndexFunc(objects, func(o *unstructured.Unstructured) bool {
			return strings.HasSuffix(o.GetKind(), "Role") && o.GetName() == name
		})
		if at < 0 {
			t.Fatalf("no role %s", name)
		}
		charts = append(charts, typed[rbacv1.ClusterRole](t, objects[at]).Rules...)
	}
	if diff := cmp.Diff(rules, charts); diff != "" {
		t.Errorf("rights (-configured +chart):\n%s", diff)
	}
	configured, err = decode(readFile(t, "config", "scaler", "deployment.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	want, got := typed[appsv1.Deployment](t, configured[0]), scalerOf(t, objects)
	for _, d := range []*appsv1.Deployment{want, got} {
		d.ObjectMeta.Labels, d.Spec.Selector, d.Spec.Template.Labels = nil, nil, nil
		d.Spec.Template.Spec.TopologySpreadConstraints = nil
		c := &d.Spec.Template.Spec.Containers[0]
		c.Image, c.ImagePullPolicy = "", ""
		c.Args = slices.DeleteFunc(c.Args, func(arg string) bool {
			return strings.HasPrefix(arg, "--zap") || strings.HasPrefix(arg, "--operator-address")
		})
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Deployments (-configured +chart):\n%s", diff)
	}
	configured, err = decode(readFile(t, "config", "scaler", "apiservice.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(configured[0].Object["spec"], find(t, objects, "APIService", slot).Object["spec"]); diff != "" {
		t.Errorf("APIServices (-configured +chart):\n%s", diff)
	}
}
