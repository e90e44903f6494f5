package launcher

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func FuzzOOMKills(f *testing.F) {
	f.Add("oom 7\noom_group_kill 9", uint64(3))
	f.Add("oom_kill_disable 1\nunder_oom 0", uint64(2))
	f.Fuzz(func(t *testing.T, before string, want uint64) {
		for _, name := range []string{"memory.events", "memory/memory.oom_control"} {
			got := oomKills(fstest.MapFS{name: {Data: fmt.Appendf(nil, "%s\noom_kill %d\n", before, want)}})
			if got != want && !strings.Contains(before, "oom_kill ") {
				t.Errorf("%s: got %d kills, want %d", name, got, want)
			}
		}
	})
}
