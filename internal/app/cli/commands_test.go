package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/onsi/gomega"
	"github.com/onsi/gomega/gbytes"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/testkit"
)

// steeredFlow echoes a payload, unless it is "hold" or starts with "bad" or "worse". The last two
// fail and quote the payload until the file "fixed" exists.
const steeredFlow = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: jobs}
spec: {results: {}, redelivery: {maxAttempts: 1}}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: echoes}
spec:
  flows: [jobs]
  replicas: 1
  concurrency: 2
  handler:
    command:
      argv:
        - sh
        - -c
        - |
          job=$(mktemp %[1]s/job.XXXXXX); cat > "$job"
          test -e %[1]s/fixed || case $(cat "$job") in
            hold) exec sleep 600;;
            bad*) cat "$job" >&2; exit 65;;
            worse*) exit 9;;
          esac
          cat "$job"
  template: {spec: {containers: [{name: app, image: none}]}}
`

const (
	// hostileName is what an id can hold, and hostileBytes what a payload can.
	hostileName  = "a\u202e31m\u2066b"
	hostileBytes = "\x1b]0;title\a\x1b[2J\r\x9b\xff\x7f\u009b" + hostileName
)

var rawControl = regexp.MustCompile(`[\x00-\x08\x0b-\x1f\x7f-\x9f\x{202a}-\x{202e}\x{2066}-\x{2069}]`)

// steered is a real run, and a person who types commands at it.
type steered struct {
	*gomega.WithT
	*bench
	data string
	flow *client.Flow
	// stdin is what the person answers.
	stdin io.Reader
}

func startSteered(t *testing.T) *steered { return startSteeredWith(t, steeredFlow) }

// startSteeredWith takes a variant of steeredFlow.
func startSteeredWith(t *testing.T, manifests string) *steered {
	b := newBench(t, "")
	must(os.WriteFile(b.manifests, fmt.Appendf(nil, manifests, b.results), 0o600))
	b.start()
	s := &steered{WithT: gomega.NewWithT(t), bench: b, data: filepath.Join(b.dir, "data"), stdin: strings.NewReader("")}
	s.SetDefaultEventuallyTimeout(testkit.Timeout)
	c := client.ForDataDirectory(s.data)
	t.Cleanup(c.Close)
	s.flow = c.Flow("jobs")
	s.until("status jobs --interval 0", `echoes-0 +idle`)
	return s
}

// onTerminal makes every stream of a command count as a terminal. Its test cannot be parallel.
func onTerminal(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	before := isTerminal
	isTerminal = func(any) bool { return true }
	t.Cleanup(func() { isTerminal = before })
}

// execute runs a command as Main does, with all of its output in out, and returns the exit code.
func (s *steered) execute(ctx context.Context, out io.Writer, line string) int {
	root := command("")
	root.SetArgs(append(strings.Fields(line), "--data", s.data))
	root.SetIn(s.stdin)
	root.SetOut(out)
	root.SetErr(out)
	return execute(ctx, root)
}

// prints checks a command's exit code, and that its output matches the patterns.
func (s *steered) prints(line string, code int, patterns ...string) string {
	s.t.Helper()
	var out strings.Builder
	got := s.execute(s.t.Context(), &out, line)
	s.Expect(got).To(gomega.Equal(code), "%s:\n%s", line, &out)
	// The note goes to standard error, and can come between any two results on standard output.
	text := batchNote.FindString(out.String()) + batchNote.ReplaceAllString(out.String(), "")
	for _, pattern := range patterns {
		s.Expect([]string{out.String(), text}).To(gomega.ContainElement(gomega.MatchRegexp(pattern)), line)
	}
	return out.String()
}

var batchNote = regexp.MustCompile(`(?m)^Batch \S+ has \d+ jobs?\.\n`)

func (s *steered) until(line, pattern string) {
	s.t.Helper()
	testkit.Eventually(s.t, line+" prints "+pattern, func() bool {
		var out strings.Builder
		return s.execute(s.t.Context(), &out, line) == 0 && regexp.MustCompile(pattern).MatchString(out.String())
	})
}

// background starts a command that runs until it is interrupted. stop returns its exit code.
func (s *steered) background(line string) (shows func(pattern string), stop func() int) {
	ctx, cancel := context.WithCancel(s.t.Context())
	out, code := gbytes.NewBuffer(), make(chan int, 1)
	go func() { code <- s.execute(ctx, out, line) }()
	return func(pattern string) { s.Eventually(out, "1m").Should(gbytes.Say(pattern)) }, func() int { cancel(); return <-code }
}

func (s *steered) add(jobs ...client.Submission) {
	s.t.Helper()
	s.Expect(s.flow.Submit(s.t.Context(), slices.Values(jobs), client.SubmitOptions{})).To(gomega.Equal(client.SubmitCounts{New: len(jobs)}))
}

// fail adds jobs whose ids are their payloads, and waits until they are dead letters.
func (s *steered) fail(ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		s.add(client.Submission{ID: id, Payload: []byte(id)})
		s.prints("jobs get jobs --wait "+id, 0, `State: +failed`)
	}
}

// answerAfter is a person who answers yes after something else has happened.
type answerAfter func()

func (a answerAfter) Read(p []byte) (int, error) {
	a()
	return copy(p, "y\n"), nil
}

func TestDeadLettersAreFoundRedrivenAndDropped(t *testing.T) {
	s := startSteered(t)
	s.fail("bad1", "bad2", "worse1")
	s.prints("status", 0, `jobs +Running +Warning +0 +0 +3 +1/1`, "`workpulling dead-letters list jobs --data "+s.data+"`")
	s.prints("dead-letters list jobs", 0, `(?s)\n2 +[^\n]*65; response: \* +local\|bad2 [^\n]* bad2\n1 +[^\n]*code 9`)
	s.prints("dead-letters list jobs --group response", 0, `^No dead letters found`)
	s.prints("dead-letters list jobs --limit 1", 0, `bad1`, `--after 1\b`)
	s.prints("dead-letters list jobs --before 1h", 0, `^No dead letters found`)
	s.prints("dead-letters list jobs --id-prefix nobody", 0, `(?s)^No dead letters found.*starts with its submitter`)
	s.prints("dead-letters list jobs --before 1h -o json", 0, `"items": \[\]`)
	s.prints("jobs get jobs bad1", 0, `1 .* echoes-0 +rejected`, `Output of attempt 1 \(4 bytes\):\n  bad1\n`)
	s.prints("jobs payload jobs bad1", 0, `^bad1$`)
	s.prints("jobs result jobs bad1 --wait", exitDeadLetters, `is dead-lettered`)

	s.prints("dead-letters drop jobs", exitUsage, `--all`)
	s.prints("dead-letters drop jobs --reason= --since 1h --yes", exitUsage, `--reason is empty`)
	s.prints("dead-letters drop jobs --all", exitUsage, `Add --yes`)
	s.prints("dead-letters drop jobs bad1 unknown --yes", exitNotFound)
	s.prints("dead-letters drop jobs --reason 65 --dry-run --yes", 0, `Would drop 2 dead letters`)
	onTerminal(t)
	s.stdin = strings.NewReader("n\n")
	s.prints("dead-letters drop jobs --all", exitFailed, `Permanently drop 3 dead letters of flow jobs\? \[y/N\]`)
	asking, interrupt := context.WithCancel(t.Context())
	s.stdin = answerAfter(func() { interrupt(); <-t.Context().Done() })
	s.Expect(s.execute(asking, io.Discard, "dead-letters drop jobs --all")).To(gomega.Equal(exitSignal))
	s.stdin = answerAfter(func() { s.fail("worse2") })
	s.prints("dead-letters drop jobs --id-prefix local|worse", 0, `Dropped 1 dead letter\.`)

	must(os.WriteFile(filepath.Join(s.results, "fixed"), nil, 0o600))
	s.prints("jobs retry jobs worse2", 0, `local\|worse2 +redriven`)
	s.prints("dead-letters redrive jobs --all", 0, `Redrove 2 dead letters`)
	s.prints("jobs result jobs bad2 --wait", 0, `^bad2\n$`)
	s.prints("jobs payload jobs bad2", exitFailed, `^workpulling: the job has finished, and its payload`)
	s.prints("jobs retry jobs bad2", exitFailed, `has finished \(succeeded\).*only if it must run again`)
}

func TestJobsAreWatchedCancelledAndSuspended(t *testing.T) {
	testkit.Long(t)
	s := startSteered(t)
	shows, stop := s.background("status jobs --watch --interval 20ms")
	s.add(client.Submission{ID: "long", Payload: []byte("hold")})
	shows(`(?s)Per second: .*echoes-0 +busy +1/2 +local\|long`)
	for id, key := range map[string]string{"1": "acme", "2": "acme", "3": "zenith"} {
		s.add(client.Submission{ID: id, Key: key, Delay: time.Hour, Payload: []byte(id)})
	}
	var status flowStatus
	must(json.Unmarshal([]byte(s.prints("status jobs --interval 1ms -o json", 0)), &status))
	s.Expect(status.Counts).To(gomega.Equal(&client.Counts{Scheduled: 3, Running: 1}))
	s.Expect(status.Rates).NotTo(gomega.BeNil())
	s.prints("jobs list jobs --key zenith", 0, `^ID .*\nlocal\|3 +scheduled +zenith .*\n$`)
	s.prints("jobs list jobs --state late", exitUsage, `scheduled`)

	s.prints("jobs cancel jobs --key acme", exitUsage, `now 2`)
	s.prints("jobs cancel jobs --all --dry-run", 0, `Would cancel 4 jobs`)
	s.prints("jobs cancel jobs --key acme --yes", 0, `Cancelled 2 jobs`)
	s.prints("jobs cancel jobs long -y", 0, `Asked workers to stop 1 job`)
	s.prints("jobs get jobs long --wait", 0, `State: +cancelled`)

	s.prints("suspend jobs", 0, "suspended until the run ends; `workpulling resume jobs --data ")
	shows(`Warning: The flow is suspended`)
	s.prints("resume jobs", 0)
	s.until("status jobs --interval 0", `State: +Running`)
	s.prints("jobs retry jobs 3", 0, `due now`)
	s.prints("jobs result jobs 3 --wait", 0, `^3$`)
	s.prints("queue check --flow jobs", 0, `intact: 0 pending`)
	s.prints("status other", exitNotFound, `flows here: jobs`)
	s.prints("status jobs -n shop", exitUsage, `--namespace`)
	s.Expect(called(t, "__complete", "jobs", "get", "--data", s.data, "j")).To(gomega.HavePrefix("jobs\n:4"))
	s.Expect(called(t, "__complete", "logs", "--data", s.data, "--pool", "")).To(gomega.HavePrefix("echoes\n:4"))

	s.kill()
	shows(`Disconnected`)
	s.Expect(stop()).To(gomega.BeZero())
	s.prints("status", exitUnavailable, `no run is active`)
}

