package protocol_test

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestOutputIsClippedToWhatASettlementMayCarry(t *testing.T) {
	type output = protocol.Output
	four, long := []byte("1234"), bytes.Repeat([]byte("x"), 2000)
	for name, c := range map[string]struct {
		outcome  protocol.Outcome
		in, want output
	}{
		"result at the limit": {protocol.Confirmed, output{ContentType: "a/b", Body: four}, output{ContentType: "a/b", Body: four, Size: 4}},
		"oversized result":    {protocol.Confirmed, output{Body: long}, output{Size: 2000}},
		"result that was cut": {protocol.Confirmed, output{Body: four[:2], Size: 3}, output{Size: 3}},
		"negative size":       {protocol.Confirmed, output{Size: -1}, output{}},
		"long failure":        {protocol.Nacked, output{Body: long}, output{Body: long[:1024], Size: 2000}},
		"line break in type":  {protocol.Confirmed, output{ContentType: "a\nb"}, output{}},
		"long type":           {protocol.Confirmed, output{ContentType: string(long)}, output{}},
	} {
		got := c.in.Clip(c.outcome, 4)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		s := protocol.Settlement{WorkerSeq: 1, MessageID: "m", Attempt: 1, Outcome: c.outcome, Output: &got}
		if err := s.Validate(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestProgressIsClipped(t *testing.T) {
	for _, c := range [][2]protocol.Progress{
		{{Percent: math.NaN(), Message: "\xff"}, {Message: "?"}},
		{{Percent: -1}, {}},
		{{Percent: math.Inf(1), Message: strings.Repeat("é", 200)}, {Percent: 100, Message: strings.Repeat("é", 128)}},
	} {
		if got := c[0].Clip(); got != c[1] {
			t.Errorf("%v became %v, want %v", c[0], got, c[1])
		}
	}
}
