package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/base/docgen"
)

func TestSweepContinuesOnlyAtTheSameCommit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "results.yaml")
	if err := docgen.Replace(file, seedsSection, docgen.Provenance("make sweep", "abc")+"Seeds 1 to 1,000 broke no invariant."); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ commit, want string }{
		{"abc", "Seeds 1 to 1,002 "},
		{"abc", "Seeds 1 to 1,004 "},
		{"def", "Seeds 1 to 2 "},
	} {
		if code := run(arguments{seeds: 2, record: file, commit: step.commit, quiet: true}); code != 0 {
			t.Fatalf("exit %d", code)
		}
		text, _, err := docgen.Read(file, seedsSection)
		if err != nil || !strings.Contains(text, step.want) || strings.Count(text, "Seeds 1 to") != 1 {
			t.Errorf("the section is %q (%v), want only %q", text, err, step.want)
		}
	}
}
