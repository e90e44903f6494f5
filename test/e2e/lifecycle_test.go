//go:build e2e

package e2e

import (
	"context"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// backUp returns the selected objects as a restore creates them: without UIDs, owners and status.
func (b *bed) backUp(ctx context.Context, selection ...string) string {
	GinkgoHelper()
	var list unstructured.UnstructuredList
	Expect(kubectl.JSON(ctx, &list, append([]string{"-n", b.namespace, "get"}, selection...)...)).To(Succeed())
	for _, item := range list.Items {
		item.SetUID("")
		item.SetResourceVersion("")
		item.SetOwnerReferences(nil)
		item.SetCreationTimestamp(metav1.Time{})
		delete(item.Object, "status")
	}
	text, err := list.MarshalJSON()
	Expect(err).NotTo(HaveOccurred())
	return string(text)
}

var _ = Describe("Stored jobs", Label("lifecycle"), func() {
	const (
		flow, pool = "workpullingflow/documents", "workerpool/documents"
		children   = "statefulsets,services,configmaps,serviceaccounts,roles,rolebindings"
		ours       = "--selector=workpulling.dev/role"
		noWorker   = `- {op: replace, path: /spec/replicas, value: 0}`
		oneSlot    = `- {op: replace, path: /spec/replicas, value: 1}
- {op: replace, path: /spec/concurrency, value: 1}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --at-least=1s}`
	)
	stored := func(ctx context.Context, poolPatch string) (*bed, *run) {
		GinkgoHelper()
		b := newBed(ctx)
		b.samples(ctx, poolPatch)
		r := b.submit(ctx, "documents", 15)
		r.accepted(ctx)
		return b, r
	}
	timeout := SpecTimeout(8 * time.Minute)

	DescribeTable("run once when one command deletes", func(ctx context.Context, poolPatch, mode string, objects ...string) {
		b, r := stored(ctx, poolPatch)
		if poolPatch != noWorker {
			r.started(ctx, 1)
		}
		Expect(b.get(ctx, append([]string{"delete", "--cascade=" + mode, "--timeout=3m"}, objects...)...)).Error().NotTo(HaveOccurred())
		Expect(r.finished(ctx).Redelivered).To(BeZero())
		if mode == "orphan" {
			Expect(b.get(ctx, "get", "pvc", ours, "-o", "name")).NotTo(BeEmpty())
			return
		}
		Eventually(b.get).WithContext(ctx).WithArguments("get", children+",pods,pvc", ours, "-o", "name").Should(BeEmpty())
	},
		Entry("account, pool and flow in the foreground", Label("ci"), timeout, oneSlot, "foreground", "serviceaccount/documents-worker", pool, flow),
		Entry("a flow and a pool without workers", timeout, noWorker, "background", flow, pool),
		Entry("flow and pool and orphans their children", timeout, oneSlot, "orphan", flow, pool),
	)

	It("are retained, and run after a restore of all objects", Label("ci"), func(ctx context.Context) {
		b, r := stored(ctx, noWorker)
		b.change(ctx, flow, `{"spec":{"deletionPolicy":"Retain"}}`)
		backups := []string{b.backUp(ctx, children, ours), b.backUp(ctx, flow, pool)}
		Expect(b.get(ctx, "delete", flow, pool, "--cascade=foreground", "--timeout=2m")).Error().NotTo(HaveOccurred())
		Eventually(b.get).WithContext(ctx).WithArguments("get", children+",pods", ours, "-o", "name").Should(BeEmpty())
		for _, backup := range backups {
			Expect(kubectl.Apply(ctx, backup)).To(Succeed())
		}
		b.scale(ctx, 1)
		r.finished(ctx)
		b.shows(ctx, flow, "Ready", "True Serving")
	}, timeout)

	It("in PostgreSQL are safe from a copied flow, and adopted by the command in a condition", func(ctx context.Context) {
		const invoices = "workpullingflow/invoices"
		d, b := newDatabase(ctx), newBed(ctx)
		d.secret(ctx, b, d.DSN(role, "first"))
		b.beside(ctx)
		apply := func(edits ...string) {
			GinkgoHelper()
			Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/postgresql/flow.yaml", edits...)).To(Succeed())
		}
		apply()
		b.crew(ctx)
		b.tools(ctx)
		r := b.submit(ctx, "invoices", 15)
		r.accepted(ctx)
		id, err := b.get(ctx, "get", invoices, "-o", "jsonpath={.status.queue.id}")
		Expect(err).NotTo(HaveOccurred())

		apply("name: invoices\n", "name: copy\n  annotations: {workpulling.dev/queue-id: "+id+"}\n", "replicas: 3", "replicas: 1")
		b.shows(ctx, "workpullingflow/copy", "Ready", "False QueueForeign")

		b.change(ctx, invoices, `{"spec":{"deletionPolicy":"Retain"}}`)
		Expect(b.get(ctx, "delete", invoices, "--timeout=2m")).Error().NotTo(HaveOccurred())
		b.invoices(ctx)
		b.shows(ctx, invoices, "HasStrandedJobs", "True JobsStranded: another queue of this name holds 15 unfinished jobs")
		message, err := b.condition(ctx, invoices, "HasStrandedJobs")
		Expect(err).NotTo(HaveOccurred())
		_, command, _ := strings.Cut(strings.TrimSuffix(message, "`"), "`kubectl ")
		Expect(kubectl.Do(ctx, strings.Fields(command)...)).To(Succeed())
		r.finished(ctx)
		b.shows(ctx, invoices, "HasStrandedJobs", "False")
	}, timeout)

	It("that hang cost their worker its pod", func(ctx context.Context) {
		b, r := stored(ctx, strings.Replace(oneSlot, "=1s", "=1h", 1)+`
- {op: replace, path: /spec/handler/http/timeoutSeconds, value: 3}`)
		hung := b.pods(ctx, "documents")[0]
		r.started(ctx, 1)
		Eventually(b.get).WithContext(ctx).WithArguments("get", "events", "--field-selector=reason=HandlerHung").Should(ContainSubstring(hung))
		r.started(ctx, 2)
	}, timeout)

	It("do not hold a deleted namespace for the drain timeout", func(ctx context.Context) {
		b, r := stored(ctx, strings.Replace(oneSlot, "=1s", "=20s", 1)+`
- {op: remove, path: /spec/drain}
- {op: replace, path: /spec/handler/http/timeoutSeconds, value: 3600}`)
		r.started(ctx, 1)
		Expect(b.get(ctx, "get", "pods", b.pods(ctx, "documents")[0], "-o", "jsonpath={.spec.terminationGracePeriodSeconds}")).To(Equal("3640"))
		Expect(kubectl.Do(ctx, "delete", "namespace", b.namespace, "--timeout=9m")).To(Succeed())
	}, SpecTimeout(12*time.Minute))
})
