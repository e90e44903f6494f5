package client

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestGroupsIgnoreOnlyNumbersAndIDs(t *testing.T) {
	for reason, want := range map[string]string{
		"the handler answered 500":                                    "the handler answered 500",
		"the handler answered 503; response: timeout after 1.5s":      "the handler answered 503; response: timeout after *",
		"the command exited with code 1; response: balance is -17":    "the command exited with code 1; response: balance is *",
		"the command was ended by signal 9 (killed)":                  "the command was ended by signal 9 (killed)",
		"no order deadbeef-cafe-4abc-abcd-abcdefabcdef for a.b@c.org": "no order * for *",
		"open /data/in/a.jpg: i/o timeout":                            "open *: i/o timeout",
		`Get "https://example.org/a": EOF`:                            `Get "*": EOF`,
		`{"error":"deleted","id":17}`:                                 `{"error":"deleted","id":*}`,
		"订单17不存在":                                                     "订单*不存在",
		"2 * 3":                                                       "* * *",
	} {
		pattern, _ := splitReason(reason)
		again, _ := splitReason(want)
		if diff := cmp.Diff([]string{want, want}, []string{pattern, again}); diff != "" {
			t.Errorf("the groups of %q and of its group's name (-want +got):\n%s", reason, diff)
		}
		if asked := (DeadLetterFilter{Group: want}).query().Get("reason"); !strings.Contains(reason, asked) {
			t.Errorf("the producer is asked for %q, which excludes %q", asked, reason)
		}
	}
}

func TestOnlyAWildcardSelectsOtherReasons(t *testing.T) {
	for name, want := range map[string]bool{"no customer 17": true, "no customer *": true, "no customer 18": false, "no * *": false} {
		if got := inGroup("no customer 17", name); got != want {
			t.Errorf("in the group %q: got %t, want %t", name, got, want)
		}
	}
}

func groupCounts(reasons []string) map[string]int {
	groups := grouping{index: map[string]int{}}
	for _, reason := range reasons {
		groups.addLetter(DeadLetter{Reason: reason})
	}
	counts := map[string]int{}
	for _, group := range groups.result() {
		counts[group.Reason] = group.Count
	}
	return counts
}

func TestAStatusSplitsAGroupAndAnIDDoesNot(t *testing.T) {
	var reasons []string
	for id := range 600 {
		reasons = append(reasons, fmt.Sprintf("upstream said %d for order %d", []int{404, 404, 503}[id%3], id),
			fmt.Sprint("401 for user ", id), fmt.Sprint("no customer ", id), fmt.Sprint("no invoice ", 400+id%100))
	}
	want := map[string]int{
		"upstream said 404 for order *": 400, "upstream said 503 for order *": 200, "401 for user *": 600, "no customer *": 600, "no invoice *": 600,
	}
	if diff := cmp.Diff(want, groupCounts(reasons)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if !inGroup(reasons[0], "upstream said * for order *") {
		t.Error("a pattern without the status does not match")
	}
}

func FuzzAListedGroupSelectsOnlyItself(f *testing.F) {
	f.Add("got 404 for 1\ngot 503 for 2\ngot 503 for 404\ncode 404\ncode 7\ncode *")
	f.Fuzz(func(t *testing.T, lines string) {
		reasons := strings.Split(lines, "\n")
		for name, want := range groupCounts(reasons) {
			asked := DeadLetterFilter{Group: name}.query().Get("reason")
			selected := slices.DeleteFunc(slices.Clone(reasons), func(r string) bool { return !strings.Contains(r, asked) || !inGroup(r, name) })
			if len(selected) != want {
				t.Errorf("the group %q of %d selects %q", name, want, selected)
			}
		}
	})
}
