package docgen

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReplace(t *testing.T) {
	const (
		begin = "<!-- seeds: made by make sweep -->\n"
		end   = "<!-- end of seeds -->\n"
		other = "<!-- seeds-old: a note -->\nkept\n<!-- end of seeds-old -->\n"
		added = "<!-- seeds: generated -->\nnew\n" + end
	)
	for name, tc := range map[string]struct {
		page, want string // an empty page does not exist
		fails      bool
	}{
		"text around the section stays": {
			page: "# Title\n" + other + begin + "old\n" + end + "tail\n",
			want: "# Title\n" + other + begin + "new\n" + end + "tail\n",
		},
		"empty section":   {page: begin + end, want: begin + "new\n" + end},
		"missing section": {page: "# Title", want: "# Title\n\n" + added},
		"missing page":    {want: added},
		"no end marker":   {page: begin + "tail\n", want: begin + "tail\n", fails: true},
		"no begin marker": {page: "head\n" + end, want: "head\n" + end, fails: true},
		"swapped markers": {page: end + begin, want: end + begin, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "page.md")
			if tc.page != "" {
				if err := os.WriteFile(path, []byte(tc.page), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for _, text := range []string{"first run", "new\n"} {
				if err := Replace(path, "seeds", text); (err != nil) != tc.fails {
					t.Fatalf("Replace() = %v, want an error: %t", err, tc.fails)
				}
			}
			got, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, string(got)); diff != "" {
				t.Errorf("page (-want +got):\n%s", diff)
			}
			if text, found, err := Read(path, "seeds"); !tc.fails && (text != "new" || !found || err != nil) {
				t.Errorf("Read() = %q, %t, %v", text, found, err)
			}
		})
	}
}
