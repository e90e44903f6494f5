package client

import (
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
		if diff := cmp.Diff([]string{want, want}, []string{groupOf(reason), groupOf(want)}); diff != "" {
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
