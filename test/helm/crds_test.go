package helm

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// maxCRDBytes keeps a CRD under what client-side apply can hold in its annotation, as JSON.
const maxCRDBytes = 128 << 10

const crdKind = "CustomResourceDefinition"

var whole = release{name: odd.name, namespace: odd.namespace, withCRDs: true}

func TestCRDsAreTheGeneratedOnes(t *testing.T) {
	for _, chart := range []string{operator, crds} {
		t.Run(chart, func(t *testing.T) { checkCRDs(t, ofKind(render(t, chart, whole), crdKind)) })
	}
}

func checkCRDs(t *testing.T, rendered []*unstructured.Unstructured) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("..", "..", "config", "crd", "bases", "*.yaml"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no generated CRDs: %v", err)
	}
	if len(rendered) != len(paths) {
		t.Errorf("the chart has %d objects, want %d", len(rendered), len(paths))
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		generated, err := decode(string(text))
		if err != nil {
			t.Fatal(err)
		}
		want := generated[0] // large limits included: a chart that parses its files would make floats of them
		if compact, err := want.MarshalJSON(); err != nil || len(compact) > maxCRDBytes {
			t.Errorf("%s has %d bytes of JSON, the limit is %d: %v", path, len(compact), maxCRDBytes, err)
		}
		got := find(t, rendered, crdKind, want.GetName())
		if !cmp.Equal(want.Object["spec"], got.Object["spec"]) {
			t.Errorf("%s is not the generated one; run hack/charts.sh", want.GetName())
		}
		annotations := want.GetAnnotations()
		maps.Copy(annotations, map[string]string{
			"helm.sh/resource-policy":           "keep",
			"argocd.argoproj.io/sync-options":   "Prune=false,Delete=false",
			"kustomize.toolkit.fluxcd.io/prune": "disabled",
		})
		if diff := cmp.Diff(annotations, got.GetAnnotations()); diff != "" {
			t.Errorf("annotations of %s (-generated +chart):\n%s", want.GetName(), diff)
		}
	}
}

func TestCRDsMayGo(t *testing.T) {
	for _, object := range render(t, crds, odd.with(map[string]any{"keep": false})) {
		if policy, kept := object.GetAnnotations()["helm.sh/resource-policy"]; kept {
			t.Errorf("%s has resource-policy %q", object.GetName(), policy)
		}
	}
}

func TestTheOperatorsChartManagesOnlyItsOwnCRDs(t *testing.T) {
	install := func(mode string) map[string]any { return map[string]any{"crds": map[string]any{"install": mode}} }
	for name, test := range map[string]struct {
		exist  bool
		owner  release
		values map[string]any
		want   bool
	}{
		"new cluster":                 {want: true},
		"upgrade or reinstall":        {exist: true, owner: odd, want: true},
		"separate chart":              {exist: true, owner: release{name: crds, namespace: odd.namespace}},
		"same name, other namespace":  {exist: true, owner: release{name: odd.name, namespace: "other"}},
		"applied with kubectl":        {exist: true},
		"taken from a separate chart": {exist: true, owner: release{name: crds}, values: install("Enabled"), want: true},
		"disabled":                    {values: install("Disabled")},
		"namespaced install":          {values: map[string]any{"watchNamespaces": []any{"shop"}}},
	} {
		t.Run(name, func(t *testing.T) {
			var live []*unstructured.Unstructured
			// The cluster is that of the first release, without the CRD of JobSources.
			for _, plural := range []string{"workerpools", "workpullingflows"} {
				crd := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "apiextensions.k8s.io/v1", "kind": crdKind}}
				crd.SetName(plural + ".workpulling.dev")
				if test.exist {
					live = append(live, crd)
				}
				if test.owner.name != "" {
					crd.SetAnnotations(map[string]string{"meta.helm.sh/release-name": test.owner.name, "meta.helm.sh/release-namespace": test.owner.namespace})
				}
			}
			objects, notes, err := inCluster(t, whole.with(test.values), "", "", live...)
			if err != nil {
				t.Fatal(err)
			}
			if got := len(ofKind(objects, crdKind)); (got == 3) != test.want || got%3 != 0 {
				t.Errorf("the release has %d CRDs", got)
			}
			if warned := strings.Contains(notes, "does not manage these CRDs"); warned == test.want {
				t.Errorf("the notes are:\n%s", notes)
			}
		})
	}
}
