package jobjson

import (
	"encoding/hex"
	"testing"
)

func TestReadable(t *testing.T) {
	for output, want := range map[Output]string{
		{Text: "plain"}: "plain",
		{Text: "cut at the \uFFFD", Base64: "Y3V0IGF0IHRoZSDD"}: "cut at the \uFFFD",
		{Text: "\uFFFDPNG", Base64: "iVBORw=="}:                 hex.Dump([]byte("\x89PNG")),
	} {
		if got := Readable(&output); got != want {
			t.Errorf("Readable(%+v) = %q, want %q", output, got, want)
		}
	}
}
