package simulation

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
)

// seedsPerTest is what `go test` runs; `make sim` runs many more.
const seedsPerTest = 300

func TestSeeds(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	var total Counts
	seeds := []uint64{594} // only one seed in a hundred reaches a task's limit of two
	for seed := range uint64(seedsPerTest) {
		seeds = append(seeds, seed+1)
	}
	for _, seed := range seeds {
		r := Run(seed, Options{})
		if r.Violation != nil {
			t.Fatalf("seed %d (%s): %v\nreplay: go run ./runtime/simulation/cmd/sim -seed %d", r.Seed, r.Profile, r.Violation, r.Seed)
		}
		total.Add(r.Counts)
	}
	t.Logf("%d steps, %d jobs stored, %d redelivered", total.Steps, total.Stored, total.Redelivered)
	for _, situation := range Situations {
		if total.Situations[situation] == 0 {
			t.Errorf("never happened: %s", situation)
		}
	}
	if total.Confirmed == 0 || total.Redelivered == 0 || total.Reloads <= total.Runs {
		t.Errorf("the runs did too little to prove anything: %+v", total)
	}
}

// These seeds reach exceptions to the checks that about one seed in 10,000 needs. A change to the
// scenarios can move them.
func TestRareSeeds(t *testing.T) {
	t.Parallel()
	for situation, seed := range map[string]uint64{
		"a failure from before a redrive is claimed":                  344722730,
		"a replacement leads a strict key that is failing":            810501436,
		"five jobs of a failing key are retried by hand":              900094140,
		"a conflict is answered before the job's own store":           913016166,
		"an edit that is not last in its name outdates a dead letter": 503316,
	} {
		if r := Run(seed, Options{}); r.Violation != nil {
			t.Errorf("seed %d, in which %s: %v", seed, situation, r.Violation)
		}
	}
}

// TestReplay runs each profile twice with one seed: every line of the two traces must be the same.
func TestReplay(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for i, p := range Profiles {
		t.Run(p.Name, func(t *testing.T) {
			o := Options{Profile: &p, Trace: 1 << 20}
			a, b := Run(uint64(1000+i), o), Run(uint64(1000+i), o)
			if !slices.Equal(a.Trace, b.Trace) {
				t.Fatalf("two runs of one seed differ:\n%s", cmp.Diff(a.Trace, b.Trace))
			}
			if a.Hash != b.Hash || len(a.Trace) < 100 {
				t.Errorf("hashes %x and %x of %d lines", a.Hash, b.Hash, len(a.Trace))
			}
			quiet := Run(uint64(1000+i), Options{Profile: &p})
			if quiet.Counts.Steps != a.Counts.Steps {
				t.Errorf("%d steps with a trace, %d without: looking changes the world", a.Counts.Steps, quiet.Counts.Steps)
			}
			if again := Run(uint64(1000+i), Options{Profile: &p}); again.Hash != quiet.Hash {
				t.Errorf("hashes %x and %x without a trace", quiet.Hash, again.Hash)
			}
		})
	}
}

func TestProfilesAreDistinct(t *testing.T) {
	seen := map[string]bool{}
	for _, p := range Profiles {
		if seen[p.Name] || p.Name == "" {
			t.Errorf("profile name %q is taken or empty", p.Name)
		}
		seen[p.Name] = true
		if got, ok := ProfileNamed(p.Name); !ok || got.Name != p.Name {
			t.Errorf("profile %q is not found by its name", p.Name)
		}
	}
	if _, ok := ProfileNamed("no such world"); ok {
		t.Error("found a profile that does not exist")
	}
}

func TestEveryFaultHasAName(t *testing.T) {
	for f := range faults {
		if f.String() == "" {
			t.Errorf("fault %d has no name", f)
		}
	}
}
