package manifest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	listYAML  = "apiVersion: v1\nkind: List\n"
	otherYAML = "apiVersion: example.test/v2\nkind: Other\n"
)

func TestDirectorySkipsData(t *testing.T) {
	t.Chdir(tree(t, map[string]string{
		"a.json": `[{"kind":"cat","metadata":{}}]`,
		"b.yaml": "apiVersion: v2\nname: chart\n",
		"c.json": "[\xff" + strings.Repeat("1", maxFileBytes),
		"d.yml":  "",
		"m.yaml": strings.Repeat("# note\n", 20_000) + flowYAML,
		"n.yaml": otherYAML,
		"o.json": `{"items":[{"metadata":{"name":"s"},"kind":"Secret","apiVersion":"v1"}],"kind":"List","apiVersion":"v1"}`,
	}))
	set, err := Load(t.Context(), []string{"."}, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := [][]string{{"m.yaml", "n.yaml", "o.json"}, {"a.json", "b.yaml", "c.json", "d.yml"}}
	if diff := cmp.Diff(want, [][]string{set.Files, set.SkippedFiles}); diff != "" {
		t.Errorf("read and skipped files (-want +got):\n%s", diff)
	}
	if _, err := Load(t.Context(), []string{".", "b.yaml"}, nil); err == nil {
		t.Error("a named file was skipped")
	}
}

func TestDirectoryReportsMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"apiversion: v1\nKind: Secret\n":                  "m.yaml:1: this is no Kubernetes object",
		strings.Replace(flowYAML, "kind", "knid", 1):      "m.yaml:1: this is no Kubernetes object",
		flowYAML + "spec: [":                              "m.yaml:5: did not find",
		strings.Join(strings.Split(flowYAML, ""), "\x00"): "save it as UTF-8",
		"a: 1": "skipped files without apiVersion or kind",
	} {
		_, err := Load(t.Context(), []string{tree(t, map[string]string{"m.yaml": text})}, nil)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestAwkwardShapesGetBriefErrors(t *testing.T) {
	repeat := strings.Repeat
	for name, c := range map[string]struct{ text, want string }{
		"large file":       {flowYAML + repeat(" ", maxFileBytes), "larger than 16 MiB"},
		"data":             {repeat("- 1\n", maxDataBytes), "name only manifests"},
		"nesting":          {otherYAML + "a: " + repeat("[", maxDepth) + repeat("]", maxDepth), "stdin:3: values are nested"},
		"alias of itself":  {otherYAML + "a: &a [*a]", "values are nested"},
		"aliases":          {otherYAML + "a: &a " + repeat("x", 20_000) + "\nb: [" + repeat("*a,", 1000) + "]", "aliases repeat"},
		"values":           {flowYAML + "spec: [" + repeat("1,", maxValues) + "]", "more than 10000 values"},
		"bad documents":    {repeat("---\na: 1\n", 1000), "stopped after 50 errors"},
		"bad items":        {listYAML + "items:\n" + repeat("- 1\n", 1000), "stdin:53: this is no"},
		"items of alias":   {listYAML + "a: &a [1]\nitems: *a", "stdin:1: this is no"},
		"duplicate keys":   {flowYAML + repeat("a: 1\n", 1000), "already set"},
		"long wrong value": {strings.Replace(flowYAML, "orders", repeat("x", 10_000), 1), "no more than 253"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Load(t.Context(), []string{Stdin}, strings.NewReader(c.text))
			if got := fmt.Sprint(err); !strings.Contains(got, c.want) || len(got) > 5000 {
				t.Errorf("got %d bytes, %.500s; want a brief error with %q", len(got), got, c.want)
			}
		})
	}
}

func FuzzLoad(f *testing.F) {
	f.Add(listYAML + "items: [&a {apiVersion: v1, kind: Secret, metadata: {name: s}}, *a]")
	f.Add(flowYAML)
	f.Fuzz(func(t *testing.T, text string) {
		_, err := Load(t.Context(), []string{Stdin}, strings.NewReader(text))
		if n := len(fmt.Sprint(err)); n > (maxErrors+1)*1000 {
			t.Errorf("the error has %d bytes", n)
		}
	})
}
