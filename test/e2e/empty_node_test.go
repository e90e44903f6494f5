//go:build e2e

package e2e

import (
	"context"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("A scale-down of idle workers", Label("elastic", "empty-node"), func() {
	It("empties one of two nodes", func(ctx context.Context) {
		b := newBed(ctx)
		if len(b.nodes(ctx)) != 2 {
			Skip("this needs a cluster of two nodes")
		}
		workersByNode := func() map[string]int {
			counts := map[string]int{}
			for _, p := range b.podsOf(ctx, workers) {
				counts[p.node]++
			}
			return counts
		}

		// Each node gets an old and a new worker, so an order by age or idle time would keep both nodes.
		b.samples(ctx, `- {op: replace, path: /spec/replicas, value: 2}
- op: add
  path: /spec/template/spec/topologySpreadConstraints
  value: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: documents-worker}}}]`)
		b.become(ctx, 2)
		b.scale(ctx, 4)
		b.become(ctx, 4)
		Expect(workersByNode()).To(ConsistOf(2, 2))

		b.scale(ctx, 2)
		b.become(ctx, 2)
		Expect(workersByNode()).To(ConsistOf(2))
	}, SpecTimeout(6*time.Minute))
})
