//go:build e2e

package install

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestClusterGuide runs the commands of the cluster guide in one shell, from its local cluster on.
// TestMakeInstallAndAFirstJob has the other way to install.
func TestClusterGuide(t *testing.T) {
	source := clone(t)
	page, err := os.ReadFile(source.path("docs", "get-started", "cluster.md"))
	check(t, err)
	_, steps, found := strings.Cut(string(page), "### On a local cluster")
	if !found {
		t.Fatal("the guide has no section on a local cluster")
	}
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(steps, -1) {
		script.WriteString(block[1])
	}
	// A reader would watch until the sixth worker is there.
	watch := " | tee /dev/stderr | grep -c '^documents-.* idle' | grep -qx 6; do sleep 2; done"
	commands := regexp.MustCompile(`(?m)^(.*) --watch$`).ReplaceAllString(script.String(), "until $1"+watch)

	t.Setenv("CLUSTER_NAME", clusterName)
	t.Cleanup(func() { source.run(t, "make", "cluster-down") })
	out := source.run(t, "timeout", "30m", "bash", "-exo", "pipefail", "-c", commands)
	t.Log(out)
	wantText(t, out, "OK: No job is waiting.", `"source":"admin","started":1,"finished":1`)
}
