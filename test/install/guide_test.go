//go:build e2e

package install

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

// TestClusterGuide runs the commands of the cluster guide in one shell, with the repository's own cluster.
// TestMakeInstallAndAFirstJob covers the installation through a registry.
func TestClusterGuide(t *testing.T) {
	source := clone(t)
	page, err := os.ReadFile(source.path("docs", "get-started", "cluster.md"))
	check(t, err)
	project, routes, _ := strings.Cut(string(page), "\n### ")
	_, rest, found := strings.Cut(routes, "### On Debian, without Docker")
	if !found {
		t.Fatal("the guide has no section on the repository's own cluster")
	}
	steps := project + rest
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(steps, -1) {
		script.WriteString(block[1])
	}
	// A reader would watch until the sixth worker is there.
	watch := " | tee /dev/stderr | grep -c '^words-.* idle' | grep -qx 6; do sleep 2; done"
	commands := regexp.MustCompile(`(?m)^(.*) --watch$`).ReplaceAllString(script.String(), "until $1"+watch)

	testkit.UseKubeconfig("")
	t.Setenv("CLUSTER_NAME", clusterName)
	t.Cleanup(func() { source.run(t, "make", "cluster-down") })
	out := source.run(t, "timeout", "30m", "bash", "-exo", "pipefail", "-c", commands)
	t.Log(out)
	wantText(t, out, "OK: No job is waiting.", `{"words":3}`, `"words" deleted`)
}
