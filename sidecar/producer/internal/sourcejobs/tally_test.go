package sourcejobs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/runtime/queue"
)

const hash = "0123456789abcdef01234567"

func TestLookalikeIDsDisplaceNoSource(t *testing.T) {
	tally := Tally{IsSource: func(name string) bool { return name == "inbox" }}
	for i := range 2 * maxUnknown {
		tally.Add(queue.Row{MessageID: fmt.Sprint("user-", i, "|order|", hash), StoreSeq: int64(i + 2)})
	}
	tally.Add(queue.Row{MessageID: "inbox|7|" + hash, StoreSeq: 1})
	if got := tally.Of("inbox"); got != (Counts{Unfinished: 1}) || len(tally.sources) != maxUnknown+1 {
		t.Errorf("the source has %+v, and %d names are counted", got, len(tally.sources))
	}
}

func FuzzSourceOf(f *testing.F) {
	for _, text := range []string{"", "+", "a|b", "|" + hash, "inbox|7|" + hash + "++"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if name := sourceOf(text); name != "" && !strings.HasPrefix(text, name+"|") {
			t.Errorf("the source of %q is %q", text, name)
		}
		if name := sourceOf("inbox|" + text + "|" + hash); name != "inbox" {
			t.Errorf("with the broker's id %q, the source is %q", text, name)
		}
	})
}
