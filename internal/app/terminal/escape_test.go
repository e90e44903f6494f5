package terminal

import (
	"encoding/json"
	"regexp"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

var cases = []struct{ in, line, text string }{
	{"größe 日本 👩\u200d🔬 C:\\dir \"a\" \ufffd", "größe 日本 👩\u200d🔬 C:\\dir \"a\" \ufffd", "größe 日本 👩\u200d🔬 C:\\dir \"a\" \ufffd"},
	{"a\tb\r\nc\rd", `a\tb\r\nc\rd`, "a\tb\nc\\rd"},
	{"\x1b]0;title\a\x7f", `\x1b]0;title\a\x7f`, `\x1b]0;title\a\x7f`},
	{"\u009b2J\u0085", `\u009b2J\u0085`, `\u009b2J\u0085`},
	{"\u202egpj.exe\u2066\u061c\u2028", `\u202egpj.exe\u2066\u061c\u2028`, `\u202egpj.exe\u2066\u061c\u2028`},
	{"\x9b\xff\xe2\x80", `\x9b\xff\xe2\x80`, `\x9b\xff\xe2\x80`},
}

func TestEscapes(t *testing.T) {
	for _, c := range cases {
		if diff := cmp.Diff([]string{c.line, c.text}, []string{Line(c.in), Text(c.in)}); diff != "" {
			t.Errorf("%q (-want +got):\n%s", c.in, diff)
		}
	}
}

var control = regexp.MustCompile(`[\x00-\x08\x0b-\x1f\x7f-\x9f\x{061c}\x{200e}\x{200f}\x{2028}-\x{202e}\x{2066}-\x{2069}]`)

func FuzzNoControlSurvivesAndDocumentsKeepTheirValues(f *testing.F) {
	for _, c := range cases {
		f.Add(c.in)
	}
	f.Add("a\n \u202e\\\n\uffff")
	f.Fuzz(func(t *testing.T, in string) {
		type values struct{ Texts []string }
		document, err := json.MarshalIndent(values{[]string{in, "no", "1"}}, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		converted, err := YAML(document)
		if err != nil {
			t.Fatal(err)
		}
		for _, out := range []string{Line(in), Text(in), string(JSON(document)), string(converted)} {
			if control.MatchString(out) || !utf8.ValidString(out) {
				t.Errorf("raw: %q", out)
			}
		}
		var want, fromJSON, fromYAML values
		for _, err := range []error{json.Unmarshal(document, &want), json.Unmarshal(JSON(document), &fromJSON), yaml.Unmarshal(converted, &fromYAML)} {
			if err != nil {
				t.Fatal(err)
			}
		}
		if diff := cmp.Diff([]values{want, want}, []values{fromJSON, fromYAML}); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}
