package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/client"
)

func TestOneTaskIsSuspendedAndResumed(t *testing.T) {
	t.Parallel()
	s := startSteeredWith(t, strings.Replace(steeredFlow, "results: {}", "results: {}, suspendTasks: [scan]", 1))
	s.prints("suspend jobs --task mail", 0, `Check the name`, `Task "mail" of flow jobs is suspended until the run ends; .workpulling resume jobs --task 'mail' --data`)
	for _, task := range []string{"mail", "scan", "book"} {
		job := slices.Values([]client.Submission{{ID: task, Payload: []byte("ok")}})
		s.Expect(s.flow.Submit(t.Context(), job, client.SubmitOptions{Type: task})).To(gomega.Equal(client.SubmitCounts{New: 1}))
	}
	s.prints("jobs result jobs --wait book", 0, `ok`)
	s.prints("resume jobs", 0)
	s.until("status jobs --interval 0", `(?s)Warning: Task "scan" and 1 other are suspended.*mail +suspended +0 +1 job waits for its suspended task`)
	s.prints("jobs get jobs mail", 0, `Waits for:? +its suspended task to be resumed`)
	s.prints("jobs list jobs --state blocked", 0, `suspended task`)

	var out strings.Builder
	s.Expect(s.execute(t.Context(), &out, "resume jobs --task mial")).NotTo(gomega.BeZero())
	s.Expect(out.String()).To(gomega.ContainSubstring(`no suspended task "mial"; it has ["scan" "mail"]`))
	s.prints("resume jobs --task mail --task scan", 0, `"mail" of flow jobs is resumed`, `"scan" of flow jobs is resumed`)
	s.prints("jobs result jobs --wait mail", 0, `ok`)
	s.prints("jobs result jobs --wait scan", 0, `ok`)
	s.until("status jobs --interval 0", `^OK: No job is waiting`)
}
