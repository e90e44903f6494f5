//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
)

var _ = Describe("The manifests of the command outbox", Label("outbox"), func() {
	It("keep a killed producer out of an app's requests, and give the jobs to the app", func(ctx context.Context) {
		const source = "jobsource/shop"
		program := GinkgoT().TempDir() + "/app"
		bash(ctx, `CGO_ENABLED=0 go build -o "$1" ./examples/go-tasks`, program)
		loadHostImage(ctx, goTasksImage, "sleep "+program+"=/app/app")
		d := newDatabase(ctx)
		b := newBed(ctx)
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "examples/go-tasks/flow.yaml", "registry.example.com/shop:1", goTasksImage,
			"replicas: 1", "autoscaling: {minReplicas: 0, maxReplicas: 2, scaleDownDelaySeconds: 15}")).To(Succeed())

		By("applying what the command prints")
		d.exec(ctx, jobs, cliOutput(ctx, "outbox", "shop", "--sql")+fmt.Sprintf(`GRANT USAGE ON SCHEMA workpulling_outbox TO %[1]s;
			GRANT SELECT, UPDATE, DELETE ON workpulling_outbox.jobs TO %[1]s; GRANT SELECT, INSERT ON workpulling_outbox.flows, workpulling_outbox.levels TO %[1]s`, role))
		Expect(d.Secret(ctx, kubectl, b.namespace, "shop-outbox", "")).To(Succeed())
		b.change(ctx, "secret/shop-outbox", fmt.Sprintf(`{"stringData":{"url":%q}}`, d.DSN(role, "first")))
		manifests := cliOutput(ctx, "outbox", "shop")
		Expect(kubectl.Stream(ctx, strings.NewReader(manifests), GinkgoWriter, "-n", b.namespace, "apply", "--warnings-as-errors", "-f", "-")).To(Succeed())
		b.wait(ctx, source, "Ready")
		b.wait(ctx, source, "SettingsApplied")
		Eventually(b.get).WithContext(ctx).WithArguments("get", "pods", "-l", "workpulling.dev/role=worker", "-o", "name").Should(BeEmpty())

		By("waking the pool, and killing the producer's process and then its pod under load")
		pool, err := pgxpool.New(ctx, d.SuperURL(jobs))
		Expect(err).NotTo(HaveOccurred())
		DeferCleanup(pool.Close)
		app := &outboxApp{pool: pool}
		stop := app.serve(ctx)
		DeferCleanup(stop)
		serveMore := func() {
			Eventually(app.requests.Load).WithContext(ctx).Should(BeNumerically(">", app.requests.Load()+200))
		}
		serveMore()
		Eventually(b.pods).WithContext(ctx).WithArguments("shop").ShouldNot(BeEmpty())
		serveMore()
		Expect(kubectl.Kill(ctx, b.namespace, "shop-producer-0", "/workpulling/sidecar")).To(Succeed())
		serveMore()
		b.wait(ctx, "pod/shop-producer-0", "Ready")
		serveMore()
		Expect(b.get(ctx, "delete", "pod", "shop-producer-0", "--grace-period=0", "--force")).Error().NotTo(HaveOccurred())
		serveMore()
		stop()
		Expect(app.failures).To(BeEmpty())
		AddReportEntry("requests", fmt.Sprintf("%d committed, %d rolled back", len(app.committed), len(app.rolledBack)))

		By("reading each result as the app")
		Eventually(app.rows).WithContext(ctx).Should(BeZero())
		b.wait(ctx, "workpullingflow/shop", "Ready")
		b.settled(ctx, "shop")
		const member = `{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: web},
  rules: [{apiGroups: [workpulling.dev], resources: [workpullingflows/jobs], verbs: [create, get, share]}]}`
		Expect(kubectl.Stream(ctx, strings.NewReader("---\n"+member), GinkgoWriter, "-n", b.namespace, "apply", "-f", "-")).To(Succeed())
		Expect(b.get(ctx, "create", "rolebinding", "web", "--role=web", "--serviceaccount="+b.namespace+":web")).Error().NotTo(HaveOccurred())
		web := b.outboxClient(ctx, "web")
		path := func(id string) string { return "jobs/" + url.PathEscape(id) }
		for id, n := range app.committed {
			Expect(web.expect(ctx, http.StatusOK, http.MethodGet, path(id)+"/result")).To(Equal(strconv.Itoa(n * n)))
		}
		for id := range app.rolledBack {
			web.expect(ctx, http.StatusNotFound, http.MethodGet, path(id))
		}

		By("letting only the app cancel")
		var delayed workpulling.Handle[int]
		Expect(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) (err error) {
			delayed, err = square.Submit(ctx, workpulling.InTx(workpulling.Outbox{Flow: "shop"}, tx.Exec), 1, workpulling.JobOptions{Delay: time.Hour})
			return err
		})).To(Succeed())
		Eventually(app.rows).WithContext(ctx).Should(BeZero())
		Expect(b.get(ctx, "create", "rolebinding", "tenant", "--clusterrole=workpulling-app", "--serviceaccount="+b.namespace+":tenant")).Error().NotTo(HaveOccurred())
		b.outboxClient(ctx, "tenant").expect(ctx, http.StatusForbidden, http.MethodDelete, path(delayed.ID))
		Expect(web.expect(ctx, http.StatusOK, http.MethodGet, path(delayed.ID))).To(ContainSubstring("scheduled"))
		web.expect(ctx, http.StatusOK, http.MethodDelete, path(delayed.ID))

		By("reporting rows that the flow cannot take")
		for i, c := range []struct{ row, cause string }{
			{`repeat('x', 20000000), NULL`, "spec.payload.maxBytes"},
			{`'1', '{"workpulling-flow": "mail"}'`, "is not registered"},
		} {
			d.exec(ctx, jobs, "INSERT INTO workpulling_outbox.jobs (payload, attributes) VALUES ("+c.row+")")
			Eventually(b.condition).WithContext(ctx).WithArguments(source, "HasSetAsideMessages").Should(And(HavePrefix("True"), ContainSubstring(c.cause)))
			Expect(cliOutput(ctx, "status", "shop", "-n", b.namespace)).To(ContainSubstring(c.cause))
			Expect(app.rows(ctx)).To(Equal(i + 1))
		}
	}, SpecTimeout(15*time.Minute))
})

