package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
)

// watchedFlow allows one attempt, so a restart that uses it leaves a dead letter.
const watchedFlow = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: jobs}
spec: {redelivery: {maxAttempts: 1}}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: jobs}
spec:
  flows: [jobs]
  drain: {timeoutSeconds: 1}
  template: {spec: {containers: [{name: app, image: none, command: [sh, app.sh]}]}}
`

func TestWatchRestartsWithoutUsingAnAttempt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := newBench(t, watchedFlow)
	self, err := os.Executable()
	must(err)
	save := func(code string) { must(os.WriteFile(filepath.Join(b.dir, "app.sh"), []byte(code), 0o600)) }
	says := func(text string) {
		testkit.Eventually(t, "the run says "+text, func() bool { return strings.Contains(b.said(), text) })
	}
	app := fmt.Sprintf("%s=%s RESULTS=%s exec %s\n", asApp, appPosted, b.results, self)
	save(app)
	b.start("--watch")
	id := b.submit("jobs", "1", "wait")
	testkit.Eventually(t, "the job runs", func() bool { return !missing(filepath.Join(b.results, "waiting")) })

	save("exit 2")
	says("the restart waits for running jobs (1); cancel them")
	says("exit code 2")
	must(os.WriteFile(filepath.Join(b.results, "go"), nil, 0o600))
	save(app)
	b.confirmed("jobs", "1")
	if diff := cmp.Diff([]string{id}, handled(b.results)); diff != "" {
		t.Errorf("handled (-want +got):\n%s", diff)
	}

	must(os.WriteFile(b.manifests, []byte(watchedFlow+"  replicas: 2\n"), 0o600))
	says("m.yaml changed; manifests are read only at the start")
}

func TestWatchAsksForABuildAndNoticesIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, flow := range map[string]string{
		"server":  strings.Replace(watchedFlow, "[sh, app.sh]", "[./app]", 1),
		"command": strings.Replace(watchedFlow, ", command: [sh, app.sh]", "", 1) + "  handler: {command: {argv: [./app]}}\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t, flow)
			save := func(file, text string) { must(os.WriteFile(filepath.Join(b.dir, file), []byte(text), 0o700)) }
			says := func(text string) {
				testkit.Eventually(t, "the run says "+text, func() bool { return strings.Contains(b.said(), text) })
			}
			save(".gitignore", "/app\n")
			save("app", "#!/bin/sh\nexec sleep 600\n")
			b.start("--watch")
			says("Watching")
			save("main.go", "package main\n")
			says("build the program again")
			save("app", "#!/bin/sh\nexec sleep 601\n")
			says("app changed: restarting")
		})
	}
}

func TestStatusBlamesNoAppForARestartThatWaitsForAJob(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := newBench(t, strings.Replace(watchedFlow, "timeoutSeconds: 1", "timeoutSeconds: 600", 1))
	self, err := os.Executable()
	must(err)
	save := func(code string) { must(os.WriteFile(filepath.Join(b.dir, "app.sh"), []byte(code), 0o600)) }
	// The first start crashes, which the status must have forgotten by the time of the restart.
	app := fmt.Sprintf("[ -e crashed ] || { touch crashed; exit 2; }\n%s=%s RESULTS=%s exec %s\n", asApp, appPosted, b.results, self)
	save(app)
	b.start("--watch")
	b.submit("jobs", "1", "wait")
	testkit.Eventually(t, "the job runs", func() bool { return !missing(filepath.Join(b.results, "waiting")) })

	save(app + "# changed\n")
	s := &steered{WithT: gomega.NewWithT(t), bench: b, data: filepath.Join(b.dir, "data")}
	s.until("status jobs --interval 0", `jobs-0 +draining`)
	s.prints("status jobs --interval 0", 0, `^OK: 1 job is running`)
}

// A handler that submits to another flow needs the socket until its job ends, even while the run stops.
func TestHandlersReachTheIntake(t *testing.T) {
	t.Parallel()
	b := newBench(t, fmt.Sprintf(manifests, "Local"))
	note := filepath.Join(b.results, "socket")
	arguments := b.ourApp(appPosted)
	arguments[1] = strings.Replace(arguments[1], "exec", `printf %s "$WORKPULLING_INTAKE_SOCKET" > `+note+"; exec", 1)
	b.start(slices.Concat(arguments, []string{"--replicas", "jobs=1"})...)
	b.submit("jobs", "1", "wait")
	testkit.Eventually(t, "the job runs", func() bool { return !missing(filepath.Join(b.results, "waiting")) })
	if got, err := os.ReadFile(note); string(got) != filepath.Join(b.dir, "data", "run", "intake.sock") {
		t.Errorf("the app was given the socket %q: %v", got, err)
	}
	b.signal(syscall.SIGINT)
	testkit.Eventually(t, "the worker drains", func() bool { return strings.Contains(b.said(), "Stopping") })
	b.submit("jobs", "2", "next")
	must(os.WriteFile(filepath.Join(b.results, "go"), nil, 0o600))
	if code := b.wait(); code != 0 {
		t.Errorf("ended with %d", code)
	}
}
