package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/producer/jobjson"
)

func TestAFailingJobShowsHowLongItIsRetried(t *testing.T) {
	s := startSteeredWith(t, strings.Replace(steeredFlow, "redelivery: {maxAttempts: 1}", `schedules: [{name: daily, everySeconds: 86400, payload: worse}],
  redelivery: {maxAttempts: 150, backoff: {initialMilliseconds: 100, maxMilliseconds: 900000}}`, 1))
	id := strings.TrimSpace(s.prints("trigger jobs daily", 0))
	s.until("status jobs --interval 0", `is\s+retried\s+for\s+about\s+2\d\s+hours`)
	s.prints("jobs get jobs "+id, 0, `Retries end:? +in about 2\d hours`)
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
