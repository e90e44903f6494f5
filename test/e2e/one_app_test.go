//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
)

const (
	oneAppImage = "one-app.invalid/app:test"
	oneAppWeb   = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {terminationGracePeriodSeconds: 1,
    containers: [{name: app, image: "` + oneAppImage + `", command: [sleep, infinity], envFrom: [{secretRef: {name: shop-env}}]}]}}}}`
	oneAppSecrets = `{apiVersion: v1, kind: Secret, metadata: {name: shop-env}, stringData: {DATABASE_URL: %[1]q}}
---
{apiVersion: v1, kind: Secret, metadata: {name: shop-outbox}, stringData: {url: %[1]q}}`
	oneAppReport = `pay-17 paid
charge-17 receipt 17
charge-13 failed
remind-17 cancelled
remind-18 scheduled
reminders 1
failed charges 1`
)

// oneAppOutcome is what the tasks did, and what the web app sees afterwards.
type oneAppOutcome struct {
	Effects []string
	Report  string
}

var _ = Describe("One app", Label("one-app"), func() {
	It("does the same under run, in the cluster, and there with a killed producer", func(ctx context.Context) {
		p := initProject(ctx, "shop", "--tasks", oneAppImage)
		bash(ctx, `cp test/e2e/testdata/one_app/*.py "$2"; cd "$2"; "$1" outbox shop > outbox.yaml; sed -i 's|"\*/5 |"* |' flow.yaml`, p.program, p.dir)
		loadHostImage(ctx, oneAppImage, "python-newest sleep "+p.dir+"=/app")

		By("running it on this machine")
		local := newOneApp(ctx, p).runLocally(ctx)
		Expect(local).To(Equal(oneAppOutcome{Effects: oneAppEffects(), Report: oneAppReport}))

		By("running it in the cluster")
		Expect(newOneApp(ctx, p).runInCluster(ctx, func(*bed) {})).To(Equal(local))

		By("killing the producer in the middle")
		Expect(newOneApp(ctx, p).runInCluster(ctx, func(b *bed) {
			Expect(kubectl.Kill(ctx, b.namespace, "shop-producer-0", "/workpulling/sidecar")).To(Succeed())
		})).To(Equal(local))
	}, SpecTimeout(20*time.Minute))
})

func oneAppEffects() []string {
	effects := []string{"charged 17", "cleaned up", "indexed edit 4", "order 13 is unpaid: True", "published 2646700"}
	for address := range 20 {
		effects = append(effects, fmt.Sprint("located ", address))
	}
	return slices.Sorted(slices.Values(effects))
}

// oneApp is a project with a database of its own.
type oneApp struct {
	project
	db      *pgx.Conn
	secrets string // the path of their manifest
	url     string
}

func newOneApp(ctx context.Context, p project) *oneApp {
	GinkgoHelper()
	d := newDatabase(ctx)
	a := &oneApp{project: p, secrets: filepath.Join(GinkgoT().TempDir(), "secrets.yaml")}
	address, _, _ := strings.Cut(d.DSN(role, "first"), "?")
	a.url = address + "?sslmode=require"
	Expect(os.WriteFile(a.secrets, fmt.Appendf(nil, oneAppSecrets, a.url), 0o600)).To(Succeed())

	d.exec(ctx, jobs, "GRANT CREATE ON SCHEMA public TO "+role)
	var err error
	a.db, err = pgx.Connect(ctx, a.url)
	Expect(err).NotTo(HaveOccurred())
	DeferCleanup(a.db.Close)
	Expect(a.db.Exec(ctx, cliOutput(ctx, "outbox", "shop", "--sql"))).Error().NotTo(HaveOccurred())
	Expect(a.db.Exec(ctx, "CREATE TABLE effects (effect text, at timestamptz DEFAULT now())")).Error().NotTo(HaveOccurred())
	return a
}

func (a *oneApp) manifests() []string {
	return []string{"-f", a.secrets, "-f", filepath.Join(a.dir, "flow.yaml"), "-f", filepath.Join(a.dir, "outbox.yaml")}
}

func (a *oneApp) runLocally(ctx context.Context) oneAppOutcome {
	GinkgoHelper()
	install := exec.CommandContext(ctx, "hack/conda-tool.sh", "sdk/conda-packages-newest.txt")
	install.Dir = root
	programs, err := install.Output()
	Expect(err).NotTo(HaveOccurred())
	bin := strings.TrimSpace(string(programs))
	data := testkit.SocketDir(GinkgoTB())
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Dir = a.dir
		cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
		cmd.Stderr = GinkgoWriter
		return cmd
	}
	running := command(a.program, append([]string{"run", "--data", data}, a.manifests()...)...)
	running.Stdout = GinkgoWriter
	run, err := testkit.Start(running)
	Expect(err).NotTo(HaveOccurred())
	defer run.Stop(syscall.SIGTERM)

	return a.exercise(ctx, func() {}, func(step string) (string, error) {
		web := command(filepath.Join(bin, "python3"), "web.py", step)
		web.Env = append(web.Env, "DATABASE_URL="+a.url, "WORKPULLING_INTAKE_SOCKET="+filepath.Join(data, "run", "intake.sock"))
		out, err := web.Output()
		return string(out), err
	})
}

func (a *oneApp) runInCluster(ctx context.Context, disturb func(*bed)) oneAppOutcome {
	GinkgoHelper()
	b := newBed(ctx)
	Expect(b.get(ctx, append([]string{"apply"}, a.manifests()...)...)).Error().NotTo(HaveOccurred())
	Expect(kubectl.Stream(ctx, strings.NewReader(oneAppWeb), io.Discard, "-n", b.namespace, "apply", "-f", "-")).To(Succeed())
	b.wait(ctx, "workerpool/shop", "Ready")
	b.connectApp(ctx, "web", "shop")
	b.rolledOut(ctx, "web")
	return a.exercise(ctx, func() { disturb(b) }, func(step string) (string, error) {
		return b.get(ctx, "exec", "deployment/web", "--", "python3", "web.py", step)
	})
}

// exercise runs the steps of web.py, and calls disturb while their jobs run.
func (a *oneApp) exercise(ctx context.Context, disturb func(), web func(step string) (string, error)) oneAppOutcome {
	GinkgoHelper()
	column := func(ctx context.Context, query string) ([]string, error) {
		rows, _ := a.db.Query(ctx, query) // CollectRows returns the error
		return pgx.CollectRows(rows, pgx.RowTo[string])
	}
	const effects = `SELECT effect FROM effects ORDER BY effect COLLATE "C"`
	Eventually(ctx, column).WithArguments("SELECT name FROM workpulling_outbox.flows").Should(ConsistOf("shop"))
	Expect(web("submit")).Error().NotTo(HaveOccurred())
	Eventually(ctx, column).WithArguments(effects).WithPolling(50 * time.Millisecond).Should(ContainElement("located 1"))
	disturb()
	Eventually(ctx, column).WithArguments(effects).WithTimeout(4 * time.Minute).Should(ContainElements(oneAppEffects()))

	By("checking that 20 starts at 2 a second took their time")
	Expect(column(ctx, `SELECT (max(at) - min(at) > '7 s')::text FROM effects WHERE effect LIKE 'located%'`)).To(ConsistOf("true"))
	report, err := web("report")
	Expect(err).NotTo(HaveOccurred())
	done, err := column(ctx, effects)
	Expect(err).NotTo(HaveOccurred())
	return oneAppOutcome{Effects: done, Report: strings.TrimSpace(report)}
}
