//go:build e2e

package upgrade

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/test/harness"
)

// webApp has the image as its first argument, and the database's URL as its second.
const webApp = `{apiVersion: v1, kind: Secret, metadata: {name: shop-outbox}, stringData: {url: %[2]q}}
---
{apiVersion: v1, kind: Secret, metadata: {name: shop-env}, stringData: {DATABASE_URL: %[2]q}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 0, strategy: {type: Recreate}, selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {terminationGracePeriodSeconds: 1,
    containers: [{name: app, image: %[1]q, command: [python3, -u, app.py, web], envFrom: [{secretRef: {name: shop-env}}]}]}}}}`

var _ = It("An app of the release runs each job once through the upgrade steps", Label("app"), func(ctx context.Context) {
	loadReleasedImages(ctx)
	before := newShop(ctx, released, "shop.invalid/app:released")
	after := newShop(ctx, current, "shop.invalid/app:current")
	By("installing the release")
	DeferCleanup(removeInstallation, NodeTimeout(10*time.Minute))
	installRelease(ctx)
	db, url := newShopDatabase(ctx)
	run(ctx, "create", "namespace", namespace)
	DeferCleanup(func(ctx context.Context) {
		describeOnFailure(ctx, "-n "+namespace+" get pods,workpulling", "-n "+namespace+" logs deployment/web", "-n "+namespace+" get workpulling -o yaml")
		run(ctx, "delete", "namespace", namespace, "--timeout=5m")
	}, NodeTimeout(10*time.Minute))
	run(ctx, "-n", namespace, "create", "secret", "docker-registry", pullSecret, "--from-file=.dockerconfigjson="+imageRegistry.DockerConfig)

	count := func(ctx context.Context, rows string) (n int, err error) {
		err = db.QueryRow(ctx, "SELECT count(*) FROM "+rows).Scan(&n)
		return n, err
	}
	// step runs a script in a project, and waits until each task has run for orders that were placed afterwards.
	step := func(text string, in shop, script string) {
		GinkgoHelper()
		By(text)
		in.shell(ctx, "DATABASE_URL='"+url+"'\n"+script)
		placed, err := count(ctx, "orders")
		Expect(err).NotTo(HaveOccurred())
		Eventually(ctx, count).WithArguments(fmt.Sprintf("(SELECT DISTINCT task FROM effects WHERE id > %d) tasks", placed+20)).Should(Equal(3))
	}

	Expect(os.WriteFile(filepath.Join(before.dir, "web.yaml"), fmt.Appendf(nil, webApp, before.image, url), 0o600)).To(Succeed())
	step("starting the app of the release", before, `
		workpulling outbox shop --sql | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"
		sed -i 's|^\( *\)command: .*|&\n\1envFrom: [{secretRef: {name: shop-env}}]|' flow.yaml
		kubectl apply -f web.yaml -f flow.yaml
		workpulling outbox shop | kubectl apply -f -
		kubectl wait workerpool/shop --for=condition=Ready --timeout=3m
		eval "$(workpulling connect shop --deployment web -n `+namespace+`)"
		kubectl scale deployment/web --replicas=1`)

	upgradeWithMake(ctx)
	step("updating the producer", after, `
		kubectl rollout restart statefulset/shop-producer
		kubectl rollout status statefulset/shop-producer --timeout=3m`)
	step("moving the table under the released source", after, `workpulling outbox shop --sql | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"`)
	step("updating the source", after, `
		source=$(kubectl get deployment -o name | grep source)
		kubectl rollout restart "$source"
		kubectl rollout status "$source" --timeout=3m`)
	Eventually(ctx, count).WithArguments("workpulling_outbox.flows").Should(Equal(1))
	step("joining the app", after, `eval "$(workpulling connect shop --deployment web -n `+namespace+`)"`)
	step("updating the workers and the web app", after, `
		sed -i 's|^\( *\)automountServiceAccountToken: .*|&\n\1serviceAccountName: shop-workpulling-pool|' flow.yaml
		kubectl apply -f flow.yaml
		workpulling rollout status shop -n `+namespace+`
		kubectl set image deployment/web app=`+after.image+`
		kubectl rollout status deployment/web --timeout=3m`)

	By("checking every order")
	Expect(db.Exec(ctx, "INSERT INTO closed DEFAULT VALUES")).Error().NotTo(HaveOccurred())
	const missing = `(SELECT task, id FROM orders, unnest('{confirm,charge,ship}'::text[]) task EXCEPT SELECT task, id FROM effects) missing`
	Eventually(ctx, count).WithArguments(missing).Should(BeZero())
	Consistently(ctx, count).WithArguments("(SELECT FROM effects GROUP BY task, id HAVING count(*) > 1) repeated").WithTimeout(10 * time.Second).Should(BeZero())
	Expect(count(ctx, missing)).To(BeZero())
	orders, _ := count(ctx, "orders")
	AddReportEntry("orders", orders)
}, SpecTimeout(40*time.Minute))

