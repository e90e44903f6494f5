//go:build e2e

package upgrade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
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
	const releasedImage, currentImage = "shop.invalid/app:released", "shop.invalid/app:current"
	url, _ := installForShop(ctx)
	before, after := newShop(ctx, released, url), newShop(ctx, current, url)
	for image, s := range map[string]*shop{releasedImage: before, currentImage: after} {
		s.shell(ctx, `cp "$ROOT/test/upgrade/testdata/app.py" .`)
		s.loadImage(ctx, image)
	}
	db, err := pgx.Connect(ctx, url)
	Expect(err).NotTo(HaveOccurred())
	DeferCleanup(db.Close)
	const tables = "CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE effects (task text, id int); CREATE TABLE closed ()"
	Expect(db.Exec(ctx, tables)).Error().NotTo(HaveOccurred())

	count := func(ctx context.Context, rows string) (n int, err error) {
		err = db.QueryRow(ctx, "SELECT count(*) FROM "+rows).Scan(&n)
		return n, err
	}
	// step runs a script in a project, and waits until each task has run for orders that were placed afterwards.
	step := func(text string, in *shop, script string) {
		GinkgoHelper()
		By(text)
		in.shell(ctx, script)
		placed, err := count(ctx, "orders")
		Expect(err).NotTo(HaveOccurred())
		Eventually(ctx, count).WithArguments(fmt.Sprintf("(SELECT DISTINCT task FROM effects WHERE id > %d) tasks", placed+20)).Should(Equal(3))
	}

	Expect(os.WriteFile(filepath.Join(before.Dir, "web.yaml"), fmt.Appendf(nil, webApp, releasedImage, url), 0o600)).To(Succeed())
	step("starting the app of the release", before, `
		workpulling outbox shop --sql | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"
		kubectl apply -f web.yaml -f flow.yaml
		workpulling outbox shop | kubectl apply -f -
		kubectl wait workerpool,jobsource --all --for=condition=Ready --timeout=3m
		workpulling connect shop --deployment web | sh
		kubectl scale deployment/web --replicas=1`)

	upgradeWithMake(ctx)
	step("updating the producer", after, `
		kubectl rollout restart statefulset/shop-producer
		kubectl rollout status statefulset/shop-producer --timeout=3m`)
	step("updating the table under the released source", after, `workpulling outbox shop --sql | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"`)
	step("updating the source", after, `
		source=$(kubectl get deployment -o name | grep source)
		kubectl rollout restart "$source"
		kubectl rollout status "$source" --timeout=3m`)
	step("updating the workers and the web app", after, `
		kubectl apply -f flow.yaml
		workpulling rollout status shop
		kubectl set image deployment/web app=`+currentImage+`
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
