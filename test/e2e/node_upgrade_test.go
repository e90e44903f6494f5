//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/harness"
)

var _ = Describe("A node upgrade", Label("node-upgrade", "long"), Serial, func() {
	It("starts no running job again, on both durable queues", func(ctx context.Context) {
		d := newDatabase(ctx)
		a := newApart(ctx) // so the producers share a node with their workers
		a.beside(ctx)
		d.secret(ctx, a.bed, d.DSN(role, "first"))
		flows := map[string]string{"documents": "config/samples", "invoices": "config/samples/postgresql"}
		for _, dir := range flows {
			Expect(kubectl.ApplyFile(ctx, root, images, a.namespace, dir+"/flow.yaml")).To(Succeed())
			Expect(kubectl.ApplyFile(ctx, root, images, a.namespace, dir+"/pool.yaml",
				`"--store=http://effects"`, `"--store=http://effects", "--scripted"`,
				"timeoutSeconds: 30", "timeoutSeconds: 180", "timeoutSeconds: 60", "timeoutSeconds: 180")).To(Succeed())
		}
		a.tools(ctx)

		// The short jobs end while their producer moves, and the long ones outlast the move.
		var documents []harness.Document
		for i, seconds := range []int{4, 7, 10, 70, 70, 70} {
			documents = append(documents, harness.Document{ID: fmt.Sprintf("%d.json", i), Content: fmt.Appendf(nil, `{"seconds": %d}`, seconds)})
		}
		nodes := a.nodes(ctx)
		for i, node := range nodes {
			By("draining " + node)
			for flow := range flows {
				a.wait(ctx, "workpullingflow/"+flow, "Ready")
				a.wait(ctx, "workerpool/"+flow, "Ready")
			}
			Expect(a.podsOf(ctx, v1alpha1.LabelRole)).To(HaveEach(Satisfy(func(p pod) bool { return p.node == node })))
			a.only(ctx, nodes[(i+1)%len(nodes)])
			runs := map[string]*run{}
			for flow := range flows {
				runs[flow] = a.submitThese(ctx, flow, documents)
			}
			for _, r := range runs {
				r.accepted(ctx)
				r.started(ctx, len(documents))
			}
			// The store of effects stays, because the jobs fail without it.
			Expect(kubectl.Get(ctx, "drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=4m",
				"--pod-selector=app notin (effects,submitter)")).Error().NotTo(HaveOccurred())
			for flow, r := range runs {
				r.finished(ctx)
				a.settled(ctx, flow)
				Expect(r.finished(ctx).Redelivered).To(BeZero(), "jobs of %s that started again", flow)
			}
		}
	}, SpecTimeout(15*time.Minute))
})
