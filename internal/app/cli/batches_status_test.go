package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/testkit"
)

func startSteeredSpec(t *testing.T, spec string) *steered {
	return startSteeredWith(t, strings.Replace(steeredFlow, "results: {}, redelivery: {maxAttempts: 1}", spec, 1))
}

func (s *steered) batch(name string) client.Batch {
	batch, err := s.flow.Batch(s.t.Context(), name)
	must(err)
	return batch
}

func TestABlockedBatchNamesTheCauseUntilItsKeyIsRedriven(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredSpec(t, "keys: {ordering: Strict}")
	rows := s.file("rows", "ok\nbad\nok\n")
	for _, key := range []string{"acme", "zenith"} {
		s.prints("submit jobs --batch-id "+key+" --key "+key+" --lines "+rows, 0)
		s.Eventually(func() string { return s.batch(key).Blocked }).Should(gomega.ContainSubstring(`"local|` + key + `-3"`))
		s.Expect(s.batch(key).SecondsLeft).To(gomega.BeZero())
	}
	s.prints("batches status jobs acme", 0, `State: +running`, `Blocked: .* dead letter of its key "acme"`)
	s.prints("status jobs --interval 0", 0, `Blocked by: +a dead letter of its key\n`)
	s.prints("status", 0, `\njobs: Warning: .*\njobs: Warning: `)
	s.prints("submit jobs --batch-id behind --key acme --lines "+s.file("one", "ok\n"), 0)
	s.prints("submit jobs --batch-id free --delay 1h --lines "+s.file("one", "ok\n"), 0)
	s.prints("batches list jobs", 0, `free +running +1 +1 unfinished +\w+\n.*behind .* blocked .*\n.*zenith .* blocked .*\n.*acme .* blocked`)

	must(os.WriteFile(filepath.Join(s.results, "fixed"), nil, 0o600))
	s.prints("dead-letters redrive jobs --key=", exitUsage, `--key is empty`)
	s.prints("dead-letters redrive jobs --key nobody", 0, `No dead letter matches`)
	s.prints("dead-letters redrive jobs --key zenith", 0, `Redrove 1 dead letter\.`)
	s.prints("batches status jobs zenith --wait", 0, `3: 3 succeeded`)
	s.prints("dead-letters list jobs --jobs", 0, `^ID.*\nlocal\|acme-2 .*\n$`)
	s.prints("jobs list jobs --state succeeded --key acme", 0, `^ID.*\nlocal\|acme-1 +succeeded .*\n$`)
	s.prints("jobs get jobs acme-1", 0, `State: +succeeded`, `Batch: +%app\|acme`)

	s.prints("suspend jobs", 0)
	s.Eventually(func() string { return s.batch("free").Blocked }).Should(gomega.ContainSubstring("suspended"))
}

func TestLostResultsAreCountedAndTheAdviceRunsTheirRows(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredSpec(t, "results: {maxResultBytes: 10}")
	s.prints("submit jobs --batch-id may --lines "+s.file("rows", "short\nmore-than-ten-bytes\n"), 0)
	s.prints("batches status jobs may --wait", 0, `Lost results: +1: 1 dropped, 0 evicted`, `with a new --batch-id`)
	s.Expect(s.batch("may").Results).To(gomega.BeZero(), "a poll counts nothing")

	rows := " --id-field n --csv " + s.file("rows.csv", "n\na\n")
	s.prints("submit jobs"+rows, 0, `1 new`)
	s.prints("submit jobs --batch-id again"+rows, 0, `1 new`)
}

func TestJobsThatAreBeingRetriedAreListed(t *testing.T) {
	t.Parallel()
	s := startSteeredSpec(t, "redelivery: {maxAttempts: 100}")
	s.prints("submit jobs --batch-id later --delay 1h --lines "+s.file("rows", "ok\n"), 0)
	s.prints("submit jobs --batch-id may --lines "+s.file("rows", "ok\nworse\nworse\n"), 0)
	s.Eventually(func() ([]client.Job, error) {
		page, err := s.flow.Jobs(t.Context(), client.JobFilter{State: "retrying"}, 0, 0)
		return page.Items, err
	}).Should(gomega.HaveLen(2))
	s.prints("jobs list jobs --state retrying --batch-id may", 0, `^ID.*\n(local\|may-[23] .*code 9.*\n){2}$`)
	s.prints("jobs list jobs --state retrying --limit 1", 0, `may-2`, `--after \d`)
}

func TestJobsThatFailInAPauseAreBeingRetriedToo(t *testing.T) {
	t.Parallel()
	s := startSteeredSpec(t, "redelivery: {maxAttempts: 100}")
	s.prints("submit jobs --lines "+s.file("rows", strings.Repeat("worse\n", 100)), 0)
	s.Eventually(func() ([]client.Job, error) {
		page, err := s.flow.Jobs(t.Context(), client.JobFilter{State: "retrying"}, 0, 0)
		return page.Items, err
	}).Should(gomega.ContainElement(gomega.HaveField("Attempts", 0)))
}

func TestOnlyItsOwnDelaysTakeABatchsTimeLeft(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteered(t)
	s.prints("submit jobs --batch-id may --wait "+s.file("a", "ok"), 0)
	add := func(batch string, jobs ...client.Submission) {
		_, err := s.flow.Submit(t.Context(), slices.Values(jobs), client.SubmitOptions{Batch: batch})
		must(err)
	}
	add("other", client.Submission{ID: "other", Payload: []byte("ok"), Delay: time.Hour})
	// The other batch takes both slots, because a long job of its own would hide the time too.
	s.prints("suspend jobs --accept-jobs", 0)
	add("may", client.Submission{ID: "quick", Payload: []byte("ok")})
	add("other", client.Submission{ID: "slow", Payload: []byte("hold")}, client.Submission{ID: "slower", Payload: []byte("hold")})
	add("may", client.Submission{ID: "waiting", Payload: []byte("ok")})
	s.prints("resume jobs", 0)
	s.Eventually(func() float64 { return s.batch("may").SecondsLeft }).Should(gomega.BeNumerically(">", 0))
	add("may", client.Submission{ID: "late", Payload: []byte("ok"), Delay: time.Hour})
	s.Expect(s.batch("may").SecondsLeft).To(gomega.BeZero())
	s.prints("jobs cancel jobs --yes --all", 0)
}

func TestALongJobHidesTheTimeLeft(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredSpec(t, "results: {}")
	s.prints("submit jobs --batch-id may --lines "+s.file("rows", "hold\n"+strings.Repeat("ok\n", 20)), 0)
	s.Eventually(s.batch).WithArguments("may").Should(gomega.And(
		gomega.HaveField("JobsPerSecond", gomega.BeNumerically(">", 0)), gomega.HaveField("SecondsLeft", gomega.BeZero())))
	s.prints("jobs cancel jobs --yes --all", 0)
}
