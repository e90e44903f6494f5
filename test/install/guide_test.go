//go:build e2e

package install

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/internal/testkit"
)

const clusterGuide = "docs/get-started/cluster.md"

var codeBlock = regexp.MustCompile("(?s)```(sh|console)\n(.*?)```")

// checkFunctions are for the guide's script. Each takes a command, and a pattern for its output on one line.
const checkFunctions = `
prints() { eval "$1" | tee /dev/stderr | tr -s ' \n' ' ' | grep -E "$2" >/dev/null; }
eventually() { for _ in {1..40}; do prints "$@" && return; sleep 1; done; false; }
`

// TestClusterGuide runs the commands of the cluster guide in one shell, with the repository's own cluster.
// TestMakeInstallAndAFirstJob covers the installation through a registry.
func TestClusterGuide(t *testing.T) {
	source := clone(t)
	project, _, _ := strings.Cut(source.read(t, clusterGuide), "\n### ")
	cluster := after(t, source.read(t, clusterGuide), "### On Debian, without Docker")
	task, _, _ := strings.Cut(after(t, source.read(t, "docs/get-started/quickstart.md"), "# add to app.py\n"), "```")
	check(t, os.WriteFile(source.path("shop-task.py"), []byte(task), 0o600))
	const addTask = "sed -i '/^if __name__/e cat shop-task.py' shop/app.py\n"

	testkit.UseKubeconfig("")
	t.Setenv("CLUSTER_NAME", clusterName)
	t.Cleanup(func() { source.run(t, "make", "cluster-down") })
	out := source.run(t, "timeout", "30m", "bash", "-exo", "pipefail", "-c", checkFunctions+scriptOf(project)+addTask+scriptOf(cluster))
	t.Log(out)
	wantText(t, out, `workerpool.workpulling.dev "shop" deleted`)
}

// TestREADMEShowsTheClusterGuide checks that the README's commands and output for a cluster are those of the guide.
func TestREADMEShowsTheClusterGuide(t *testing.T) {
	root := directory("../..")
	guide := root.read(t, clusterGuide)
	section, _, _ := strings.Cut(after(t, root.read(t, "README.md"), "\n## In a cluster\n"), "\n## ")
	blocks := codeBlock.FindAllStringSubmatch(section, -1)
	if len(blocks) == 0 {
		t.Fatal("the README has no commands for a cluster")
	}
	for _, block := range blocks {
		for line := range strings.Lines(strings.ReplaceAll(block[2], " --watch", "")) {
			if !strings.Contains(guide, line) {
				t.Errorf("%s lacks the README's line %q", clusterGuide, line)
			}
		}
	}
}

// scriptOf returns the commands of a text's code blocks. The script fails if one prints something else than the text shows.
func scriptOf(text string) string {
	var script strings.Builder
	for _, block := range codeBlock.FindAllStringSubmatch(text, -1) {
		if block[1] == "sh" {
			script.WriteString(block[2])
			continue
		}
		for _, step := range strings.Split("\n"+block[2], "\n$ ")[1:] {
			command, output, _ := strings.Cut(step, "\n")
			pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.Join(strings.Fields(output), " ")), "…", ".*")
			function := "prints"
			if strings.HasPrefix(command, "kubectl get ") || strings.HasPrefix(command, "workpulling status ") {
				function = "eventually" // a reader would repeat a command that only looks
			}
			fmt.Fprintln(&script, function, shell.Quote(command), shell.Quote("^"+pattern+" ?$"))
		}
	}
	return script.String()
}

func (d directory) read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(d.path(file))
	check(t, err)
	return string(text)
}

// after returns the text that follows a marker.
func after(t *testing.T, text, marker string) string {
	t.Helper()
	_, rest, found := strings.Cut(text, marker)
	if !found {
		t.Fatalf("the page lacks %q", marker)
	}
	return rest
}
