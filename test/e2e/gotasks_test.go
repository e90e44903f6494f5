//go:build e2e

package e2e

import (
	"context"
	"io"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

const (
	goTasksImage     = "gotasks.invalid/app:test"
	goTasksSubmitter = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: submitter}, spec: {selector: {matchLabels: {app: submitter}},
  template: {metadata: {labels: {app: submitter}}, spec: {terminationGracePeriodSeconds: 1,
    containers: [{name: app, image: "` + goTasksImage + `", command: [sleep, infinity]}]}}}}`
)

var _ = Describe("The Go tasks example", Label("gotasks"), func() {
	It("returns a task's result from a pool to a connected pod", func(ctx context.Context) {
		program := GinkgoT().TempDir() + "/app"
		bash(ctx, `CGO_ENABLED=0 go build -o "$1" ./examples/go-tasks`, program)
		loadHostImage(ctx, goTasksImage, "sleep "+program+"=/app/app")

		b := newBed(ctx)
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "examples/go-tasks/flow.yaml", "registry.example.com/shop:1", goTasksImage)).To(Succeed())
		Expect(kubectl.Stream(ctx, strings.NewReader(goTasksSubmitter), io.Discard, "-n", b.namespace, "apply", "-f", "-")).To(Succeed())
		b.wait(ctx, "workerpool/shop", "Ready")
		b.connectApp(ctx, "submitter", "shop")
		b.rolledOut(ctx, "submitter")
		submit := func(to string) (string, error) { return b.get(ctx, "exec", "deployment/submitter", "--", "./app", to) }
		Expect(submit("ana@example.com")).To(ContainSubstring("sent to ana@example.com"))

		By("replacing the worker, which must end well before its grace period")
		Expect(b.get(ctx, "delete", "pod", b.pods(ctx, "shop")[0], "--timeout=25s")).Error().NotTo(HaveOccurred())
		Expect(submit("ben@example.com")).To(ContainSubstring("sent to ben@example.com"))
	}, SpecTimeout(8*time.Minute))
})
