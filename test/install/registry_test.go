//go:build e2e

package install

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/harness"
	"github.com/workpulling/workpulling/test/internal/registry"
)

const clusterName = "workpulling-install"

// startCluster starts a cluster without images and its registry, and points the environment at both.
func startCluster(t *testing.T) *registry.Registry {
	t.Helper()
	dir, r := directory("."), registry.New(t)
	cluster := harness.LocalCluster("../..").Program
	t.Cleanup(func() { dir.run(t, cluster, "down", "--name", clusterName) })
	dir.run(t, cluster, "up", "--name", clusterName)
	var status struct{ Kubeconfig string }
	check(t, json.Unmarshal([]byte(dir.run(t, cluster, "status", "--name", clusterName, "--output=json")), &status))
	testkit.UseKubeconfig(status.Kubeconfig)
	t.Setenv("KUBECTL", "")
	assets, err := exec.Command(cluster, "assets").Output()
	check(t, err)
	t.Setenv("PATH", strings.TrimSpace(string(assets))+":"+os.Getenv("PATH"))
	r.Start(t, &harness.Cluster{Program: cluster, Name: clusterName})
	return r
}
