package main

import (
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A run that goes on tries again what was not found, or was found at another commit: a survivor does not pass by being tried twice.
func TestOnlyWhatWasFoundIsNotTriedAgain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "results.yaml")
	all := []mutant{
		{number: "001"}, {number: "002"}, {number: "003"}, {number: "004"}, {number: "005"},
		{number: "006", tests: []string{"./queue"}},
	}
	note := func(commit, number string, v verdict) {
		t.Helper()
		r, err := openRecord(file, commit, all)
		if err != nil {
			t.Fatal(err)
		}
		if err := r.note(mutant{number: number, title: "a bug"}, v); err != nil {
			t.Fatal(err)
		}
	}
	note("old", "001", verdict{found: true, by: "I-1", seeds: 9})
	note("new", "002", verdict{found: true, by: "I-1", seeds: 3})
	note("new", "003", verdict{by: "nothing", seeds: 6000})
	note("new", "004", verdict{err: filepath.ErrBadPattern})
	note("new", "006", verdict{found: true, by: "TestQueue"})
	r, err := openRecord(file, "new", all)
	if err != nil {
		t.Fatal(err)
	}
	for number, want := range map[string]bool{"001": false, "002": true, "003": false, "004": false, "005": false} {
		if got := r.found(mutant{number: number}); got != want {
			t.Errorf("%s found: %v, want %v", number, got, want)
		}
	}
	const want = `- Found by the simulator: 1, within 3 seeds.
- Found by the tests that the patch names: 1.
- Not found: 003, 004.
- Not run: 2.
`
	if diff := cmp.Diff(want, r.summary()); diff != "" {
		t.Errorf("summary (-want +got):\n%s", diff)
	}
}
