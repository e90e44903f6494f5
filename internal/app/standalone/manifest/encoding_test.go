package manifest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"
)

func TestWindowsFilesReadLikeCleanOnes(t *testing.T) {
	const clean = "# Zoë's flow\n---\n" + flowYAML + "---\n" + poolYAML + "          args:\n            - |\n              ä\n              b\n"
	load := func(text string) (Set, error) { return Load(t.Context(), []string{Stdin}, strings.NewReader(text)) }
	want, err := load(clean)
	if err != nil {
		t.Fatal(err)
	}
	crlf := strings.ReplaceAll(clean, "\n", "\r\n")
	little, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	big, _ := unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String(crlf)
	for name, text := range map[string]string{
		"CRLF": crlf, "CR": strings.ReplaceAll(clean, "\n", "\r"), "BOM": "\ufeff" + crlf, "UTF-16LE": little, "UTF-16BE": big,
		"concatenated": strings.ReplaceAll(crlf, "---", "\ufeff---"),
	} {
		got, err := load(text)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
	for text, want := range map[string]string{
		"\n# Zo\xeb": "0xEB at line 2, column 5", little[2:]: "0x00 at line 1, column 2", "a:\n\tb: 1": "not tabs",
		"\na:\u00a01\nb: 2": "stdin:2 has a no-break space",
	} {
		if _, err := load(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
