package cli

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/onsi/gomega"
	"github.com/onsi/gomega/gbytes"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestAWarningIsPrintedOnceAndThenRarely(t *testing.T) {
	var limiter warningLimiter
	var printed []string
	for _, seen := range []struct {
		seconds int64
		warning string
	}{{1, ""}, {2, "a"}, {3, "b"}, {302, "a"}, {303, "c"}, {304, "d"}, {9998, "c"}, {9999, ""}} {
		if limiter.admit(seen.warning, time.Unix(seen.seconds, 0)) {
			printed = append(printed, seen.warning)
		}
	}
	if diff := cmp.Diff([]string{"a", "c"}, printed); diff != "" {
		t.Errorf("the warnings (-want +got):\n%s", diff)
	}
}

func TestEveryCommandThatWaitsWarnsOfItsOwnFailingJobs(t *testing.T) {
	testkit.Long(t)
	s := startSteeredWith(t, strings.NewReplacer(
		"maxAttempts: 1", "maxAttempts: 1000, backoff: {initialMilliseconds: 400, maxMilliseconds: 400}", "exit 65", "exit 9",
	).Replace(steeredFlow))
	s.prints("submit jobs --batch-id may --lines "+s.file("may", "bad-may\x1b[2J\n"), 0)
	s.prints("submit jobs --delay 1h --batch-id slow --lines "+s.file("slow", "later\n"), 0)

	const ofMay, ofJob = `The jobs of batch "may" keep failing.*bad-may`, `Job "local\|may-1" keeps failing.*bad-may`
	june := " --lines " + s.file("june", "bad-june\n")
	warnings := map[string]string{
		"submit jobs --wait -o json --batch-id june" + june:                                           `The jobs of batch "june" keep failing.*bad-june`,
		"submit jobs --wait --no-batch --batch-id may --lines " + s.file("again", "bad-may\x1b[2J\n"): ofJob,
		"batches status jobs may --wait":                                                              ofMay,
		"batches results jobs may --wait":                                                             ofMay,
		"jobs get jobs may-1 --wait":                                                                  ofJob,
		"jobs result jobs may-1 --wait":                                                               ofJob,
		"batches status jobs slow --wait":                                                             "",
		"jobs result jobs slow-1 --wait":                                                              "",
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	stdout, stderr := gbytes.NewBuffer(), map[string]*gbytes.Buffer{}
	for line := range warnings {
		stderr[line] = gbytes.NewBuffer()
		root := command("")
		root.SetArgs(append(strings.Fields(line), "--data", s.data))
		root.SetOut(stdout)
		root.SetErr(stderr[line])
		running.Go(func() { execute(ctx, root) })
	}
	for line, warning := range warnings {
		if warning != "" {
			s.Eventually(stderr[line], "1m").Should(gbytes.Say(`Warning: `+warning+`.*pausePolicy`), line)
		}
	}
	s.prints("batches status jobs may", 0, `Warning: `+ofMay)
	for line, warning := range warnings {
		said := string(stderr[line].Contents())
		s.Expect(strings.Count(said, "Warning: ")).To(gomega.Equal(min(len(warning), 1)), "%s:\n%s", line, said)
		s.Expect(said).NotTo(gomega.MatchRegexp(rawControl.String()), line)
	}
	s.Expect(string(stdout.Contents())).To(gomega.BeEmpty())
}
