//go:build e2e

package e2e

import (
	"context"
	"io"
	"os"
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
	fanOutRow = `INSERT INTO workpulling_outbox (payload, content_type, attributes) VALUES ('{"count": 10}', 'application/json', '{"ce-type": "parent"}')`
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

		By("applying the manifest with the role that it names")
		Expect(b.get(ctx, "create", "rolebinding", "ana", "--clusterrole=admin", "--user=ana")).Error().NotTo(HaveOccurred())
		Expect(b.get(ctx, "apply", "--as=ana", "-f", manifest)).Error().NotTo(HaveOccurred())
		b.wait(ctx, "workerpool/shop", "Ready")

		By("fanning out from a job of an outbox")
		table, err := os.ReadFile(filepath.Join(root, "internal", "source", "outbox", "table.sql"))
		Expect(err).NotTo(HaveOccurred())
		d.exec(ctx, jobs, string(table)+"GRANT ALL ON workpulling_outbox TO "+role+";"+fanOutRow)
		dsn := d.DSN(role, "first")
		d.secret(ctx, b, dsn)
		b.change(ctx, "secret/invoices-db", `{"stringData": {"url": "`+dsn+`"}}`) // a source reads this key
		Expect(kubectl.Stream(ctx, strings.NewReader(fanOutSource), io.Discard, "-n", b.namespace, "apply", "-f", "-")).To(Succeed())
		awaitTotal("total-285")
		Eventually(b.get).WithContext(ctx).WithArguments("get", "workpullingflow/shop", "-o", "jsonpath={.status.limitedTasks[*].name}").Should(Equal("square"))

		By("deleting the flow and the pool while a parent waits")
		Expect(cli(`{"count": 100}`, "submit", "shop", "--type=parent", "--batch-id=late", "--delay=1h")).Error().NotTo(HaveOccurred())
		Expect(b.get(ctx, "delete", "workpullingflow,workerpool", "shop", "--wait=false")).Error().NotTo(HaveOccurred())
		// The producer drops the schedule once it has learnt of the deletion.
		Eventually(ctx, cli).WithArguments("", "status", "shop").
			Should(And(ContainSubstring("The deletion is held up"), ContainSubstring("Running, Local queue"), Not(ContainSubstring("SCHEDULE"))))
		Expect(cli("", "jobs", "retry", "shop", "late-1")).Error().NotTo(HaveOccurred())
		awaitTotal("total-328350")

		Expect(b.get(ctx, "wait", "workpullingflow/shop", "workerpool/shop", "--for=delete", "--timeout=2m")).Error().NotTo(HaveOccurred())
		Expect(b.get(ctx, "delete", "--as=ana", "--ignore-not-found", "-f", manifest)).To(ContainSubstring("serviceaccount"))
	}, SpecTimeout(10*time.Minute))
})
