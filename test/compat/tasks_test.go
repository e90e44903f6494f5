//go:build compat

package compat

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
)

// taskCommand returns the command for one step of a program in sdk/compat or testdata, with a tree's SDK.
func taskCommand(t *testing.T, r tree, language, step string) []string {
	sdk, err := filepath.Abs(r.path("sdk"))
	must(t, err)
	switch language {
	case "Go":
		return []string{r.path("bin/compat-tasks"), step}
	case "Celery":
		return []string{"env", "PYTHONPATH=" + sdk + "/python/src", "python3", current.path("sdk/compat/celery_tasks.py"), step}
	case "Python":
		return []string{"env", "PYTHONPATH=" + sdk + "/python/src", "python3", current.path("sdk/compat/tasks.py"), step}
	}
	loader := current.path("sdk/node_modules/tsx/dist/loader.mjs")
	return []string{"env", "COMPAT_SDK=" + sdk, "node", "--import", loader, current.path("sdk/compat/tasks.ts"), step}
}

// buildGoProgram compiles a file of testdata against a tree's module.
func buildGoProgram(t *testing.T, r tree, name string) (path string) {
	source, err := filepath.Abs("testdata/" + name + ".go")
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "go", "build", "-C", string(r), "-ldflags", "-s -w", "-o", "bin/compat-"+name, source)
	cmd.Stderr = t.Output()
	must(t, cmd.Run())
	return r.path("bin/compat-" + name)
}

// runClient runs a command that submits to the installation's run.
func (i installation) runClient(t *testing.T, command []string) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "WORKPULLING_INTAKE_SOCKET="+i.socket())
	cmd.Stderr = t.Output()
	must(t, cmd.Run())
}

// A task's payload and result are stored data, whose format the SDK decides.
func TestStoredTasksSurviveUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	if !released.hasTasksAndIntents() {
		t.Skip("this release has no tasks")
	}
	// Each program stores this many jobs.
	jobs := map[string]int{"Python": 1, "TypeScript": 1}
	if released.hasSchedules() {
		jobs["Go"] = 4
		jobs["Celery"] = 2
		buildGoProgram(t, released, "tasks")
		buildGoProgram(t, current, "tasks")
	}
	for language, count := range jobs {
		for name, h := range map[string]handover{
			"of the release": {writer: released, reader: current},
			"of this tree":   {writer: current, reader: released},
		} {
			t.Run(language+" "+name, func(t *testing.T) {
				t.Parallel()
				flow := install(t, "Local")
				flow.spec = "results: {retentionSeconds: 3600}\n  redelivery: {maxAttempts: 1}"
				flow.app = taskCommand(t, h.reader, language, "work")
				if language == "Go" {
					flow.handler = "{stream: {}}"
				}
				r := flow.start(t, h.writer, 0)
				r.call(http.MethodGet, "status", nil, "") // Connect needs the flow's socket
				flow.runClient(t, taskCommand(t, h.writer, language, "submit"))
				r.stop(os.Kill)

				r = flow.start(t, h.reader, 1)
				defer r.stop(os.Interrupt)
				r.call(http.MethodGet, "status", nil, "")
				flow.runClient(t, taskCommand(t, h.reader, language, "check"))
				flow.runClient(t, taskCommand(t, h.writer, language, "check"))
				gomega.NewWithT(t).Expect(contentsOf(t, flow.export(t, h.reader)).Records).To(gomega.HaveLen(count), "a repeat was stored")
			})
		}
	}
}
