package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/runtest"
)

// fanOut submits a batch of lines, and its final step "|then|%app|<batch>".
func (s *steered) fanOut(batch, flags, lines, stepPayload string) {
	s.t.Helper()
	s.prints("submit jobs --batch-id "+batch+" "+flags+" --lines "+s.file(batch, lines), 0)
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, "http://localhost/v1/flows/jobs/jobs", strings.NewReader(stepPayload))
	must(err)
	request.Header = http.Header{"Idempotency-Key": {"then"}, "Workpulling-After": {batch}}
	response, err := runtest.Intake(s.data).Do(request)
	must(err)
	defer response.Body.Close()
	s.Expect(response).To(gomega.HaveHTTPStatus(http.StatusCreated))
}

func TestHeldStepsAreShownReleasedAndCancelled(t *testing.T) {
	t.Parallel()
	s := startSteered(t)
	s.fanOut("later", "--delay 1h", "ok\n", "ok")
	for _, batch := range []string{"may", "june", "july"} {
		s.fanOut(batch, "", "ok\nbad\n", "ok")
		s.prints("batches status jobs --wait "+batch, exitDeadLetters, `State: +held\n`, `Final step: +\|then\|%app\|`+batch,
			`Step state: +held by local\|`+batch+`-2 \(dead-lettered\)`, `final step: held`)
	}
	s.prints("batches list jobs", 0, `may +held .* held by local\|may-2`, `later +running .* waiting\n`)
	s.prints("batches status jobs may -o json", 0, `"state": "complete"`, `"heldBy": "local\|may-2"`)
	s.until("jobs list jobs --state held", `^ID.*\n(\|then\|.*-2.*\n){3}$`)
	s.prints("jobs list jobs --state held --batch-id may", exitFailed, `not among a batch's jobs`)

	s.prints("jobs retry jobs |then|%app|may", 0, `may +released`, `without the results`)
	s.prints("batches status jobs may --wait", exitDeadLetters, `State: +complete`, `Step state: +succeeded`)
	s.prints("jobs retry jobs |then|%app|may", exitFailed, `would belong to no batch`)
	s.prints("jobs cancel jobs --state held --id-prefix |then|%app|july --yes", 0, `includes 1 final step`, `Cancelled 1 job\.`)
	s.prints("jobs retry jobs --state held --dry-run", 0, `Would release 1 final step\. .*without the results`)
	s.prints("jobs retry jobs --state held", exitUsage, `without the results.*\(now 1\)\? Add --yes`)
	s.prints("jobs retry jobs --state held --yes", 0, `^Released 1 final step\.\n$`)
	s.until("batches list jobs", `(?s)july +cancelled [^\n]* cancelled\n.*june +complete [^\n]* succeeded, released without 1 of the results\n.*later [^\n]* waiting\n`)
}

func TestACancellationSaysWhatBecomesOfTheFinalStep(t *testing.T) {
	t.Parallel()
	s := startSteered(t)
	s.fanOut("may", "--delay 1h --key acme", "ok\n", "ok")
	for _, whole := range []string{"batches cancel jobs may", "jobs cancel jobs --batch-id may", "jobs cancel jobs --all", "jobs cancel jobs --key acme"} {
		s.prints(whole+" --dry-run", 0, `^This includes 1 final step\..*later\.\nWould cancel 2 jobs\.\n$`)
		s.prints(whole, exitUsage, `includes 1 final step`, `\(now 2\)`)
	}
	for _, members := range []string{"may-1", "--id-prefix local|may", "--batch-id may --key acme"} {
		s.prints("jobs cancel jobs --dry-run "+members, 0, `^A cancelled member .* holds its final step.*\nWould cancel 1 job\.\n$`)
	}
	s.prints("submit jobs --batch-id may --key acme --delay 1h --lines "+s.file("more", "ok\nlate\n"), exitFailed, `already has its final step`)
	s.prints("submit jobs --replace --id-field id --lines "+s.file("full", `{"id":"batches/may|1"}`), exitFailed, `a task's full id`)
	s.prints("jobs cancel jobs --batch-id may --key acme --yes", 0, `Cancelled 1 job\.`)
	s.until("batches status jobs may", `held by local\|may-1 \(cancelled\)`)
	s.prints("batches cancel jobs may --yes -o json", 0, `"cancelled": 1`, `"matched": 1`, `"finalSteps": 1`)
	s.prints("batches status jobs may", 0, `State: +cancelled`, `Step state: +cancelled`)
}

func TestWaitingForABatchIncludesItsFinalStep(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	s.fanOut("slow", "", "ok\n", "hold")
	s.until("batches status jobs slow", `State: +finishing`)
	s.prints("jobs cancel jobs |then|%app|slow --yes", 0)
	s.prints("batches status jobs slow --wait", exitDeadLetters, `1 succeeded; final step: cancelled`)

	s.fanOut("may", "", "ok\n", "bad")
	s.prints("batches status jobs may --wait", exitDeadLetters, `State: +held`, `final step: dead-lettered`)
	must(os.WriteFile(filepath.Join(s.results, "fixed"), nil, 0o600))
	s.prints("jobs retry jobs |then|%app|may", 0, `redriven`)
	s.prints("batches status jobs may --wait", 0, `State: +complete`, `Step state: +succeeded`)
}
