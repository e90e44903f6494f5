//go:build sdk

package sdk

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/internal/testkit"
)

var slow = flag.Bool("slow", false, "also type-check the projects of init --tasks, vendor the Go one, and test the database adapters")

var printedStep = regexp.MustCompile(`(?m)^ {2}(.+)$`)

// TestInitTasks runs the steps that init --tasks prints, and then the project's schedule.
// The go mod steps and the type checks run only with: make test-sdk FOCUS=TestInitTasks ARGS=-slow
func TestInitTasks(t *testing.T) {
	t.Parallel()
	// pip finds the requirements among the test's own packages, and so needs no index.
	packages, err := exec.Command("python3", "-c", "import site; print(site.getsitepackages()[0], end='')").Output()
	NewWithT(t).Expect(err).NotTo(HaveOccurred())
	environment := append(os.Environ(), "PYTHONPATH="+string(packages), "PIP_NO_INDEX=1", "npm_config_audit=false", "npm_config_prefer_offline=true")

	for _, language := range []string{"python", "node", "go"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			r := &reader{WithT: NewWithT(t), t: t, dir: t.TempDir(), environment: environment}
			var steps []string
			for _, match := range printedStep.FindAllStringSubmatch(r.enter("workpulling init shop --tasks --language "+language), -1) {
				steps = append(steps, match[1])
			}
			runAt := slices.IndexFunc(steps, func(step string) bool { return strings.HasPrefix(step, "workpulling run ") })
			r.enter(steps[0]) // changes the directory

			script := withChecks(t, language, strings.Join(steps[1:runAt], "\n"))
			prepare := exec.CommandContext(t.Context(), "bash", "-ec", script)
			prepare.Dir = r.dir
			prepare.Env = environment
			out, err := prepare.CombinedOutput()
			r.Expect(err).NotTo(HaveOccurred(), "%s\n%s", script, out)

			r.enter(steps[runAt])
			const sent = "sent Hello to ana@example.com"
			r.Expect(r.enter(steps[runAt+1])).To(Equal(sent + "\n"))
			byName := strings.TrimSpace(r.enter(`sed -n '/ submit /s/^#//p' flow.yaml`))
			r.Expect(r.enter(byName + " --data workpulling-data")).To(ContainSubstring(sent))

			// A trigger is refused while a job of the schedule is unfinished.
			testkit.EventuallySucceeds(t, func() error {
				return exec.Command("workpulling", "trigger", "shop", "clean-up", "--data", filepath.Join(r.dir, "workpulling-data")).Run()
			})
			r.awaitLog("cleaning up")
		})
	}
}

// withChecks turns the steps that prepare a project into a script that also checks it.
func withChecks(t *testing.T, language, steps string) string {
	t.Helper()
	clone := shell.Quote(absolute(t, "../.."))
	switch {
	case !*slow && language == "go":
		// Inside our own module, the dependencies are compiled already.
		return "go -C " + clone + ` test "$PWD"/*.go` + "\ngo -C " + clone + ` build -o "$PWD/app" "$PWD/main.go"`
	case !*slow:
		return steps
	case language == "python":
		return "PYTHONPATH= mypy --strict *.py\n" + steps
	case language == "node":
		return steps + "\nnpm run check"
	default:
		// The last build has what the Dockerfile's has: neither the clone nor a module cache.
		return "ln -s " + clone + " ../clone\n" + strings.Replace(steps, "/path/to/your/clone/of/workpulling", "../clone", 1) +
			"\nrm ../clone app\nGOMODCACHE=$PWD/../empty GOPROXY=off CGO_ENABLED=0 go build -o app ."
	}
}