func TestJobTextNeverReachesATerminalRaw(t *testing.T) {
	s := startSteered(t)
	shows, stop := s.background("logs jobs --follow")
	good, bad, held := "good"+hostileName, "bad"+hostileName, "held"+hostileName
	s.add(client.Submission{ID: good, Payload: []byte(hostileBytes)}, client.Submission{ID: bad, Payload: []byte("bad" + hostileBytes + "\n")},
		client.Submission{ID: held, Payload: []byte("hold")})
	s.Expect(s.prints("jobs result jobs --wait "+good, 0)).To(gomega.Equal(hostileBytes))
	s.prints("jobs get jobs --wait "+bad, 0)
	s.Expect(s.prints("jobs payload jobs "+bad, 0)).To(gomega.Equal("bad" + hostileBytes + "\n"))
	shows(`\[echoes-0\] .*bad.*title`)
	s.Expect(stop()).To(gomega.BeZero())
	s.until("status jobs --interval 0", "held")
	var job client.Job
	must(yaml.Unmarshal([]byte(s.prints("jobs get jobs -o yaml "+bad, 0)), &job))
	s.Expect(job.ID).To(gomega.Equal("local|" + bad))

	onTerminal(t)
	lines := []string{"jobs result jobs " + good, "jobs payload jobs " + bad, "logs jobs", "jobs get jobs " + hostileName, "status --" + hostileName}
	for _, line := range []string{
		"status jobs --interval 0", "jobs list jobs", "jobs get jobs " + bad, "jobs retry jobs " + held,
		"dead-letters list jobs", "dead-letters list jobs --jobs", "dead-letters drop jobs --all --dry-run",
	} {
		lines = append(lines, line, line+" -o json", line+" -o yaml")
	}
	for _, line := range append(lines, "dead-letters drop jobs --all") {
		var out strings.Builder
		s.execute(t.Context(), &out, line)
		if text := out.String(); rawControl.MatchString(text) || !utf8.ValidString(text) || !strings.Contains(text, "31m") {
			t.Errorf("%q printed %q", line, text)
		}
	}
	s.Expect(rawControl.FindString(s.said())).To(gomega.BeEmpty(), "the run's own output")
}
