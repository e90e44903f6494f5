package connect

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"
)

const (
	flow = `{apiVersion: workpulling.dev/v1alpha1, kind: WorkPullingFlow, metadata: {name: orders, namespace: shop},
		spec: {inheritedMetadata: {labels: {team: sales}, annotations: {role: admin}}}}`
	deployment = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: %s}, spec: {template: {spec: {%s}}}}`
	account    = `{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: shop},
		imagePullSecrets: [{name: registry}], automountServiceAccountToken: false}`
	binding = `{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: reads, namespace: shop},
		subjects: [{kind: ServiceAccount, name: default}]}`
	one     = "containers: [{name: app, image: web}]"
	two     = "serviceAccountName: web, containers: [{name: proxy}, {name: app}]"
	mounted = `serviceAccountName: web, containers: [{name: app, volumeMounts: [{name: ca, mountPath: /etc/workpulling/ca/%s}]}],
		volumes: [{name: ca, configMap: {name: %s}}]`
)

// rights are the verbs that the fake cluster's reviews allow the caller ana, and every ServiceAccount.
type rights struct{ caller, account []string }

func (r rights) review(action clienttesting.Action) (bool, runtime.Object, error) {
	review := action.(clienttesting.CreateAction).GetObject().(*unstructured.Unstructured)
	verb, _, _ := unstructured.NestedString(review.Object, "spec", "resourceAttributes", "verb")
	review.Object["status"] = map[schema.GroupVersionResource]any{
		selfReviews:        map[string]any{"userInfo": map[string]any{"username": "ana"}},
		selfAccessReviews:  map[string]any{"allowed": slices.Contains(r.caller, verb)},
		localAccessReviews: map[string]any{"allowed": slices.Contains(r.account, verb), "reason": "allowed by RoleBinding all"},
	}[action.GetResource()]
	return true, review, nil
}

// script returns the notes and the script for a cluster with the flow and these objects.
func script(t *testing.T, request Request, objects ...string) (notes, text string, err error) {
	t.Helper()
	return rights{caller: appVerbs}.script(t, request, objects...)
}

func (r rights) script(t *testing.T, request Request, objects ...string) (notes, text string, err error) {
	t.Helper()
	var stored []runtime.Object
	for _, text := range append(objects, flow) {
		object := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(text), object); err != nil {
			t.Fatal(err)
		}
		stored = append(stored, object)
	}
	lists := map[schema.GroupVersionResource]string{roleBindings: "RoleBindingList", clusterRoleBindings: "ClusterRoleBindingList", pools: "WorkerPoolList"}
	cluster := fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), lists, stored...)
	cluster.PrependReactor("create", "*", r.review)
	plan, err := Read(t.Context(), cluster, request)
	if err != nil {
		return "", "", err
	}
	text, err = plan.Script("kubectl")
	return strings.Join(plan.Notes, "\n"), text, err
}

func web() Request {
	return Request{Flow: "orders", Namespace: "shop", Kind: deploymentKind, Name: "web", AppNamespace: "shop"}
}

func TestNewObjectsGetTheFlowsInheritedLabels(t *testing.T) {
	_, text, err := script(t, web(), fmt.Sprintf(deployment, "shop", one), account)
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Count(text, "\n  labels:\n    \"team\": \"sales\"\n"); got != 3 || strings.Contains(text, "admin") {
		t.Errorf("%d objects have the label, want 3 and no annotation:\n%s", got, text)
	}
}

func TestPlans(t *testing.T) {
	front := func(r *Request) { r.AppNamespace, r.Containers = "front", []string{"app"} }
	for name, c := range map[string]struct {
		pod, object string
		change      func(*Request)
		// has and lacks are looked for in the notes and the script.
		has, lacks, err string
	}{
		"one flow":       {pod: one, has: `resourceNames: ["orders"]`},
		"own account":    {pod: "serviceAccountName: web, " + one, has: "kind: ServiceAccount\n    name: \"web\"", lacks: "serviceAccountName"},
		"default":        {pod: one, has: "automountServiceAccountToken: false\nimagePullSecrets:\n  - name: \"registry\"", lacks: `"default"`},
		"default, named": {pod: "serviceAccountName: default, " + one, err: "next apply would undo"},
		"default, bound": {pod: one, object: binding, err: "would lack the RoleBinding shop/reads"},
		"default, with a pool": {pod: one, has: "moves from", object: strings.Replace(binding, "name: reads", `name: orders-worker,
			ownerReferences: [{apiVersion: workpulling.dev/v1alpha1, kind: WorkerPool, name: orders, controller: true}]`, 1)},
		"replace":         {pod: one, object: binding, change: func(r *Request) { r.DefaultAccount = Replace }, has: "moves from"},
		"share":           {pod: one, change: func(r *Request) { r.DefaultAccount = Share }, has: "Every pod", lacks: "serviceAccountName"},
		"two containers":  {pod: two, err: "proxy, app; name each"},
		"wrong container": {pod: two, change: func(r *Request) { r.Containers = []string{"api"} }, err: "no container api"},
		"other namespace": {pod: two, change: front, has: "label namespace front workpulling.dev/ca-from=shop", lacks: "proxy"},
		"who may label":   {pod: two, change: front, has: "needs a cluster administrator: kubectl label namespace front"},
		"same namespace":  {pod: one, lacks: "administrator"},
		"other label": {
			pod: two, change: front, has: "keeps its label", lacks: "label namespace",
			object: `{apiVersion: v1, kind: Namespace, metadata: {name: front, labels: {workpulling.dev/ca-from: bank}}}`,
		},
		"the user's CA":  {pod: fmt.Sprintf(mounted, "", "workpulling-ca"), has: "workpulling-token", lacks: "/etc/workpulling/ca"},
		"another volume": {pod: fmt.Sprintf(mounted, "", "settings"), err: "the volume ca does not hold"},
		"subPath":        {pod: fmt.Sprintf(mounted, "ca.crt, subPath: ca.crt", "workpulling-ca"), err: "subPath"},
		"no flow":        {pod: one, change: func(r *Request) { r.Flow = "other" }, err: "workpullingflows/other in namespace shop"},
		"no Deployment":  {pod: one, change: func(r *Request) { r.Name = "other" }, err: "--app-namespace"},
	} {
		t.Run(name, func(t *testing.T) {
			request := web()
			if c.change != nil {
				c.change(&request)
			}
			objects := []string{account, fmt.Sprintf(deployment, request.AppNamespace, c.pod)}
			if c.object != "" {
				objects = append(objects, c.object)
			}
			notes, text, err := script(t, request, objects...)
			if (err != nil) != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Fatalf("error %v, want %q", err, c.err)
			}
			if got := notes + text; !strings.Contains(got, c.has) || c.lacks != "" && strings.Contains(got, c.lacks) {
				t.Errorf("want %q and not %q in:\n%s", c.has, c.lacks, got)
			}
		})
	}
}

var heredoc = regexp.MustCompile(`(?s)<<'EOF'\n(.*?)\nEOF\n`)

func TestRepeatingPrintsOnlyANote(t *testing.T) {
	const cronJob = `{apiVersion: batch/v1, kind: CronJob, metadata: {name: web, namespace: shop}, spec: {jobTemplate: {spec: {template: {spec: {%s}}}}}}`
	app, names := fmt.Sprintf(deployment, "shop", one), map[string]bool{}
	for kind, c := range map[Kind]struct {
		before string
		schema any
	}{
		deploymentKind:  {app, appsv1.Deployment{}},
		statefulSetKind: {strings.Replace(app, "Deployment", "StatefulSet", 1), appsv1.StatefulSet{}},
		cronJobKind:     {fmt.Sprintf(cronJob, one), batchv1.CronJob{}},
	} {
		request := web()
		request.Kind = kind
		_, first, err := script(t, request, account, c.before)
		if err != nil {
			t.Fatal(err)
		}
		parts := heredoc.FindAllStringSubmatch(first, -1)
		var original, patch map[string]any
		for text, into := range map[string]any{c.before: &original, parts[1][1]: &patch} {
			if err := yaml.Unmarshal([]byte(text), into); err != nil {
				t.Fatal(err)
			}
		}
		patched, err := strategicpatch.StrategicMergeMapPatch(original, patch, c.schema)
		if err != nil {
			t.Fatal(err)
		}
		after, err := json.Marshal(patched)
		if err != nil || !strings.Contains(string(after), `"image":"web","name":"app","volumeMounts"`) {
			t.Fatalf("patched to %s: %v", after, err)
		}
		notes, second, err := script(t, request, append(strings.Split(parts[0][1], "\n---\n"), account, string(after))...)
		if err != nil || second != "" || !strings.HasPrefix(notes, "Nothing is missing") {
			t.Errorf("%s: error %v, notes %q, script:\n%s", kind.Name, err, notes, second)
		}
		for _, match := range regexp.MustCompile(`metadata:\n {2}name: (.*)`).FindAllStringSubmatch(parts[0][1], -1) {
			names[match[1]] = true
		}
	}
	if len(names) != 6 {
		t.Errorf("each kind needs an account and a Role of its own, and the names are %v", names)
	}
}
