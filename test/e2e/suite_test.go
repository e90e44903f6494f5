//go:build e2e

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/harness"
	"github.com/workpulling/workpulling/test/internal/skipped"
)

var (
	root    = filepath.Join("..", "..")
	kubectl *harness.Kubectl
	images  harness.Images
)

func TestE2E(t *testing.T) {
	RegisterFailHandler(Fail)
	RunSpecs(t, "Workpulling on a real Kubernetes")
}

// clusterVariables are what the first Ginkgo process tells the others about the cluster.
var clusterVariables = []string{"KUBECONFIG", "KUBECTL", "HELM", "CLUSTER_NAME", "NODES"}

// All Ginkgo processes share one cluster. A spec that disturbs it as a whole is Serial.
var _ = SynchronizedBeforeSuite(func(ctx context.Context) []byte {
	if os.Getenv(testkit.KubeconfigVariable) == "" {
		local()
	}
	prepared, built, err := harness.Prepare(ctx, root, os.Stderr)
	Expect(err).NotTo(HaveOccurred())
	prepared.Echo = GinkgoWriter
	Expect(prepared.Install(ctx, root, built)).To(Succeed())
	var values []string
	for _, name := range clusterVariables {
		values = append(values, os.Getenv(name))
	}
	return []byte(strings.Join(values, "\n"))
}, func(values []byte) {
	SetDefaultEventuallyTimeout(2 * time.Minute)
	EnforceDefaultTimeoutsWhenUsingContexts() // a wait with a context alone would last as long as its spec
	SetDefaultEventuallyPollingInterval(time.Second)
	SetDefaultConsistentlyDuration(10 * time.Second)
	SetDefaultConsistentlyPollingInterval(time.Second)

	for i, value := range strings.Split(string(values), "\n") {
		Expect(os.Setenv(clusterVariables[i], value)).To(Succeed())
	}
	kubectl = harness.Use(os.Getenv("KUBECONFIG"))
	kubectl.Echo = GinkgoWriter
	var err error
	images, err = harness.ReadImages(root)
	Expect(err).NotTo(HaveOccurred())
}, NodeTimeout(45*time.Minute))

// local chooses the suite's own local cluster, of two nodes because one spec cuts one off, and takes it down at the end. A
// CLUSTER_NAME given from outside is left alone.
func local() {
	if os.Getenv("NODES") == "" {
		Expect(os.Setenv("NODES", "2")).To(Succeed())
	}
	if os.Getenv("CLUSTER_NAME") != "" {
		return
	}
	Expect(os.Setenv("CLUSTER_NAME", "workpulling-e2e")).To(Succeed())
	DeferCleanup(func(ctx context.Context) {
		Expect(cluster(ctx, "down")).To(Succeed())
	}, NodeTimeout(2*time.Minute))
}

// cluster runs a command of the local cluster.
func cluster(ctx context.Context, args ...string) error {
	return harness.LocalCluster(root).Run(ctx, args...)
}

var _ = ReportAfterSuite("Skipped specs", skipped.Print)
