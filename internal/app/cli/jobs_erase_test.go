package cli

import (
	"testing"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/testkit"
)

func TestErasingAKeyNamesTheJobsThatItLeaves(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredSpec(t, "results: {}, history: {logs: Enabled, inputs: Enabled}")
	s.prints("submit jobs --batch-id other --wait --lines "+s.file("other", "bob\n"), 0)
	s.prints("submit jobs --batch-id may --key acme --lines "+s.file("may", "secret\nbad-secret\n"), 0)
	s.add(client.Submission{ID: "reminder", Key: "acme", Payload: []byte("x"), Delay: time.Hour})
	s.until("jobs list jobs", `(?s)may-1 +succeeded.*may-2 +failed`)
	s.prints("jobs get jobs may-1", 0, `secret`)

	for _, mistake := range []string{"--yes", "--key= --yes", "may-1 --key acme --yes", "may-1"} {
		s.prints("jobs erase jobs "+mistake, exitUsage)
	}
	s.prints("jobs erase jobs --key nobody --yes", 1, `lists no job`)
	s.prints("jobs erase jobs --key acme --yes", 1, `Erased 1 of 3 jobs`, `may-2": .*dead letter`, `reminder": .*not finished`)
	s.prints("jobs get jobs may-2", 0, `bad-secret`)
	s.prints("jobs result jobs may-1", exitNotFound, `erased`)
	s.prints("batches status jobs may", 0, `1 evicted, expired or erased`)

	s.prints("dead-letters drop jobs may-2 --yes", 0)
	for _, line := range []string{"jobs get jobs may-1", "jobs get jobs may-2 -o json", "jobs list jobs -o json"} {
		s.Expect(s.prints(line, 0)).NotTo(gomega.ContainSubstring("secret"), line)
	}
	s.prints("jobs erase jobs may-1 may-2 --yes", 0, `Erased 2 of 2 jobs`, `own output.* is not erased`)
	s.prints("jobs erase jobs unknown --yes", exitNotFound, `has no job "unknown"`)
	s.prints("jobs result jobs other-1", 0, `bob`)
}