// square is the task of examples/go-tasks.
var square = workpulling.NewTask[int, int]("square", nil)

// cliOutput returns what the command workpulling prints.
func cliOutput(ctx context.Context, args ...string) string {
	GinkgoHelper()
	cmd := exec.CommandContext(ctx, "go", append([]string{"run", "./cmd/workpulling"}, args...)...)
	cmd.Dir, cmd.Stderr = root, GinkgoWriter
	out, err := cmd.Output()
	Expect(err).NotTo(HaveOccurred(), "%s", out)
	return string(out)
}

// outboxClient creates a ServiceAccount, and calls the flow shop as it.
func (b *bed) outboxClient(ctx context.Context, account string) *jobClient {
	GinkgoHelper()
	Expect(b.get(ctx, "create", "serviceaccount", account)).Error().NotTo(HaveOccurred())
	token, err := b.get(ctx, "create", "token", account, "--audience=workpulling.dev")
	Expect(err).NotTo(HaveOccurred())
	return &jobClient{
		url: "https://shop-intake." + b.namespace + ".svc/v1/flows/shop/", token: strings.TrimSpace(token),
		client: &http.Client{Timeout: time.Minute, Transport: b.intakeTransport(ctx, "shop")},
	}
}

// outboxApp submits a task in the transaction of each request, and rolls every fifth one back.
type outboxApp struct {
	pool     *pgxpool.Pool
	requests atomic.Int64

	mu                    sync.Mutex
	committed, rolledBack map[string]int // the task's argument, by job id
	failures              []error
}

// serve handles about 80 requests a second until stop is called.
func (a *outboxApp) serve(ctx context.Context) (stop func()) {
	a.committed, a.rolledBack = map[string]int{}, map[string]int{}
	serving, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for ticks := time.Tick(50 * time.Millisecond); serving.Err() == nil; <-ticks {
				a.request(ctx, int(a.requests.Add(1)))
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

func (a *outboxApp) request(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	declined := errors.New("declined")
	var job workpulling.Handle[int]
	err := pgx.BeginFunc(ctx, a.pool, func(tx pgx.Tx) (err error) {
		job, err = square.Submit(ctx, workpulling.InTx(workpulling.Outbox{Flow: "shop"}, tx.Exec), n)
		if err == nil && n%5 == 0 {
			return declined
		}
		return err
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err == nil:
		a.committed[job.ID] = n
	case errors.Is(err, declined):
		a.rolledBack[job.ID] = n
	default:
		a.failures = append(a.failures, err)
	}
}

// rows counts the rows of the outbox.
func (a *outboxApp) rows(ctx context.Context) (n int, err error) {
	err = a.pool.QueryRow(ctx, "SELECT count(*) FROM workpulling_outbox.jobs").Scan(&n)
	return n, err
}
