//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("A flow with spec.history", Label("history"), func() {
	It("shows a job's log and input after its pool has gone to zero", func(ctx context.Context) {
		const log, input = "first job", "three short words"
		cli := filepath.Join(GinkgoT().TempDir(), "workpulling")
		bash(ctx, `go build -o "$1" ./cmd/workpulling`, cli)
		b := newBed(ctx)
		b.beside(ctx)
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/flow.yaml")).To(Succeed())
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/pool-command.yaml", "replicas: 3", "replicas: 1")).To(Succeed())
		b.wait(ctx, "workpullingflow/documents", "Ready")
		b.wait(ctx, "workerpool/commands", "Ready")
		b.tools(ctx)
		b.configure(ctx, `{"history":{"logs":"Enabled","inputs":"Enabled"}}`)
		owner := b.client(ctx, "owner", "create, get")
		owner.submit(ctx, http.StatusCreated, "kept")
		Eventually(owner.lookUp).WithContext(ctx).WithArguments("kept").Should(HaveField("State", "confirmed"))
		b.change(ctx, "workerpool/commands", `{"spec":{"replicas":0}}`)
		Eventually(b.get).WithContext(ctx).WithArguments("get", "pods", "-l", "app=commands", "-o", "name").Should(BeEmpty())

		By("withholding both from a caller without read-payload")
		answer := owner.expect(ctx, http.StatusOK, http.MethodGet, jobPath("kept"))
		Expect(answer).To(And(ContainSubstring(`"withheld":true`), Not(ContainSubstring(log)), Not(ContainSubstring(input))))
		owner.expect(ctx, http.StatusForbidden, http.MethodGet, jobPath("kept", "payload"))
		var job struct{ ID string }
		Expect(json.Unmarshal([]byte(answer), &job)).To(Succeed())

		By("reading them with the CLI")
		command := func(args ...string) *exec.Cmd {
			cmd := exec.CommandContext(ctx, cli, append(args, "-n", b.namespace)...)
			cmd.Stderr = GinkgoWriter
			return cmd
		}
		Expect(command("logs", "documents", "--job", job.ID).Output()).To(ContainSubstring(log))
		Expect(command("jobs", "get", "documents", job.ID).Output()).To(And(ContainSubstring(log), ContainSubstring(input)))

		By("reading them in the console")
		view := startConsole(ctx, command("ui", "--listen", "127.0.0.1:0"))
		query := "?id=" + url.QueryEscape(job.ID)
		Eventually(view).WithContext(ctx).WithArguments("job" + query).Should(And(ContainSubstring(log), ContainSubstring("content/payload")))
		Eventually(view).WithContext(ctx).WithArguments("content/payload" + query).Should(ContainSubstring(input))
	}, SpecTimeout(10*time.Minute))
})

// startConsole runs `workpulling ui`, and returns a function that reads a view of the flow documents.
func startConsole(ctx context.Context, ui *exec.Cmd) func(path string) (string, error) {
	GinkgoHelper()
	out, err := ui.StdoutPipe()
	Expect(err).NotTo(HaveOccurred())
	Expect(ui.Start()).To(Succeed())
	DeferCleanup(func() {
		_ = ui.Process.Kill() // it may have ended with ctx
		_ = ui.Wait()
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	Expect(err).NotTo(HaveOccurred())
	address, token, _ := strings.Cut(strings.TrimSpace(strings.TrimPrefix(line, "Console:")), "#token=")
	return func(path string) (string, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"view/flows/documents/"+path, http.NoBody)
		Expect(err).NotTo(HaveOccurred())
		request.Header.Set("Authorization", "Bearer "+token)
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			return "", err
		}
		defer answer.Body.Close()
		page, err := io.ReadAll(answer.Body)
		return string(page), err
	}
}
