//go:build e2e

package upgrade

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/test/harness"
	"github.com/workpulling/workpulling/test/internal/recipes"
)

// installForShop installs the release, and makes the namespace and the database of an app.
// It returns the database's URL, and the address at which pods reach this machine.
func installForShop(ctx context.Context) (url, host string) {
	GinkgoHelper()
	loadReleasedImages(ctx)
	By("installing the release")
	DeferCleanup(removeInstallation, NodeTimeout(10*time.Minute))
	installRelease(ctx)

	database, settings, err := harness.NewDatabase(ctx, kubectl, "shop", "shop")
	Expect(err).NotTo(HaveOccurred())
	database.Server = postgrestest.Start(GinkgoTB(), settings...)
	Expect(database.Encrypt(ctx, "password")).To(Succeed())
	Expect(database.Exec(ctx, "shop", "GRANT CREATE ON SCHEMA public TO shop")).To(Succeed())
	address, _, _ := strings.Cut(database.DSN("shop", "password"), "?")

	run(ctx, "create", "namespace", namespace)
	DeferCleanup(func(ctx context.Context) {
		describeOnFailure(ctx, "-n "+namespace+" get pods,workpulling", "-n "+namespace+" logs deployment/web", "-n "+namespace+" get workpulling -o yaml")
		run(ctx, "delete", "namespace", namespace, "--timeout=5m")
	}, NodeTimeout(10*time.Minute))
	run(ctx, "-n", namespace, "create", "secret", "docker-registry", pullSecret, "--from-file=.dockerconfigjson="+imageRegistry.DockerConfig)
	return address + "?sslmode=require", database.Host
}

// shop is a terminal in a project that one version's `init --tasks` has written. It has that version's CLI, and this repository as $ROOT.
type shop struct{ recipes.Terminal }

func newShop(ctx context.Context, v *version, databaseURL string) *shop {
	GinkgoHelper()
	root, err := filepath.Abs(current.root)
	Expect(err).NotTo(HaveOccurred())
	source, err := filepath.Abs(v.root)
	Expect(err).NotTo(HaveOccurred())
	dir := GinkgoT().TempDir()
	s := &shop{recipes.Terminal{Gomega: Default, Dir: dir}}
	s.Environment = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "ROOT=" + root, "DATABASE_URL=" + databaseURL}
	s.shell(ctx, "go build -C "+shell.Quote(source)+` -o "$PWD/workpulling" ./cmd/workpulling; workpulling init shop --tasks`)
	s.Dir = filepath.Join(dir, "shop")
	s.UseCluster(ctx, kubectl.Kubeconfig, kubectl.Command[0], namespace)
	return s
}

// shell runs a script, and adds it and its output to the report.
func (s *shop) shell(ctx context.Context, script string) {
	GinkgoHelper()
	GinkgoWriter.Println("$", strings.TrimSpace(script))
	GinkgoWriter.Print(s.Enter(ctx, script))
}

// loadImage gives the nodes an image of the project, and puts its name into the manifest.
func (s *shop) loadImage(ctx context.Context, image string) {
	GinkgoHelper()
	s.shell(ctx, `sed -Ei 's|(image: "?)[^ "]*|\1`+image+`|' flow.yaml; "$ROOT/hack/host-image.sh" `+image+" ../image.tar python-newest .=/app")
	Expect(harness.LocalCluster(current.root).Run(ctx, "load-image", filepath.Join(s.Dir, "..", "image.tar"))).To(Succeed())
}
