package docgen

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestAPageShowsOnlyItsOwnResults(t *testing.T) {
	dir := t.TempDir()
	results := filepath.Join(dir, "results.yaml")
	for _, entry := range [][2]string{{"seeds", "old"}, {"progress", `{"a": 1}`}, {"seeds", "| a: | 1 µs |\n\n# b"}} {
		if err := Replace(results, entry[0], entry[1]); err != nil {
			t.Fatal(err)
		}
	}
	if text, found, err := Read(results, "progress"); text != `{"a": 1}` || !found || err != nil {
		t.Errorf("Read() = %q, %t, %v", text, found, err)
	}
	section := func(name, text string) string {
		return "<!-- " + name + ": a note -->\n" + text + endMarker(name) + "\n"
	}
	for name, tc := range map[string]struct{ page, want string }{ // an empty want is an error
		"a result":       {"head\n" + section("seeds", "stale\n") + "tail\n", "head\n" + section("seeds", "| a: | 1 µs |\n\n# b\n") + "tail\n"},
		"no such result": {page: section("chaos", "stale\n")},
		"no end marker":  {page: "<!-- seeds: a note -->\n"},
	} {
		t.Run(name, func(t *testing.T) {
			page := filepath.Join(dir, "page.md")
			if err := os.WriteFile(page, []byte(tc.page), 0o600); err != nil {
				t.Fatal(err)
			}
			got, err := Render(page, results)
			if (err != nil) != (tc.want == "") {
				t.Errorf("Render() = %v", err)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("page (-want +got):\n%s", diff)
			}
		})
	}
}
