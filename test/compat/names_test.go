//go:build compat

package compat

import (
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/yaml"
)

// lister returns one kind of public name of a tree.
type lister func(*testing.T, tree) []string

func TestDocumentedNamesAreStillPresent(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind    string
		list    lister
		example string
	}{
		{"routes", inSource(`"((?:GET|POST|PUT|PATCH|DELETE) /[^" ]*)"`), "POST /v1/flows/{flow}/jobs"},
		{"headers", inSource(`"(Workpulling-[A-Za-z-]+)`), "Workpulling-Durability"},
		{"variables", inSource(`"(WORKPULLING_[A-Z_]+)"`), "WORKPULLING_SOCKET"},
		{"flags", flags, "workpulling rollout undo --to-revision"},
		{"metrics", metrics, "Producer counter workpulling_flow_dropped_messages_total reason"},
		{"CRD fields", crdFields, `WorkPullingFlow/v1alpha1.spec.deletionPolicy = "Drain"`},
		{"chart values", chartValues, "workpulling.scaler.enabled"},
	} {
		t.Run(c.kind, func(t *testing.T) {
			expectNoneRemoved(t, c.list, c.example)
		})
	}
}

func TestDocumentedSDKNamesAreStillPresent(t *testing.T) {
	t.Parallel()
	t.Run("Python", func(t *testing.T) {
		expectNoneRemoved(t, pythonNames, "workpulling.Client.submit(not_before=)", "workpulling.Job.attempt")
	})
	t.Run("TypeScript", func(t *testing.T) {
		expectNoneRemoved(t, typeScriptNames, "workpulling.Client.submit(1).notBefore", "workpulling.Job.attempt")
	})
}

// expectNoneRemoved compares the names that the release's docs show with those of this tree.
// The examples prove that list finds what it should.
func expectNoneRemoved(t *testing.T, list lister, examples ...string) {
	words := documentedWords(t)
	want := sets.New(slices.DeleteFunc(list(t, released), func(fact string) bool { return !words.Has(nameIn(fact)) })...)
	if !want.HasAll(examples...) {
		t.Fatalf("the release's names do not include all of %q: %q", examples, sets.List(want))
	}
	var breaks []string
	for _, fact := range sets.List(want.Delete(list(t, current)...)) {
		breaks = append(breaks, fact+": removed")
	}
	expectAnnounced(t, breaks)
}

// documentedWords returns every word of the release's user docs.
func documentedWords(t *testing.T) sets.Set[string] {
	dirs := []string{"README.md", "charts", "examples", "docs/get-started", "docs/guides", "docs/concepts", "docs/operate", "docs/reference", "docs/runbooks"}
	words := sets.New[string]()
	for _, name := range slices.Concat(released.files(t, ".md", dirs...), released.files(t, "-openapi.yaml", "docs"), released.files(t, "/values.yaml", "charts")) {
		words.Insert(word.FindAllString(string(released.read(t, name)), -1)...)
	}
	return words
}

func pythonNames(t *testing.T, r tree) []string {
	cmd := exec.CommandContext(t.Context(), "python3", current.path("sdk/compat/names.py"))
	cmd.Env = append(os.Environ(), "PYTHONPATH="+r.path("sdk/python/src"))
	return outputLines(t, cmd)
}

func typeScriptNames(t *testing.T, r tree) []string {
	cmd := exec.CommandContext(t.Context(), "node", "--import", "tsx", "compat/names.ts", absolute(t, r.path("sdk/typescript")))
	cmd.Dir = current.path("sdk")
	return outputLines(t, cmd)
}

func outputLines(t *testing.T, cmd *exec.Cmd) []string {
	return strings.Split(string(outputOf(t, cmd)), "\n")
}

