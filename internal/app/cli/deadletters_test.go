package cli

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/client"
)

func TestMergedGroupsCountEveryType(t *testing.T) {
	group := func(name string) client.DeadLetterBreakdown {
		g := client.DeadLetterBreakdown{Count: 1}
		if name != "" {
			g.Types = map[string]int{name: 1}
		}
		return g
	}
	for want, names := range map[string][]string{
		"":                           {"", ""},
		"3 dev.workpulling.job, 1 a": {"", "", "a", ""},
		"2 f, 1 a, 1 b, 1 c, 1 d, and 1 more in -o json": {"a", "b", "c", "d", "e", "f", "f"},
	} {
		merged := group(names[0])
		for _, name := range names[1:] {
			mergeGroup(&merged, group(name))
		}
		if diff := cmp.Diff(want, typeCounts(merged.Types)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", names, diff)
		}
	}
}
