//go:build e2e

package e2e

import (
	"context"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

const (
	fanOutImage  = "fanout.invalid/app:test"
	fanOutSource = `{apiVersion: workpulling.dev/v1alpha1, kind: JobSource, metadata: {name: shop},
  spec: {flow: shop, postgreSQL: {}, credentialsSecretRef: {name: invoices-db}}}`
	fanOutRow = `INSERT INTO workpulling_outbox.jobs (payload, content_type, attributes) VALUES ('{"count": 10}', 'application/json', '{"ce-type": "parent"}')`
	// unconnectedWeb has the account of the workers, a token and the CA.
	unconnectedWeb = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {terminationGracePeriodSeconds: 1,
    containers: [{name: app, image: "` + fanOutImage + `", command: [python3, -c, "import signal; signal.pause()"],
      volumeMounts: [{name: token, mountPath: /var/run/secrets/workpulling.dev}, {name: ca, mountPath: /etc/workpulling/ca}]}],
    volumes: [{name: token, projected: {sources: [{serviceAccountToken: {audience: workpulling.dev, path: token}}]}},
      {name: ca, configMap: {name: workpulling-ca}}]}}}}`
	submitReminder = `import app, workpulling
try: print("id", app.clean_up.options(id="remind-1", delay=3600).submit().id)
except workpulling.WorkpullingError as error: print(error)`
)

// project is a directory that `workpulling init` has written, beside the program that wrote it.
type project struct{ program, dir string }

// initProject runs init with a flag, and puts the image into the manifest.
func initProject(ctx context.Context, name, flag, image string) project {
	GinkgoHelper()
	dir := GinkgoT().TempDir()
	p := project{program: filepath.Join(dir, "workpulling"), dir: filepath.Join(dir, name)}
	bash(ctx, `go build -o "$1" ./cmd/workpulling; "$1" init "$2" "$3"
		sed -i "s|image: registry[^ ]*|image: $4|" "$2/flow.yaml"`, p.program, p.dir, flag, image)
	return p
}

// cli returns a function that runs the program in the bed's namespace, and returns its standard output.
func (p project) cli(ctx context.Context, b *bed) func(stdin string, args ...string) (string, error) {
	return func(stdin string, args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, p.program, append(args, "-n", b.namespace)...)
		cmd.Stdin = strings.NewReader(stdin)
		cmd.Stderr = GinkgoWriter
		out, err := cmd.Output()
		return string(out), err
	}
}

var _ = Describe("The project of init --sdk", Label("init"), func() {
	It("runs jobs, and follows kubectl scale", func(ctx context.Context) {
		const image = "words.invalid/app:test"
		p := initProject(ctx, "words", "--sdk", image)
		loadHostImage(ctx, image, "python "+p.dir+"=/app")
		b := newBed(ctx)
		cli := p.cli(ctx, b)

		Expect(b.get(ctx, "apply", "-f", filepath.Join(p.dir, "flow.yaml"))).Error().NotTo(HaveOccurred())
		b.wait(ctx, "workpullingflow/words", "Ready")
		b.wait(ctx, "workerpool/words", "Ready")
		Expect(cli("a\nb c\n", "submit", "words", "--lines", "--wait")).To(Equal(`{"words":1}` + "\n" + `{"words":2}` + "\n"))

		Expect(b.get(ctx, "scale", "workerpool", "words", "--replicas=3")).Error().NotTo(HaveOccurred())
		Eventually(ctx, cli).WithArguments("", "status", "words").Should(MatchRegexp(`(?m)(^words-\S+ +idle.*\n){3}`))
	}, SpecTimeout(8*time.Minute))
})

var _ = Describe("The project of init --tasks", Label("init"), func() {
	It("fans out, and finishes a waiting parent's fan-out when it is deleted", func(ctx context.Context) {
		p := initProject(ctx, "shop", "--tasks", fanOutImage)
		loadHostImage(ctx, fanOutImage, "python "+p.dir+"=/app test/e2e/testdata/fan_out.py=/app/app.py")
		manifest := filepath.Join(p.dir, "flow.yaml")

		d := newDatabase(ctx)
		b := newBed(ctx)
		cli := p.cli(ctx, b)
		// The final step submits a delayed job whose key has the sum of its members' results.
		awaitTotal := func(key string) {
			GinkgoHelper()
			Eventually(ctx, cli).WithArguments("", "jobs", "list", "shop", "--state=scheduled").Should(ContainSubstring(key + " "))
			Expect(cli("", "jobs", "cancel", "shop", "--yes", "--key="+key)).To(ContainSubstring("Cancelled 1 job"))
		}

		By("applying the manifest with the role edit")
		Expect(b.get(ctx, "create", "rolebinding", "ana", "--clusterrole=edit", "--user=ana")).Error().NotTo(HaveOccurred())
		Expect(b.get(ctx, "apply", "--as=ana", "-f", manifest)).Error().NotTo(HaveOccurred())
		b.wait(ctx, "workerpool/shop", "Ready")

		By("fanning out from a job of an outbox")
		d.exec(ctx, jobs, cliOutput(ctx, "outbox", "shop", "--sql")+"GRANT USAGE ON SCHEMA workpulling_outbox TO "+role+
			"; GRANT ALL ON ALL TABLES IN SCHEMA workpulling_outbox TO "+role+";"+fanOutRow)
		dsn := d.DSN(role, "first")
		d.secret(ctx, b, dsn)
		b.change(ctx, "secret/invoices-db", `{"stringData": {"url": "`+dsn+`"}}`) // a source reads this key
		Expect(kubectl.Stream(ctx, strings.NewReader(fanOutSource), io.Discard, "-n", b.namespace, "apply", "-f", "-")).To(Succeed())
		awaitTotal("total-285")
		Eventually(b.get).WithContext(ctx).WithArguments("get", "workpullingflow/shop", "-o", "jsonpath={.status.limitedTasks[*].name}").Should(Equal("square"))

		By("scaling to zero, and waking for a fan-out")
		b.change(ctx, "workpullingflow/shop", `{"spec": {"schedules": [{"name": "clean-up", "cron": "0 0 1 1 *", "type": "clean_up"}]}}`)
		b.change(ctx, "workerpool/shop", `{"spec": {"autoscaling": {"minReplicas": 0, "scaleDownDelaySeconds": 5}}}`)
		Eventually(b.get).WithContext(ctx).WithArguments("get", "pods", "-l", "workpulling.dev/pool=shop", "-o", "name").Should(BeEmpty())
		Expect(cli(`{"count": 4}`, "submit", "shop", "--type=parent")).Error().NotTo(HaveOccurred())
		awaitTotal("total-14")

		By("deleting the flow and the pool while a parent waits")
		Expect(cli(`{"count": 100}`, "submit", "shop", "--type=parent", "--batch-id=late", "--delay=1h")).Error().NotTo(HaveOccurred())
		Expect(b.get(ctx, "delete", "--as=ana", "-f", manifest, "--wait=false")).Error().NotTo(HaveOccurred())
		// The producer drops the schedule once it has learnt of the deletion.
		Eventually(ctx, cli).WithArguments("", "status", "shop").
			Should(And(ContainSubstring("The deletion is held up"), ContainSubstring("Running, Local queue"), Not(ContainSubstring("SCHEDULE"))))
		Expect(cli("", "jobs", "retry", "shop", "late-1")).Error().NotTo(HaveOccurred())
		awaitTotal("total-328350")

		Expect(b.get(ctx, "wait", "workpullingflow/shop", "workerpool/shop", "--for=delete", "--timeout=2m")).Error().NotTo(HaveOccurred())
	}, SpecTimeout(10*time.Minute))

	It("refuses another pod of the workers' account until an admin connects it", Label("connect"), func(ctx context.Context) {
		p := initProject(ctx, "shop", "--tasks", fanOutImage)
		loadHostImage(ctx, fanOutImage, "python "+p.dir+"=/app test/e2e/testdata/fan_out.py=/app/app.py")
		b := newBed(ctx)
		cli := p.cli(ctx, b)
		Expect(b.get(ctx, "apply", "-f", filepath.Join(p.dir, "flow.yaml"))).Error().NotTo(HaveOccurred())
		Expect(kubectl.Stream(ctx, strings.NewReader(unconnectedWeb), io.Discard, "-n", b.namespace, "apply", "-f", "-")).To(Succeed())
		Expect(b.get(ctx, "create", "rolebinding", "ada", "--clusterrole=admin", "--user=ada")).Error().NotTo(HaveOccurred())
		b.wait(ctx, "workerpool/shop", "Ready")
		b.rolledOut(ctx, "web")
		submitFrom := func(pod string) (string, error) {
			return b.get(ctx, "exec", pod, "-c", "app", "--", "python3", "-c", submitReminder)
		}
		connect := func(flags ...string) {
			GinkgoHelper()
			bash(ctx, `kubectl() { command ${KUBECTL:-kubectl} "$@"; }; script=$("$@"); eval "$script"`,
				append([]string{p.program, "connect", "shop", "--deployment=web", "--as=ada", "-n", b.namespace}, flags...)...)
			Expect(cli("", append([]string{"connect", "shop", "--deployment=web", "--as=ada"}, flags...)...)).To(BeEmpty())
		}

		Expect(b.get(ctx, "get", "pods", "-l", "workpulling.dev/pool=shop", "-o", "jsonpath={.items[0].spec.serviceAccountName}")).To(Equal("default"))
		Expect(submitFrom(b.pods(ctx, "shop")[0])).To(Equal("id remind-1\n"))
		Expect(submitFrom("deployment/web")).To(HaveSuffix("; run `workpulling connect shop -n " + b.namespace + " --deployment NAME`\n"))
		Expect(cli("", "connect", "shop", "--pool=shop")).To(BeEmpty())

		By("connecting it as an admin, who stays outside the app")
		connect()
		b.rolledOut(ctx, "web")
		Expect(submitFrom("deployment/web")).To(Equal("id remind-1\n"))
		Expect(b.get(ctx, "auth", "can-i", "--list", "--as=ada")).NotTo(ContainSubstring("share"))

		By("taking it out of the app")
		connect("--separate")
		Eventually(ctx, submitFrom).WithArguments("deployment/web").Should(HaveSuffix(":web-workpulling|remind-1\n"))

		By("removing the pool's field, and undoing that")
		b.change(ctx, "workerpool/shop", `{"spec": {"jobsMaySubmit": null}}`)
		Expect(cli("", "rollout", "status", "shop")).Error().NotTo(HaveOccurred())
		Expect(cli(`{"count": 1}`, "submit", "shop", "--type=parent")).Error().NotTo(HaveOccurred())
		Eventually(ctx, cli).WithArguments("", "status", "shop").Should(ContainSubstring("`jobsMaySubmit: Enabled`, or `workpulling connect`, gives a pod its token and CA"))
		Expect(cli("", "rollout", "undo", "shop")).Error().NotTo(HaveOccurred())
		Eventually(ctx, cli).WithArguments("", "jobs", "list", "shop", "--state=scheduled").Should(ContainSubstring("total-0 "))
		b.change(ctx, "workpullingflow/shop", `{"spec": {"deletionPolicy": "Discard"}}`)
	}, SpecTimeout(10*time.Minute))
})
