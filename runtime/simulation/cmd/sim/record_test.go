package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/base/docgen"
)

func TestSweepContinuesAfterTheRecordedSeeds(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	if err := docgen.Replace(page, seedsSection, "Seeds 1 to 1,000 broke no invariant."); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if code := run(arguments{seeds: 2, record: page, commit: "abc", quiet: true}); code != 0 {
			t.Fatalf("exit %d", code)
		}
	}
	text, _, err := docgen.Read(page, seedsSection)
	const want = "Seeds 1 to 1,004 broke no invariant. This sweep ran seeds 1,003 and up"
	if err != nil || !strings.Contains(text, want) || strings.Count(text, "Seeds 1 to") != 1 {
		t.Errorf("the section is %q (%v), want only %q", text, err, want)
	}
}
