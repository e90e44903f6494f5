//go:build e2e

package e2e

import (
	"context"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("Recreated ServiceAccounts", Label("recreated-accounts"), func() {
	It("get a new producer and new workers, which run jobs", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, slow)
		producer, workers := b.uid(ctx, "documents-producer-0"), b.pods(ctx, "documents")
		Expect(b.get(ctx, "delete", "serviceaccount", "documents-producer", "documents-worker")).Error().NotTo(HaveOccurred())
		Expect(b.get(ctx, "create", "serviceaccount", "documents-worker")).Error().NotTo(HaveOccurred())
		Eventually(func(g Gomega) {
			g.Expect(b.get(ctx, "get", "pod", "documents-producer-0", "-o", "jsonpath={.metadata.uid}")).NotTo(Equal(producer))
			g.Expect(b.pods(ctx, "documents")).NotTo(ContainElement(BeElementOf(workers)))
		}).WithContext(ctx).WithTimeout(4 * time.Minute).Should(Succeed())
		b.wait(ctx, "workpullingflow/documents", "Ready")
		b.submit(ctx, "documents", 10).finished(ctx)
	}, SpecTimeout(10*time.Minute))
})
