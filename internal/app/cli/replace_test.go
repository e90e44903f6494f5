package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
)

// replacedFlow allows one attempt, so a replacement that uses it leaves a dead letter. Each job is a
// script, and notes the launcher that ran it.
const replacedFlow = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: jobs}
spec: {redelivery: {maxAttempts: 1, pausePolicy: Never}}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: jobs}
spec:
  flows: [jobs]
  concurrency: 2
  %s
  handler: {command: {argv: [sh, -c, 'cd results; echo $PPID >> launchers; . /dev/stdin']}}
  template: {spec: {containers: [{name: app, image: none}]}}
`

// jobsOfEachApp counts the jobs of replacedFlow by the process that ran them, in order.
func (b *bench) jobsOfEachApp() (counts []int) {
	raw, err := os.ReadFile(filepath.Join(b.results, "launchers"))
	must(err)
	var last string
	for pid := range strings.FieldsSeq(string(raw)) {
		if pid != last {
			counts, last = append(counts, 0), pid
		}
		counts[len(counts)-1]++
	}
	return counts
}

func TestRunReplacesAWorkerAtItsLimitOfJobs(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := newBench(t, fmt.Sprintf(replacedFlow, "maxJobsPerWorker: 3"))
	b.start()
	for i := range 7 {
		b.submit("jobs", fmt.Sprint(i), "true")
	}
	for i := range 7 {
		b.confirmed("jobs", strconv.Itoa(i))
	}
	if diff := cmp.Diff([]int{3, 3, 1}, b.jobsOfEachApp()); diff != "" {
		t.Errorf("jobs of each app (-want +got):\n%s", diff)
	}
	if said := b.said(); strings.Count(said, "reached its limit of jobs") != 2 {
		t.Errorf("want two replacements with their cause, got:\n%s", said)
	}
}

func TestRunFinishesRunningJobsBeforeItReplacesAWorker(t *testing.T) {
	t.Parallel()
	b := newBench(t, fmt.Sprintf(replacedFlow, "brokenWorkerPolicy: Keep"))
	b.start()
	b.submit("jobs", "long", "touch waiting; until test -e go; do sleep 0.05; done")
	testkit.Eventually(t, "the job runs", func() bool { return !missing(filepath.Join(b.results, "waiting")) })
	b.submit("jobs", "asks", "workpulling-job replace-worker")
	b.submit("jobs", "next", "true")
	testkit.Eventually(t, "the run says why it drains", func() bool {
		return strings.Contains(b.said(), "restarting its app, because a handler asked for a new worker")
	})
	must(os.WriteFile(filepath.Join(b.results, "go"), nil, 0o600))
	for _, key := range []string{"long", "asks", "next"} {
		b.confirmed("jobs", key)
	}
	if diff := cmp.Diff([]int{2, 1}, b.jobsOfEachApp()); diff != "" {
		t.Errorf("jobs of each app (-want +got):\n%s", diff)
	}
}

func TestAReplacementCutsAJobOffAtTheDrainTimeoutWithoutUsingAnAttempt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := newBench(t, fmt.Sprintf(replacedFlow, "drain: {timeoutSeconds: 1}"))
	b.start()
	b.submit("jobs", "long", "test -e waiting || { touch waiting; sleep 600; }")
	testkit.Eventually(t, "the job runs", func() bool { return !missing(filepath.Join(b.results, "waiting")) })
	b.submit("jobs", "asks", "workpulling-job replace-worker")
	b.confirmed("jobs", "long")
	if diff := cmp.Diff([]int{2, 1}, b.jobsOfEachApp()); diff != "" {
		t.Errorf("jobs of each app (-want +got):\n%s", diff)
	}
}
