package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

func TestAFailingJobShowsHowLongItIsRetried(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredWith(t, strings.Replace(steeredFlow, "redelivery: {maxAttempts: 1}", `schedules: [{name: daily, everySeconds: 86400, payload: worse}],
  redelivery: {maxAttempts: 150, backoff: {initialMilliseconds: 100, maxMilliseconds: 900000}}`, 1))
	id := strings.TrimSpace(s.prints("trigger jobs daily", 0))
	s.until("status jobs --interval 0", `is\s+retried\s+for\s+about\s+2\d\s+hours`)
	s.prints("jobs get jobs "+id, 0, `Retries end:? +in about 2\d hours`)
}

func TestTheWarningAboutAFailingJobNamesItsTaskItsErrorAndTheCount(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredWith(t, strings.NewReplacer(
		"maxAttempts: 1", "maxAttempts: 1000, pausePolicy: Never, backoff: {initialMilliseconds: 100, maxMilliseconds: 900000}", "exit 65", "exit 9",
	).Replace(steeredFlow))
	s.add(client.Submission{ID: "reminder", Payload: []byte("x"), Delay: time.Hour})
	s.prints("submit jobs --batch-id may --type mail --lines "+s.file("may", "bad-secret\nbad-secret\n"), 0)
	const warning = `Warning: Task "mail" fails with "[^"]*bad-secret", and the flow has 2 retrying jobs;.*jobs retry jobs --state retrying --type 'mail'`
	s.until("status jobs --interval 0", "(?s)"+strings.ReplaceAll(warning, " ", `\s+`))
}

func TestFailingJobsAreRetriedAndCancelledByFilter(t *testing.T) {
	t.Parallel()
	s := startSteeredWith(t, strings.Replace(steeredFlow, "{maxAttempts: 1}", "{pausePolicy: Never, backoff: {initialMilliseconds: 900000, maxMilliseconds: 900000}}", 1))
	s.add(client.Submission{ID: "reminder", Payload: []byte("x"), Delay: time.Hour})
	s.prints("submit jobs --batch-id may --type mail --lines "+s.file("may", "worse\nworse\nbad\n"), 0)
	s.prints("submit jobs --batch-id june --type bill --lines "+s.file("june", "worse\n"), 0)
	s.until("jobs list jobs --state retrying", `(?s)may-1 +retrying.*may-2 +retrying.*june-1 +retrying`)
	s.until("jobs list jobs --state dead-lettered", `may-3`)

	for _, mistake := range []string{"", "--all", "--state scheduled", "--state unfinished", "--type=", "may-1 --type mail", "may-1 --dry-run"} {
		s.prints("jobs retry jobs "+mistake, exitUsage)
	}
	s.prints("jobs retry jobs --since 1h --dry-run", 0, `Would retry 3 jobs`)
	s.prints("jobs retry jobs --type other", 0, `No retrying job matches`)
	s.prints("jobs cancel jobs --state retrying --type bill --since 1h --yes", 0, `Cancelled 1 job\.`)

	must(os.WriteFile(filepath.Join(s.results, "fixed"), nil, 0o600))
	s.prints("jobs retry jobs --batch-id may -o json", 0, `"matched": 2,\s+"retried": 2`)
	s.prints("jobs retry jobs --state dead-lettered --type mail", 0, `Redrove 1 dead letter\.`)
	s.until("jobs list jobs", `(?s)reminder +scheduled.*may-1 +succeeded.*may-2 +succeeded.*may-3 +succeeded.*june-1 +cancelled`)
}

func TestCancelWarnsOfRetriesThatMaySucceed(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredWith(t, strings.Replace(steeredFlow, "{maxAttempts: 1}", "{backoff: {initialMilliseconds: 900000, maxMilliseconds: 900000}}", 1))
	s.prints("submit jobs --batch-id may --lines "+s.file("may", "worse\n"), 0)
	s.until("jobs list jobs --state retrying", `may-1 +retrying`)
	s.prints("suspend jobs --accept-jobs", 0)
	s.prints("jobs retry jobs --state retrying", 0, `Retried 1 job`)
	s.prints("jobs cancel jobs --state retrying --dry-run", 0, `includes 1 job that is due`)
}

func TestAJobSaysThatItsFailureUsedNoAttempt(t *testing.T) {
	for attempts, want := range map[int]string{1: "used no attempt", 2: "or later"} {
		job := client.Job{Attempts: attempts, RetriesEnd: time.Now(), History: []jobjson.Attempt{{Number: 2, Reason: "failed"}}}
		job.LastFailure.Reason = "failed"
		if got := retriesEndText(job); !strings.Contains(got, want) {
			t.Errorf("with %d attempts used: got %q, want %q", attempts, got, want)
		}
	}
}

func TestAJobShowsItsTaskItsInputAndWhatHoldsIt(t *testing.T) {
	t.Parallel()
	s := startSteeredSpec(t, "history: {inputs: Enabled}")
	s.prints("submit jobs --batch-id done --wait --lines "+s.file("one", "ana\x1b\n"), 0)
	s.prints("jobs get jobs done-1", 0, `Input:\n  ana\\x1b\n`, `Logs: +off`)
	s.prints("submit jobs --batch-id long --type export --lines "+s.file("rows", "hold\nhold\nhold\n"), 0)
	s.until("status jobs --interval 0", `(?s)\nexport +0 +0 +2\n.*long-1 +\S+ +export\n`)
	s.prints("jobs get jobs long-1", 0, `Started: `)
	s.prints("jobs get jobs long-3", 0, `Waits for: +a free slot: 2 of 2 are busy`)
	s.prints("jobs cancel jobs --all --yes", 0)
	s.until("jobs get jobs long-1", `echoes-0 +cancelled\n`)
}
