//go:build e2e

package upgrade

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/harness"
	"github.com/workpulling/workpulling/test/integration/environment"
	"github.com/workpulling/workpulling/test/internal/registry"
)

// version is a source tree and the images that were built from it.
type version struct {
	root   string
	images harness.Images
	// image is the reference that the last installation of this version must run.
	image string
	// sidecarImage is what its producers and workers must run.
	sidecarImage string
}

func (v *version) chart(name string) string { return filepath.Join(v.root, "charts", name) }

var (
	released = &version{}
	current  = &version{root: filepath.Join("..", "..")}

	kubectl       *harness.Kubectl
	restConfig    *rest.Config
	api           client.Client
	imageRegistry *registry.Registry

	clusterName = flag.String("cluster", "workpulling-upgrade", "the local cluster, which is deleted before and after the specs")
)

func TestMain(m *testing.M) {
	flag.StringVar(&released.root, "release", "", "the released tree, as hack/released.sh prints it")
	m.Run()
}

func TestUpgrade(t *testing.T) {
	if released.root == "" {
		t.Fatal("-release is not set; run `make test-upgrade`")
	}
	RegisterFailHandler(Fail)
	RunSpecs(t, "Upgrades")
}

var _ = BeforeSuite(func(ctx context.Context) {
	SetDefaultEventuallyTimeout(5 * time.Minute)
	EnforceDefaultTimeoutsWhenUsingContexts()
	SetDefaultEventuallyPollingInterval(time.Second)
	SetDefaultConsistentlyPollingInterval(time.Second)
	log.SetLogger(GinkgoLogr)

	// The specs delete the CRDs, so they never use an existing cluster.
	Expect(os.Unsetenv(testkit.KubeconfigVariable)).To(Succeed())
	Expect(os.Setenv("CLUSTER_NAME", *clusterName)).To(Succeed())
	imageRegistry = registry.New(GinkgoTB())
	cluster := harness.LocalCluster(current.root)
	Expect(cluster.Run(ctx, "down")).To(Succeed(), "removing what an interrupted run left")
	DeferCleanup(func(ctx context.Context) {
		Expect(cluster.Run(ctx, "down")).To(Succeed())
	}, NodeTimeout(2*time.Minute))

	var err error
	kubectl, current.images, err = harness.Prepare(ctx, current.root, os.Stderr)
	Expect(err).NotTo(HaveOccurred())
	imageRegistry.Start(GinkgoTB(), cluster)
	imageRegistry.LogIn(GinkgoTB())
	kubectl.Echo = GinkgoWriter
	restConfig, err = clientcmd.BuildConfigFromFlags("", kubectl.Kubeconfig)
	Expect(err).NotTo(HaveOccurred())
	restConfig.QPS = -1
	api, err = client.New(restConfig, client.Options{Scheme: environment.Scheme()})
	Expect(err).NotTo(HaveOccurred())
	AddReportEntry("Helm", helm(ctx, "version", "--short"))
}, NodeTimeout(45*time.Minute))

// loadReleasedImages builds the release's images with its own script, unless an earlier run did,
// and gives them to the nodes.
func loadReleasedImages(ctx context.Context) {
	GinkgoHelper()
	var err error
	if released.images, err = harness.ReadImages(released.root); err != nil {
		build := exec.CommandContext(ctx, filepath.Join(released.root, "hack", "images.sh"))
		build.Env = append(os.Environ(), "TAG=released")
		build.Stderr = os.Stderr
		Expect(build.Run()).To(Succeed())
		released.images, err = harness.ReadImages(released.root)
		Expect(err).NotTo(HaveOccurred())
	}
	Expect(released.images.Tag).NotTo(Equal(current.images.Tag))
	dist := filepath.Join(released.root, "dist")
	Expect(harness.LocalCluster(current.root).Run(ctx, "load-image",
		filepath.Join(dist, "workpulling.tar"), filepath.Join(dist, "sample-app.tar"))).To(Succeed())
}

// await polls a check until it passes, and prints every half minute what it still waits for.
func await(ctx context.Context, check func(Gomega)) {
	GinkgoHelper()
	printed := time.Now()
	Eventually(ctx, func() error {
		err := InterceptGomegaFailure(func() { check(Default) })
		if err != nil && time.Since(printed) > 30*time.Second {
			printed = time.Now()
			GinkgoWriter.Println("Still waiting:", err)
		}
		return err
	}).Should(Succeed())
}

// run runs kubectl and returns its output.
func run(ctx context.Context, args ...string) string {
	GinkgoHelper()
	out, err := kubectl.Get(ctx, args...)
	Expect(err).NotTo(HaveOccurred())
	return out
}

// describeOnFailure adds the output of kubectl commands to the report of a failed spec.
func describeOnFailure(ctx context.Context, commands ...string) {
	if !CurrentSpecReport().Failed() {
		return
	}
	for _, command := range commands {
		out, err := kubectl.Get(ctx, strings.Fields(command)...)
		GinkgoWriter.Printf("\n$ kubectl %s\n%s\n%v\n", command, out, err)
	}
}
