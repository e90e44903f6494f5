package protocol_test

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"os"
	"testing"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestValuesShareAFormOnlyWithinTheirGroup(t *testing.T) {
	text, err := os.ReadFile("testdata/per_values.json")
	if err != nil {
		t.Fatal(err)
	}
	var groups [][]jsontext.Value
	if err := json.Unmarshal(text, &groups); err != nil {
		t.Fatal(err)
	}
	formOf := func(value jsontext.Value) string { return protocol.PerValue(fmt.Appendf(nil, `{"n":%s}`, value), "n") }
	seen := map[string]jsontext.Value{}
	for _, group := range groups {
		form := formOf(group[0])
		if other, taken := seen[form]; taken {
			t.Errorf("%s has the form of %s", group[0], other)
		}
		seen[form] = group[0]
		for _, value := range group {
			if formOf(value) != form {
				t.Errorf("%s has the form %q, and %s has %q", value, formOf(value), group[0], form)
			}
		}
	}
}

func TestPerValueFindsTheMember(t *testing.T) {
	for object, want := range map[string]string{
		`{"n": 9007199254740993}`: "9007199254740993",
		`{"m":0, "\u006e": "a"}`:  "a",
		"\ufeff" + `{"n": 1}`:     "1",
		`{"n": 1, "n": 2}`:        "2",
		`{"N": 1, "m": {"n": 1}}`: "",
		`{"n": 1, "m": NaN}`:      "",
		`{"n": [1`:                "",
		`[1]`:                     "",
		`no JSON`:                 "",
	} {
		if got := protocol.PerValue([]byte(object), "n"); got != want {
			t.Errorf("%s has %q, want %q", object, got, want)
		}
	}
}

func FuzzPerValue(f *testing.F) {
	f.Add([]byte(`{"n":{"b":[1.50,"\u0061"],"a":"2026-03-01"}}`))
	f.Fuzz(func(t *testing.T, object []byte) {
		form := protocol.PerValue(object, "n")
		spaced := jsontext.Value(object).Clone()
		if spaced.Indent() == nil && protocol.PerValue(spaced, "n") != form {
			t.Errorf("the form of %q depends on its spaces", object)
		}
	})
}
