//go:build e2e

package upgrade

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/test/harness"
)

const namespace = "upgrade"

// The release's samples have these flows, each with a pool of the same name.
const (
	localFlow      = "documents"
	postgreSQLFlow = "invoices"
)

// The kinds whose update policy governs producers and workers.
const (
	flows = "workpullingflow"
	pools = "workerpool"
)

// Two workers take about ten jobs a second from each flow.
const poolPatch = `- {op: replace, path: /spec/replicas, value: 2}
- {op: replace, path: /spec/flowControlWindow, value: 10}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --at-least=800ms}`

// limitedSamples gives the flows their backlog limit before a producer starts: credit that a
// producer has granted under a higher limit stays valid, and would let thousands of jobs in.
const limitedSamples = `resources: [../../config/samples, ../../config/samples/postgresql]
patches:
  - target: {kind: WorkPullingFlow}
    patch: |
      - {op: add, path: /spec/backlog, value: {maxJobs: 100}}
      - {op: add, path: /spec/deduplicationWindowSeconds, value: 3600}
`

// The second spec uses the image that the first has pushed.
var _ = Describe("An upgrade from the release loses no job and restarts pods only by their policy", Label("release"), Ordered, func() {
	var loads []*load

	BeforeEach(func(ctx context.Context) {
		loadReleasedImages(ctx)
		By("installing the release")
		DeferCleanup(removeInstallation, NodeTimeout(10*time.Minute))
		installRelease(ctx)
		applySamples(ctx, limitedSamples, poolPatch)
	}, NodeTimeout(30*time.Minute))

	// step runs an action, waits for its outcome, and checks that the outcome lasts and jobs flow.
	step := func(ctx context.Context, text string, producers, workers outcome, action func()) {
		GinkgoHelper()
		By(text)
		producersBefore, workersBefore := listPods(ctx, Default, v1alpha1.RoleProducer), listPods(ctx, Default, v1alpha1.RoleWorker)
		action()
		check := func(g Gomega) {
			producersNow, workersNow := listPods(ctx, g, v1alpha1.RoleProducer), listPods(ctx, g, v1alpha1.RoleWorker)
			producers(g, producersBefore, producersNow)
			workers(g, workersBefore, workersNow)
		}
		await(ctx, check)
		awaitLeader(ctx)
		producersBefore, workersBefore = listPods(ctx, Default, v1alpha1.RoleProducer), listPods(ctx, Default, v1alpha1.RoleWorker)
		producers, workers = kept, kept
		local, postgreSQL := loads[0].nextBatchRuns(ctx), loads[1].nextBatchRuns(ctx)
		await(ctx, func(g Gomega) {
			check(g)
			local(g)
			postgreSQL(g)
			expectReconciled(ctx, g)
			expectSupported(ctx, g)
		})
	}

	checkEveryJob := func(ctx context.Context) {
		By("checking every job")
		for _, l := range loads {
			l.finish(ctx)
		}
	}

	It("with `make install`, and the workers first", func(ctx context.Context) {
		loads = startLoads(ctx)
		step(ctx, "upgrading with the default policies", kept, kept, func() { upgradeWithMake(ctx) })

		step(ctx, "deleting the producers' pods, which return with the released sidecar", replacedBy(released), kept, func() {
			run(ctx, "-n", namespace, "delete", "pods", "-l", v1alpha1.LabelRole+"="+v1alpha1.RoleProducer, "--wait=false")
		})

		step(ctx, "changing the pools' templates: new workers with released producers", kept, replacedBy(current), func() {
			patch(ctx, pools, `{"spec":{"template":{"metadata":{"annotations":{"example.com/build":"2"}}}}}`)
		})

		step(ctx, "rolling the producers by their policy", replacedBy(current), kept, func() {
			setPolicy(ctx, flows, v1alpha1.UpdateRolling)
		})
		checkEveryJob(ctx)
	}, SpecTimeout(time.Hour))

	It("with Helm, and the producers first", func(ctx context.Context) {
		loads = startLoads(ctx)
		step(ctx, "upgrading with Rolling flows: released workers with new producers", replacedBy(current), kept, func() {
			setPolicy(ctx, flows, v1alpha1.UpdateRolling)
			upgradeWithHelm(ctx)
		})

		step(ctx, "rolling the workers by their policy", kept, replacedBy(current), func() {
			setPolicy(ctx, pools, v1alpha1.UpdateRolling)
		})
		checkEveryJob(ctx)
	}, SpecTimeout(time.Hour))
})

