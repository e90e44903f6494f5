package tasks

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestRowsAreBoundedAndIdleOnesRetire(t *testing.T) {
	now := time.Unix(1e9, 0)
	table := NewTable(now)
	add := func(names ...string) {
		for _, name := range names {
			table.Add(now, &Attempt{Type: name, Outcome: protocol.Confirmed})
		}
	}
	add("", Other, "ana@example.com", "two words", "line\n", strings.Repeat("x", 65))
	for i := range maxTypes + 4 {
		add(fmt.Sprint("shop.task_", i))
	}
	if rows := len(table.Report(false).Rows); rows != maxTypes+1 {
		t.Errorf("%d rows, want %d", rows, maxTypes+1)
	}
	now = now.Add(retireAfter)
	add("shop.task_7", "new")
	got := map[string]uint64{}
	for _, row := range table.Report(false).Rows {
		got[row.Type] = row.Confirmed
	}
	if diff := cmp.Diff(map[string]uint64{"shop.task_7": 2, "new": 1, Other: 10}, got); diff != "" {
		t.Errorf("successes (-want +got):\n%s", diff)
	}
}

func TestAKeyIsSuggestedWhenOneTaskFailsBesideAnother(t *testing.T) {
	for name, tc := range map[string]struct {
		attempts        string // of tasks with names of one letter; a capital one fails
		hasKey, allowed bool
		want            string
	}{
		"one fails":        {"aBBaB", false, true, "b"},
		"flaky":            {"aBBbB", false, true, ""},
		"an outage":        {"abBABAB", false, true, ""},
		"it has keys":      {"aBBB", true, true, ""},
		"keys are limited": {"aBBB", false, false, ""},
	} {
		table := NewTable(time.Time{})
		for letter := range strings.SplitSeq(tc.attempts, "") {
			a := Attempt{Type: strings.ToLower(letter), HasKey: tc.hasKey, Outcome: protocol.Nacked}
			if a.Type == letter {
				a.Outcome = protocol.Confirmed
			}
			table.Add(time.Time{}, &a)
		}
		if got := table.Report(tc.allowed).NeedsOwnKey; got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestAHistogramCoversADayAndFollowsTheLatestValues(t *testing.T) {
	var h Histogram
	for range 1000 {
		h.add(Bounds[0])
	}
	for range recentSamples / 2 {
		h.add(23 * time.Hour)
	}
	h.add(25 * time.Hour)
	want := [len(Bounds)]uint64{0: 1000, len(Bounds) - 1: recentSamples / 2}
	if diff := cmp.Diff(want, h.Buckets) + cmp.Diff(23*time.Hour, h.Typical()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestEmptyRowsAreUniqueAndBounded(t *testing.T) {
	report := Report{Rows: []Row{{Type: "ran", Confirmed: 1}, {Type: Other}}}
	for _, name := range []string{"sweep", "sweep", "clean", "ran", "", Other, "two words"} {
		report.AddEmptyRow(name)
	}
	want := []Row{{Type: "clean"}, {Type: "ran", Confirmed: 1}, {Type: "sweep"}, {Type: Other}}
	if diff := cmp.Diff(want, report.Rows, cmp.Comparer(func(a, b Row) bool { return a == b })); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
	for i := range maxTypes {
		report.AddEmptyRow(fmt.Sprint("task_", i))
	}
	if len(report.Rows) != maxTypes+1 {
		t.Errorf("%d rows, want %d", len(report.Rows), maxTypes+1)
	}
}
