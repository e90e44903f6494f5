//go:build compat

package compat

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit/runtest"
)

// taskPrograms are the programs in sdk/compat and testdata/tasks.go, with the SDKs of one tree.
// Each uses the flow that is named like its language.
type taskPrograms struct {
	sdks      tree
	goProgram string
}

func (p taskPrograms) command(t *testing.T, language string, args ...string) []string {
	sdk, programs := absolute(t, p.sdks.path("sdk")), tree(absolute(t, current.path("sdk")))
	python := []string{"env", "PYTHONPATH=" + sdk + "/python/src", "python3"}
	return append(map[string][]string{
		"go":         {p.goProgram},
		"python":     slices.Concat(python, []string{programs.path("compat/tasks.py")}),
		"celery":     slices.Concat(python, []string{programs.path("compat/celery_tasks.py")}),
		"typescript": {"env", "COMPAT_SDK=" + sdk, "node", "--import", programs.path("node_modules/tsx/dist/loader.mjs"), programs.path("compat/tasks.ts")},
	}[language], args...)
}

// pool returns the manifest of a pool that runs a flow's tasks.
func (p taskPrograms) pool(t *testing.T, f *flow) string {
	handler := httpHandler
	if f.Language == "go" {
		handler = "{stream: {}}"
	}
	return pool(t, f, handler, p.command(t, f.Language, "work"))
}

// runClient runs a command that submits to the installation's run or database, and returns its output.
func (i *installation) runClient(command []string, environment ...string) []byte {
	ctx, cancel := context.WithTimeout(i.t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = slices.Concat(os.Environ(), environment, []string{"WORKPULLING_INTAKE_SOCKET=" + runtest.Socket(i.data()), "DATABASE_URL=" + i.dsn})
	return outputOf(i.t, cmd)
}

// The SDK decides the format of a task's payload and result, and of its row in an outbox. This tree's
// SDKs run the waiting tasks, which check their arguments, and read the results of all.
func TestTasksOfEveryReleaseRun(t *testing.T) {
	t.Parallel()
	programs := taskPrograms{current, current.buildProgram(t, "tasks")}
	forEachRelease(t, func(t *testing.T, release string) {
		s := unpack(t, release, postgreSQL)
		s.flows = slices.DeleteFunc(s.flows, func(f *flow) bool { return f.Language == "" })
		if len(s.flows) == 0 {
			return
		}
		i := s.restore(t)
		var manifests []string
		for _, f := range s.flows {
			manifests = append(manifests, programs.pool(t, f))
			if f.Outbox != "" {
				manifests = append(manifests, f.outboxManifests(i.dsn)...)
			}
		}
		r := i.start(manifests...)
		for _, f := range s.flows {
			i.runClient(programs.command(t, f.Language, "check"))
			for _, id := range f.OutboxJobs {
				r.eventually(func() error { _, err := r.answer(f, jobPath(id)); return err }).Should(gomega.Succeed())
				r.awaitState(f, confirmed, id)
			}
			r.expectNoTaskWasStoredAgain(s, f)
		}
	})
}

// expectNoTaskWasStoredAgain checks that the submissions of the step check were repeats.
func (r *run) expectNoTaskWasStoredAgain(s sample, f *flow) {
	want := len(s.exported(r.t, f).Records) + len(f.OutboxJobs)
	if f.Language == "celery" {
		want++ // the second task of the waiting chain
	}
	if got := len(contentsOf(r.t, r.call(f, http.MethodGet, "export")).Records); got != want {
		r.t.Errorf("%s has %d jobs, want %d", f.Name, got, want)
	}
}