// shop is a project that one version's `init --tasks` has written, with testdata/app.py.
type shop struct{ bin, dir, image string }

func newShop(ctx context.Context, v *version, image string) shop {
	GinkgoHelper()
	s := shop{bin: GinkgoT().TempDir(), dir: GinkgoT().TempDir(), image: image}
	root, err := filepath.Abs(current.root)
	Expect(err).NotTo(HaveOccurred())
	source, err := filepath.Abs(v.root)
	Expect(err).NotTo(HaveOccurred())
	s.shell(ctx, fmt.Sprintf(`
		go build -C %[1]q -o %[2]q/workpulling ./cmd/workpulling
		workpulling init shop --tasks
		cp %[3]q/test/upgrade/testdata/app.py shop
		sed -i 's|image: registry[^ ]*|image: %[4]s|' shop/flow.yaml
		%[3]q/hack/host-image.sh %[4]s image.tar python-newest shop=/app`, source, s.bin, root, image))
	Expect(harness.LocalCluster(current.root).Run(ctx, "load-image", filepath.Join(s.dir, "image.tar"))).To(Succeed())
	s.dir = filepath.Join(s.dir, "shop")
	return s
}

// shell runs a script in the project, with its version of workpulling and with kubectl in the namespace.
func (s shop) shell(ctx context.Context, script string) {
	GinkgoHelper()
	prelude := `kubectl() { command ` + strings.Join(kubectl.Command, " ") + ` -n ` + namespace + ` "$@"; }` + "\n"
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", prelude+script)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "PATH="+s.bin+":"+os.Getenv("PATH"), "KUBECONFIG="+kubectl.Kubeconfig)
	cmd.Stdout = GinkgoWriter
	cmd.Stderr = GinkgoWriter
	Expect(cmd.Run()).To(Succeed())
}

// newShopDatabase returns a connection to the app's database, and its URL.
func newShopDatabase(ctx context.Context) (*pgx.Conn, string) {
	GinkgoHelper()
	database, settings, err := harness.NewDatabase(ctx, kubectl, "shop", "shop")
	Expect(err).NotTo(HaveOccurred())
	database.Server = postgrestest.Start(GinkgoTB(), settings...)
	Expect(database.Encrypt(ctx, "password")).To(Succeed())
	Expect(database.Exec(ctx, "shop", "GRANT CREATE ON SCHEMA public TO shop")).To(Succeed())
	address, _, _ := strings.Cut(database.DSN("shop", "password"), "?")
	url := address + "?sslmode=require"
	db, err := pgx.Connect(ctx, url)
	Expect(err).NotTo(HaveOccurred())
	DeferCleanup(db.Close)
	const tables = "CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE effects (task text, id int); CREATE TABLE closed ()"
	Expect(db.Exec(ctx, tables)).Error().NotTo(HaveOccurred())
	return db, url
}