// applySamples applies the release's samples through a kustomization, with a database for the PostgreSQL flow.
func applySamples(ctx context.Context, kustomization, patchOfPools string) {
	GinkgoHelper()
	database, settings, err := harness.NewDatabase(ctx, kubectl, "jobs", postgreSQLFlow)
	Expect(err).NotTo(HaveOccurred())
	database.Server = postgrestest.Start(GinkgoTB(), settings...)
	Expect(database.Encrypt(ctx, "password")).To(Succeed())

	run(ctx, "create", "namespace", namespace)
	DeferCleanup(func(ctx context.Context) {
		describeOnFailure(ctx,
			"-n "+namespace+" get pods,events --sort-by=.metadata.creationTimestamp",
			"-n "+namespace+" get workpulling -o yaml",
			"-n "+namespace+" logs -l "+v1alpha1.LabelRole+" --all-containers --prefix --tail=30")
		run(ctx, "delete", "namespace", namespace, "--timeout=5m")
	}, NodeTimeout(10*time.Minute))
	Expect(database.Secret(ctx, kubectl, namespace, "invoices-db", database.DSN(database.Role, "password"))).To(Succeed())
	run(ctx, "-n", namespace, "create", "secret", "docker-registry", pullSecret, "--from-file=.dockerconfigjson="+imageRegistry.DockerConfig)
	samples := filepath.Join("dist", "limited-samples")
	Expect(os.MkdirAll(filepath.Join(released.root, samples), 0o755)).To(Succeed())
	Expect(os.WriteFile(filepath.Join(released.root, samples, "kustomization.yaml"), []byte(kustomization), 0o600)).To(Succeed())
	overlay := harness.Overlay{Namespace: namespace, PoolPatch: patchOfPools}
	Expect(kubectl.ApplySamples(ctx, released.root, released.images, overlay, samples)).To(Succeed())
	run(ctx, "-n", namespace, "create", "role", "submit", "--verb=create", "--resource=workpullingflows.workpulling.dev/jobs")
	run(ctx, "-n", namespace, "create", "rolebinding", "submit", "--role=submit", "--serviceaccount="+namespace+":submitter")
}

// startLoads puts both flows under load and waits until all their pods are ready.
func startLoads(ctx context.Context) []*load {
	GinkgoHelper()
	for _, tool := range []string{"statefulset/effects", "deployment/submitter"} {
		run(ctx, "-n", namespace, "rollout", "status", tool, "--timeout=5m")
	}

	documents, err := harness.Documents(ctx, 160, 16<<10)
	Expect(err).NotTo(HaveOccurred())
	address := run(ctx, "-n", namespace, "get", "pod/effects-0", "-o", "jsonpath={.status.podIP}")
	effects := &harness.Effects{Address: net.JoinHostPort(address, "8080")}
	loads := []*load{startLoad(ctx, localFlow, documents, effects), startLoad(ctx, postgreSQLFlow, documents, effects)}
	for _, l := range loads {
		await(ctx, l.nextBatchRuns(ctx))
	}
	awaitSamples(ctx)
	return loads
}

// awaitSamples waits until both flows and both pools are ready, with all their pods.
func awaitSamples(ctx context.Context) {
	GinkgoHelper()
	await(ctx, func(g Gomega) {
		// The PostgreSQL flow has three producers.
		g.Expect(listPods(ctx, g, v1alpha1.RoleProducer)).To(And(HaveLen(4), HaveEach(HaveField("Ready", true))))
		g.Expect(listPods(ctx, g, v1alpha1.RoleWorker)).To(And(HaveLen(4), HaveEach(HaveField("Ready", true))))
		expectReconciled(ctx, g)
	})
}

// patch changes both flows or both pools.
func patch(ctx context.Context, kind, mergePatch string) {
	GinkgoHelper()
	run(ctx, "-n", namespace, "patch", kind, localFlow, postgreSQLFlow, "--type=merge", "-p", mergePatch)
}

func setPolicy(ctx context.Context, kind string, policy v1alpha1.UpdatePolicy) {
	GinkgoHelper()
	patch(ctx, kind, fmt.Sprintf(`{"spec":{"runtime":{"updatePolicy":%q}}}`, policy))
}

// expectReconciled checks that the operator reports every flow and pool as ready at its current
// generation.
func expectReconciled(ctx context.Context, g Gomega) {
	ready := func(object client.Object, conditions *[]metav1.Condition, name string) {
		g.Expect(api.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, object)).To(Succeed())
		g.Expect(meta.FindStatusCondition(*conditions, v1alpha1.ConditionReady)).To(And(
			HaveField("Status", metav1.ConditionTrue), HaveField("ObservedGeneration", object.GetGeneration())), "%T %s", object, name)
	}
	for _, name := range []string{localFlow, postgreSQLFlow} {
		flow, pool := &v1alpha1.WorkPullingFlow{}, &v1alpha1.WorkerPool{}
		ready(flow, &flow.Status.Conditions, name)
		ready(pool, &pool.Status.Conditions, name)
	}
}

// expectSupported checks that the operator takes no pod of the release for outdated.
func expectSupported(ctx context.Context, g Gomega) {
	for _, name := range []string{localFlow, postgreSQLFlow} {
		var flow v1alpha1.WorkPullingFlow
		g.Expect(api.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, &flow)).To(Succeed())
		g.Expect(meta.FindStatusCondition(flow.Status.Conditions, v1alpha1.ConditionFeaturesSupported)).To(HaveField("Status", metav1.ConditionTrue), name)
	}
}
