package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

func TestAListSaysThatResultsWereEvicted(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredWith(t, strings.Replace(steeredFlow, "results: {}", "results: {maxBytes: 1024}", 1))
	succeed := func(id string) {
		s.add(client.Submission{ID: id, Payload: []byte(id)})
		s.prints("jobs get jobs --wait "+id, 0)
	}
	succeed("erased")
	s.prints("jobs erase jobs erased --yes", 0)
	succeed("evicted")
	s.Expect(s.prints("jobs list jobs", 0)).NotTo(gomega.ContainSubstring("incomplete"))
	between := time.Now().Format(time.RFC3339Nano)
	succeed("kept")
	s.until("jobs list jobs", "may be incomplete")
	s.Expect(s.prints("jobs list jobs --since "+between, 0, "kept")).NotTo(gomega.ContainSubstring("incomplete"))

	var stdout, stderr strings.Builder
	root := command("")
	root.SetArgs([]string{"jobs", "list", "jobs", "-o", "json", "--data", s.data})
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	s.Expect(execute(t.Context(), root)).To(gomega.BeZero())
	s.Expect(stderr.String()).To(gomega.Equal(jobjson.IncompleteList + "\n"))
	var fields map[string]json.RawMessage
	s.Expect(json.Unmarshal([]byte(stdout.String()), &fields)).To(gomega.Succeed())
	s.Expect(fields).To(gomega.HaveKeyWithValue("incomplete", json.RawMessage("true")))

	for _, order := range []string{"", "oldest"} {
		s.Eventually(s.consoleView).WithArguments(s.said(), "/flows/jobs/jobs?state=confirmed&order="+order).
			Should(gomega.ContainSubstring("may be incomplete"))
	}
}
