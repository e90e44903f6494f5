package proctree

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestATreeHasItsOwnProcessesWithParentsFirst(t *testing.T) {
	tree := Tree{Group: 10, Mark: 7}
	check := func(table []process, want ...int) {
		t.Helper()
		var got []int
		for _, p := range tree.selectFrom(table) {
			got = append(got, p.pid)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("pids (-want +got):\n%s", diff)
		}
	}
	check([]process{
		{pid: 1, group: 1},
		{pid: 5, parent: 11, group: 5},
		{pid: 10, parent: 1, group: 10},
		{pid: 11, parent: 10, group: 11},
		{pid: 12, parent: 1, group: 12, mark: 7},
		{pid: 20, parent: 1, group: 20, mark: 8},
	}, 10, 11, 5, 12)

	// 5 has lost its parent, and an unrelated process has the command's pid and group.
	tree.groupEnded = true
	check([]process{
		{pid: 5, parent: 1, group: 5},
		{pid: 10, started: 1, parent: 1, group: 10},
	}, 5)
}
