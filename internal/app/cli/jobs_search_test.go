package cli

import (
	"testing"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/testkit"
)

func TestFindingAJobByItsArguments(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredSpec(t, "results: {}, history: {inputs: Enabled}")
	s.prints("submit jobs --batch-id may --lines "+s.file("may", "ana-1\nbad-Ana\nbob\n"), 0)
	s.add(client.Submission{ID: "reminder", Payload: []byte("\x1b[2J ana"), Delay: time.Hour})
	s.until("jobs list jobs", `(?s)may-1 +succeeded.*ana-1.*may-2 +failed.*bad-Ana.*may-3 +succeeded`)

	found := s.prints("jobs list jobs --contains ANA", 0, `(?s)reminder +scheduled.*may-2 +failed.*may-1 +succeeded`, `Found 3 in 4 jobs`)
	s.Expect(found).NotTo(gomega.ContainSubstring("\x1b"))
	s.prints("jobs list jobs --contains ana --limit 1", 0, `reminder`, `add --after 4\.`)
	s.prints("jobs list jobs --contains ana --after 4 --state succeeded", 0, `may-1`, `Found 1 in 2 jobs`)
	s.prints("jobs list jobs --contains ana --batch-id may -o json", 0, `"arguments": "bad-Ana"`, `Found 2 `)
	s.prints("jobs list jobs --contains=", exitUsage, `--contains is empty`)
	s.prints("dead-letters list jobs --jobs", 0, `may-2 .*bad-Ana`)

	s.prints("jobs erase jobs may-1 --yes", 0)
	s.prints("jobs list jobs --contains ana-1", 0, `Found 0 in 3 jobs`, `Could not search 1 succeeded job whose input was erased`)
}
