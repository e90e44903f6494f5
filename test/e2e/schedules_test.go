//go:build e2e

package e2e

import (
	"context"
	"net/http"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("A flow with spec.schedules", Label("schedules"), func() {
	It("wakes a pool at zero, lets it sleep again, and does not delay its own deletion", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, asleep)
		b.sleeps(ctx, "documents")
		b.configure(ctx, `{"schedules":[{"name":"sweep","everySeconds":60,"payload":"three short words"}]}`)
		c := b.client(ctx, "watcher", "browse")
		b.keepsReplicas(ctx, 0, 10*time.Second)
		Eventually(c.expect).WithContext(ctx).WithArguments(http.StatusOK, http.MethodGet, "status").WithTimeout(3 * time.Minute).
			Should(ContainSubstring(`"lastState":"confirmed"`))
		b.sleeps(ctx, "documents")

		By("deleting the flow while a job of the schedule has no pool")
		Expect(b.get(ctx, "delete", "workerpool/documents")).Error().NotTo(HaveOccurred())
		b.configure(ctx, `{"schedules":[{"name":"sweep","everySeconds":1}]}`)
		b.shows(ctx, "workpullingflow/documents", "DeliveryStalled", "False ScheduleHeldUp")
		Expect(b.get(ctx, "delete", "workpullingflow/documents", "--wait=false")).Error().NotTo(HaveOccurred())
		Eventually(b.get).WithContext(ctx).WithArguments("get", "workpullingflow/documents", "--ignore-not-found", "-o", "name").
			WithTimeout(3 * time.Minute).Should(BeEmpty())
	}, SpecTimeout(12*time.Minute))
})
