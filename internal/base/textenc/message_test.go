package textenc

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestShorten(t *testing.T) {
	kept := strings.Repeat("€", 133)
	for text, want := range map[string]string{
		kept + kept:        kept + kept,
		kept + kept + kept: kept + "[... 399 bytes ...]" + kept,
	} {
		if diff := cmp.Diff(want, Shorten(text)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}