func matches(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

// files returns the files below the directories whose names end in suffix.
func (r tree) files(t *testing.T, suffix string, dirs ...string) (names []string) {
	for _, dir := range dirs {
		must(t, fs.WalkDir(os.DirFS(string(r)), dir, func(name string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(name, suffix) && !strings.HasSuffix(name, "_test.go") {
				names = append(names, name)
			}
			return err
		}))
	}
	return names
}

func inSource(pattern string) lister {
	return func(t *testing.T, r tree) (found []string) {
		for _, name := range r.files(t, ".go", "api", "cmd", "controllers", "internal", "runtime", "sidecar") {
			found = append(found, matches(pattern, string(r.read(t, name)))...)
		}
		return found
	}
}

// flags reads the references, which `make verify` regenerates from the programs. A command's section
// names its own flags and the shared ones that it takes.
func flags(t *testing.T, r tree) (found []string) {
	for page, command := range map[string]string{"docs/reference/cli.md": "workpulling", "docs/reference/operator-flags.md": "operator"} {
		for line := range strings.Lines(string(r.read(t, page))) {
			if heading := matches(`^#+ (workpulling .*)`, line); heading != nil {
				command = heading[0]
				found = append(found, command)
			}
			var options string
			switch {
			case strings.HasPrefix(line, "| `-"):
				options = strings.Split(line, "|")[1]
			case strings.Contains(line, "(#shared-flags)"):
				options = line
			}
			for _, option := range matches("[` ](--?\\w[\\w-]*)", options) {
				found = append(found, command+" "+option)
			}
		}
	}
	return found
}

// metrics reads the reference, which `make verify` regenerates from the real collectors.
func metrics(t *testing.T, r tree) (found []string) {
	process := ""
	for line := range strings.Lines(string(r.read(t, "docs/reference/metrics.md"))) {
		if title, ok := strings.CutPrefix(line, "## "); ok {
			process = strings.TrimSpace(title)
		}
		if cells := strings.Split(line, "|"); strings.HasPrefix(line, "| `") {
			kind := strings.TrimSpace(cells[2])
			if strings.Contains(kind, " ") { // the table describes a label's values, and its text may change
				kind = "value"
			}
			metric := process + " " + kind + " " + strings.Trim(cells[1], " `")
			found = append(found, metric)
			for _, label := range matches(`(\w+)`, cells[3]) {
				found = append(found, metric+" "+label)
			}
		}
	}
	return found
}

// crdFields lists every field with its type, and every value of an enum.
func crdFields(t *testing.T, r tree) (found []string) {
	var visit func(path string, schema *apiextensionsv1.JSONSchemaProps)
	visit = func(path string, schema *apiextensionsv1.JSONSchemaProps) {
		found = append(found, path+" is of type "+schema.Type)
		for _, value := range schema.Enum {
			found = append(found, path+" = "+string(value.Raw))
		}
		for name, field := range schema.Properties {
			visit(path+"."+name, &field)
		}
		if schema.Items != nil {
			visit(path+"[]", schema.Items.Schema)
		}
	}
	for _, name := range r.files(t, ".yaml", "config/crd/bases") {
		var crd apiextensionsv1.CustomResourceDefinition
		must(t, yaml.Unmarshal(r.read(t, name), &crd))
		for _, version := range crd.Spec.Versions {
			visit(crd.Spec.Names.Kind+"/"+version.Name, version.Schema.OpenAPIV3Schema)
		}
	}
	return found
}

func chartValues(t *testing.T, r tree) (found []string) {
	var visit func(path string, value json.RawMessage)
	visit = func(path string, value json.RawMessage) {
		found = append(found, path)
		var object map[string]json.RawMessage
		if json.Unmarshal(value, &object) == nil {
			for key, child := range object {
				visit(path+"."+key, child)
			}
		}
	}
	for _, name := range r.files(t, "/values.yaml", "charts") {
		values, err := yaml.YAMLToJSON(r.read(t, name))
		must(t, err)
		visit(filepath.Base(filepath.Dir(name)), values)
	}
	return found
}
