//go:build e2e

package upgrade

import (
	"context"
	"slices"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/api/v1alpha1"
	wpclient "github.com/workpulling/workpulling/client"
)

const historySamples = `resources: [../../config/samples, ../../config/samples/postgresql]
patches:
  - target: {kind: WorkPullingFlow}
    patch: |
      - {op: add, path: /spec/history, value: {logs: Enabled, inputs: Enabled}}
      - {op: add, path: /spec/deduplicationWindowSeconds, value: 3600}
      - {op: add, path: /spec/runtime, value: {updatePolicy: Rolling}}
`

// The sample app sends its log only as a command.
const commandPoolPatch = `- {op: replace, path: /spec/replicas, value: 2}
- {op: add, path: /spec/runtime, value: {updatePolicy: Rolling}}
- {op: add, path: /spec/handler, value: {command: {argv: [/app, work, "--store=http://effects", --once], timeoutSeconds: 30}}}
- {op: remove, path: /spec/template/spec/containers/0/args}
- {op: remove, path: /spec/template/spec/containers/0/ports}`

var _ = It("Logs and inputs stay whole through an upgrade", Label("history"), func(ctx context.Context) {
	loadReleasedImages(ctx)
	By("installing the release")
	DeferCleanup(removeInstallation, NodeTimeout(10*time.Minute))
	installRelease(ctx)
	applySamples(ctx, historySamples, commandPoolPatch)
	run(ctx, "-n", namespace, "rollout", "status", "statefulset/effects", "--timeout=5m")
	awaitSamples(ctx)
	jobs := runLoggingJobs(ctx, "released")

	By("upgrading")
	upgradeAllPods(ctx)
	expectKept(ctx, jobs)
	expectKept(ctx, runLoggingJobs(ctx, "current"))
}, SpecTimeout(40*time.Minute))

// upgradeAllPods upgrades, and waits until each producer and worker is replaced.
func upgradeAllPods(ctx context.Context) {
	GinkgoHelper()
	producers, workers := listPods(ctx, Default, v1alpha1.RoleProducer), listPods(ctx, Default, v1alpha1.RoleWorker)
	upgradeWithMake(ctx)
	await(ctx, func(g Gomega) {
		replacedBy(current)(g, producers, listPods(ctx, g, v1alpha1.RoleProducer))
		replacedBy(current)(g, workers, listPods(ctx, g, v1alpha1.RoleWorker))
		expectReconciled(ctx, g)
	})
}

// loggingJob is a finished job, with the log of the attempt that ended it.
type loggingJob struct {
	flow, id string
	input    []byte
	log      *wpclient.Log
}

// connect returns a client without connections to earlier producers.
func connect() *wpclient.Client {
	GinkgoHelper()
	c, err := wpclient.ForCluster(restConfig, namespace, wpclient.Options{})
	Expect(err).NotTo(HaveOccurred())
	DeferCleanup(c.Close)
	return c
}

// runLoggingJobs leaves a success and a dead letter in each flow.
func runLoggingJobs(ctx context.Context, name string) (jobs []loggingJob) {
	GinkgoHelper()
	c := connect()
	for _, flow := range []string{localFlow, postgreSQLFlow} {
		for state, input := range map[string][]byte{"confirmed": []byte("a text of " + name), "dead-lettered": {0xff, 0, 0xfe}} {
			job := loggingJob{flow: flow, input: input}
			submission := wpclient.Submission{ID: name + "-" + state, Payload: input}
			options := wpclient.SubmitOptions{Source: "/" + flow, OnReceipt: func(r wpclient.Receipt) { job.id = r.ID }}
			Expect(c.Flow(flow).Submit(ctx, slices.Values([]wpclient.Submission{submission}), options)).To(HaveField("Refused", 0))
			Expect(c.Flow(flow).Wait(ctx, job.id)).To(HaveField("State", state))
			job.log = lastLog(ctx, Default, c, job)
			Expect(job.log).To(HaveField("Text", ContainSubstring("first job")))
			jobs = append(jobs, job)
		}
	}
	return jobs
}

func lastLog(ctx context.Context, g Gomega, c *wpclient.Client, job loggingJob) *wpclient.Log {
	details, err := c.Flow(job.flow).Job(ctx, job.id)
	g.Expect(err).NotTo(HaveOccurred())
	g.Expect(details.History).NotTo(BeEmpty(), "attempts of %s", job.id)
	return details.History[len(details.History)-1].Log
}

func expectKept(ctx context.Context, jobs []loggingJob) {
	GinkgoHelper()
	c := connect()
	await(ctx, func(g Gomega) {
		for _, job := range jobs {
			g.Expect(lastLog(ctx, g, c, job)).To(Equal(job.log), "log of %s", job.id)
			g.Expect(c.Flow(job.flow).Payload(ctx, job.id)).To(HaveField("Body", job.input), "input of %s", job.id)
		}
	})
}
