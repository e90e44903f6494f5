package cli

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/app/cli/rows"
)

func TestCollidingResultsKeepTheirFolders(t *testing.T) {
	for paths, want := range map[string]string{
		"/in/x/a /in/y/b":               "a b",
		"/in/x/a /in/y/A /in/y/b":       "x/a y/A b",
		"/in/x/1/a /in/y/1/a /in/y/2/a": "x/1/a y/1/a y/2/a",
		"../x/a ../y/a":                 "x/a y/a",
		"a /in/x/a":                     "a x/a",
		"x/a /in/y/a":                   "x/a a",
		"x/a /in/x/a /in/y/a":           "x/a in/x/a in/y/a",
		"/in/a /in//a /in/A":            "a a A",
		"/a /in/a":                      "a in/a",
		"a /a":                          "a a",
	} {
		var inputs []*input
		for path := range strings.FieldsSeq(paths) {
			inputs = append(inputs, &input{path: path})
		}
		distinguishResults(inputs)
		reader := inputReader{flags: &submitFlags{}}
		var got []string
		for _, in := range inputs {
			got = append(got, reader.submission(in, "", rows.Row{}).File)
		}
		if diff := cmp.Diff(strings.Fields(want), got); diff != "" {
			t.Errorf("names of %s (-want +got):\n%s", paths, diff)
		}
	}
}
