package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"

	"github.com/workpulling/workpulling/internal/base/docgen"
)

const (
	mutantsSection = "mutants"
	// progressSection holds the progress as JSON. No page shows it.
	progressSection = "mutants-progress"
)

// record keeps a summary of the verdicts in a results file. It writes after each verdict, so that
// an interrupted run resumes: a mutant that was found at the same commit is not tried again.
type record struct {
	path string
	all  []mutant

	mu       sync.Mutex
	progress progress
}

// progress is what the runs at one commit have established.
type progress struct {
	Commit string `json:"commit"`
	// Found has an entry for each mutant that was tried, by number.
	Found map[string]bool `json:"found"`
	// MaxSeeds is the most seeds that the simulator needed to find a mutant.
	MaxSeeds uint64 `json:"maxSeeds"`
}

// openRecord reads the progress, and discards it if it belongs to another commit.
func openRecord(path, commit string, all []mutant) (*record, error) {
	saved, found, err := docgen.Read(path, progressSection)
	if err != nil {
		return nil, err
	}
	r := &record{path: path, all: all}
	if found {
		if err := json.Unmarshal([]byte(saved), &r.progress); err != nil {
			return nil, fmt.Errorf("reading the progress in %s: %w", path, err)
		}
	}
	if r.progress.Commit != commit || r.progress.Found == nil {
		r.progress = progress{Commit: commit, Found: map[string]bool{}}
	}
	return r, nil
}

// found reports whether the mutant was found at this commit. A survivor is tried again, so that
// the run fails again.
func (r *record) found(m mutant) bool { return r.progress.Found[m.number] }

// note adds one verdict to the file.
func (r *record) note(m mutant, v verdict) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.Found[m.number] = v.found
	if v.found {
		r.progress.MaxSeeds = max(r.progress.MaxSeeds, v.seeds)
	}
	saved, err := json.Marshal(r.progress)
	if err != nil {
		return fmt.Errorf("encoding the progress: %w", err)
	}
	origin := docgen.Provenance("make mutants RECORD=1", r.progress.Commit)
	if err := docgen.Replace(r.path, mutantsSection, origin+r.summary()); err != nil {
		return err
	}
	return docgen.Replace(r.path, progressSection, string(saved))
}

// summary counts the two kinds apart: what a named test finds says nothing about the simulator.
func (r *record) summary() string {
	var bySimulator, byTests, notRun int
	var missed []string
	for _, m := range r.all {
		switch found, tried := r.progress.Found[m.number]; {
		case !tried:
			notRun++
		case !found:
			missed = append(missed, m.number)
		case len(m.tests) == 0:
			bySimulator++
		default:
			byTests++
		}
	}
	if len(missed) == 0 {
		missed = []string{"none"}
	}
	return fmt.Sprintf(`- Found by the simulator: %d, within %s seeds.
- Found by the tests that the patch names: %d.
- Not found: %s.
- Not run: %d.
`, bySimulator, docgen.Number(r.progress.MaxSeeds), byTests, strings.Join(missed, ", "), notRun)
}
