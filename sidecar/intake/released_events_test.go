package intake

import (
	"fmt"
	"strings"
	"testing"
)

func TestLegacyFormDecodesNoLongList(t *testing.T) {
	const elements = 100_000
	list := "[" + strings.Repeat("{},", elements) + "{}]"
	var attributes strings.Builder
	for n := range elements {
		fmt.Fprintf(&attributes, `"a%d":1,`, n)
	}
	for name, test := range map[string]struct {
		members string
		want    bool
	}{
		"in an attribute": {`"data":1,"a":` + list, false},
		"in an object":    {`"data":1,"a":{"data":` + list + "}", false},
		"of attributes":   {attributes.String() + `"data":1`, false},
		"in the data":     {`"data":` + list, true},
	} {
		d := decoded{raw: []byte(`{"specversion":"1.0","id":"1","source":"s","type":"t",` + test.members + "}")}
		var got bool
		allocations := testing.AllocsPerRun(1, func() { _, got = d.legacyJob() })
		if got != test.want || allocations > elements/10 {
			t.Errorf("a list %s: got %t after %.0f allocations, want %t", name, got, allocations, test.want)
		}
	}
}
