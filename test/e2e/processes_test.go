//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

const (
	processesImage = "processes.invalid/shop:test"
	processesFlow  = `{apiVersion: workpulling.dev/v1alpha1, kind: WorkPullingFlow, metadata: {name: shop}, spec: {results: {}}}`
	processesPool  = `{apiVersion: workpulling.dev/v1alpha1, kind: WorkerPool, metadata: {name: shop}, spec: {flows: [shop], replicas: 1, concurrency: 3,
  handler: {http: {port: 8080, timeoutSeconds: 300}},
  template: {spec: {containers: [{name: app, image: "` + processesImage + `", command: [python3, shop.py]}]}}}}`
	processesSubmitter = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: submitter}, spec: {selector: {matchLabels: {app: submitter}},
  template: {metadata: {labels: {app: submitter}}, spec: {terminationGracePeriodSeconds: 1,
    containers: [{name: app, image: "` + processesImage + `", command: [sleep, infinity]}]}}}}`
)

var _ = Describe("A Python worker with processes, as process 1", Label("processes", "long"), Serial, func() {
	It("keeps a job through its neighbours' faults, a rollout and a node drain", func(ctx context.Context) {
		loadHostImage(ctx, processesImage, "python sleep test/e2e/testdata/processes=/app")
		a := newApart(ctx)
		apply := func(manifest string) {
			GinkgoHelper()
			Expect(kubectl.Stream(ctx, strings.NewReader(manifest), io.Discard, "-n", a.namespace, "apply", "-f", "-")).To(Succeed())
		}
		evaluate := func(where, expression string) (string, error) {
			out, err := a.get(ctx, "exec", where, "-c", "app", "--", "python3", "-c", "import glob; from shop import *; print("+expression+")")
			return strings.TrimSpace(out), err
		}
		inSubmitter := func(format, argument string) (string, error) {
			return evaluate("deployment/submitter", fmt.Sprintf(format, argument))
		}
		start := func(id string) (worker string) {
			GinkgoHelper()
			Expect(inSubmitter("outlast_drain_notice.options(id=%q).submit()", id)).Error().NotTo(HaveOccurred())
			Eventually(a.pods).WithContext(ctx).WithArguments("shop").Should(HaveLen(1))
			worker = a.pods(ctx, "shop")[0]
			Eventually(ctx, inSubmitter).WithArguments("app.client.job(%q).status().message", id).Should(Equal(worker))
			return worker
		}
		const result = "app.client.job(%q).result(120)"

		apply(processesFlow)
		apply(processesSubmitter)
		a.wait(ctx, "workpullingflow/shop", "Ready")
		a.connectApp(ctx, "submitter", "shop")
		a.rolledOut(ctx, "submitter")
		a.only(ctx, a.there)
		apply(processesPool)
		a.wait(ctx, "workerpool/shop", "Ready")
		worker := start("rollout")

		By("crashing and hanging beside that job")
		Expect(inSubmitter("%s.submit().wait(60)", "crash")).To(ContainSubstring("SIGSEGV"))
		Expect(inSubmitter("%s.submit().wait(60)", "hold_gil")).To(ContainSubstring("timeout of 2s"))

		By("leaving an orphan to process 1")
		Expect(evaluate(worker, "os.spawnlp(os.P_NOWAIT, 'sleep', 'sleep', '1')")).Error().NotTo(HaveOccurred())
		Eventually(ctx, evaluate).WithArguments(worker, "[open(name).read() for name in glob.glob('/proc/*/comm')]").ShouldNot(ContainSubstring("sleep"))

		By("rolling out, after which the old worker must end well before its grace period")
		a.change(ctx, "workerpool/shop", `{"spec": {"template": {"metadata": {"annotations": {"example.com/restarted": "now"}}}}}`)
		// The old worker drains only once the new revision has finished a job.
		Eventually(ctx, inSubmitter).WithArguments("%s.submit().result(60)", "pod").ShouldNot(Equal(worker))
		Expect(inSubmitter(result, "rollout")).To(Equal(worker))
		Expect(a.get(ctx, "wait", "--for=delete", "pod/"+worker, "--timeout=25s")).Error().NotTo(HaveOccurred())

		By("draining the worker's node")
		worker = start("drain")
		a.only(ctx, a.here)
		Expect(kubectl.Get(ctx, "drain", a.there, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=2m")).Error().NotTo(HaveOccurred())
		Expect(inSubmitter(result, "drain")).To(Equal(worker))
	}, SpecTimeout(10*time.Minute))
})
