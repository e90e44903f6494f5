package arguments_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/workpulling/workpulling/runtime/arguments"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func matches(t testing.TB, text, data string) bool {
	t.Helper()
	m, err := arguments.NewMatcher(text)
	if err != nil {
		t.Fatal(err)
	}
	return m.Matches([]byte(data))
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		name, text, data string
		want             bool
	}{
		{"another case", "ANA@example.com", `{"to":"ana@Example.com"}`, true},
		{"another address", "ana@example.com", `{"to":"bob@example.com"}`, false},
		{"a number", "1250", `{"cents":1250}`, true},
		{"JSON as typed", `"to": "ana`, `{"to": "ana", "name": "\u00e9"}`, true},
		{"escapes of Python", "ZOË", `{"name": "Zo\u00eb"}`, true},
		{"escapes of Go", "<a> & b", `{"html":"\u003ca\u003e \u0026 b"}`, true},
		{"escapes of PHP", "a.example/17", `{"url":"https:\/\/a.example\/17"}`, true},
		{"a surrogate pair", "😀", `["\ud83d\ude00"]`, true},
		{"after half a pair and a repeated name", "é", `{"a":"\ud83d","a":"\u00e9"}`, true},
		{"quotes and backslashes", `"C:\new"`, `{"path":"\"c:\\new\""}`, true},
		{"JSON within JSON", "zoë", `{"body": "[[\"Zo\\u00eb\"], {}]"}`, true},
		{"a later line of JSON", "é", "{}\n[\"\\u00e9\"]", true},
		{"a backslash outside JSON", `C:\new`, `copy c:\new`, true},
		{"a sharp s", "STRASSE", "Straße", true},
		{"a Turkish capital", "ipek", "İpek", true},
		{"a final sigma", "ΟΔΟΣ", "οδος", true},
		{"a combining accent", "é", "cafe\u0301", true},
		{"text in binary data", "ana", "\xff\x00ANA", true},
		{"after bytes that are no UTF-8", "é", "[\"\xff\xff\xff\xff\\u00e9\"]", true},
		{"an escape outside JSON", "é", `say "\u00e9"`, false},
		{"no pattern", "a.*", "ana", false},
		{"no wildcard", "a%a", "ana", false},
		{"two strings are not joined", "ab", `["\u0061","b"]`, false},
	} {
		if got := matches(t, c.text, c.data); got != c.want {
			t.Errorf("%s: %q in %q is %v", c.name, c.text, c.data, got)
		}
	}
}

// nested returns text within so many JSON strings. Unlike backslashes, these escapes do not double at each level.
func nested(text string, levels int) string {
	escaper := strings.NewReplacer(`\`, `\u005c`, `"`, `\u0022`)
	for range levels {
		text = `"` + escaper.Replace(text) + `"`
	}
	return text
}

func TestNestedStringsNeedNoMemoryOfTheirOwn(t *testing.T) {
	for _, levels := range []int{2, 7, 260} {
		data := []byte(nested(`"`+strings.Repeat("x", 100_000)+`Zo\u00eb"`, levels))
		original := string(data)
		m, _ := arguments.NewMatcher("zoë")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		found := m.Matches(data)
		runtime.ReadMemStats(&after)
		if allocated := int(after.TotalAlloc - before.TotalAlloc); allocated > 3*len(data) {
			t.Errorf("%d bytes in %d levels took %d bytes", len(data), levels, allocated)
		}
		if want := levels < 8; found != want || string(data) != original {
			t.Errorf("in %d levels, found is %v, and the data are unchanged: %v", levels, found, string(data) == original)
		}
	}
}

func TestInvalidTexts(t *testing.T) {
	for _, text := range []string{"", "\xff", strings.Repeat("x", arguments.MaxTextBytes+1)} {
		if _, err := arguments.NewMatcher(text); !errors.Is(err, protocol.ErrInvalid) {
			t.Errorf("%.10q: %v", text, err)
		}
	}
}

func TestExcerpt(t *testing.T) {
	for data, want := range map[string]string{
		`{"name": "Zo\u00eb", "id": 12345678901234567890}`: `{"name":"Zoë","id":12345678901234567890}`,
		"\n":                     "",
		"plain  text":            "plain  text",
		"\xff":                   "",
		strings.Repeat("😀", 100): strings.Repeat("😀", 100),
		strings.Repeat("😀", 101): strings.Repeat("😀", 100) + "…",
	} {
		if got := arguments.Excerpt([]byte(data)); got != want {
			t.Errorf("%q: got %q, want %q", data, got, want)
		}
	}
}

// FuzzMatches checks that a text is found however JSON has written it.
func FuzzMatches(f *testing.F) {
	f.Add("Zoë", `{"a":"\u00`)
	f.Add(`"\`, "\xff")
	f.Fuzz(func(t *testing.T, text, other string) {
		if _, err := arguments.NewMatcher(text); err != nil {
			t.Skip()
		}
		matches(t, text, other)
		if excerpt := arguments.Excerpt([]byte(other)); !utf8.ValidString(excerpt) {
			t.Errorf("the excerpt %q is not UTF-8", excerpt)
		}
		var escaped strings.Builder
		for _, unit := range utf16.Encode([]rune(text)) {
			fmt.Fprintf(&escaped, `\u%04x`, unit)
		}
		data := `{"to":"` + escaped.String() + `"}`
		inList, _ := json.Marshal([]string{other, data})
		for _, data := range []string{text, data, string(inList)} {
			if !matches(t, text, data) {
				t.Errorf("%q is not found in %q", text, data)
			}
		}
	})
}

func BenchmarkMatches(b *testing.B) {
	for name, greeting := range map[string]string{"ASCII": "Hello", "escaped": `Gr\u00fc\u00dfe`, "UTF-8": "Grüße"} {
		b.Run(name, func(b *testing.B) {
			m, _ := arguments.NewMatcher("nobody@example.com")
			data := []byte(`{"to": "Ana@example.com", "subject": "` + greeting + `", "body": "` + strings.Repeat("Your order has shipped. ", 8) + `"}`)
			for b.Loop() {
				m.Matches(data)
			}
		})
	}
}
