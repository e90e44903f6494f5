//go:build e2e

package e2e

import (
	"context"
	"os/exec"
	"strconv"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/test/harness"
)

// iptables adds a rule to the network namespace of one of our pods. The rule goes with the pod.
func (p pod) iptables(ctx context.Context, rule string) {
	GinkgoHelper()
	pid, err := harness.Signal(p.uid, "/workpulling/sidecar", 0) // signal 0 only finds the process
	Expect(err).NotTo(HaveOccurred())
	args := append([]string{"--target", strconv.Itoa(pid), "--net", "iptables", "--wait"}, strings.Fields(rule)...)
	out, err := exec.CommandContext(ctx, "nsenter", args...).CombinedOutput()
	Expect(err).NotTo(HaveOccurred(), "%s", out)
}

// oneJobEach is a pool of two workers whose jobs outlast the search for unreachable workers plus
// the grace period of an overdue one.
const oneJobEach = `- {op: replace, path: /spec/replicas, value: 2}
- {op: add, path: /spec/concurrency, value: 1}
- {op: add, path: /spec/handler/http/timeoutSeconds, value: 300}
- {op: add, path: /spec/drain, value: {timeoutSeconds: 600}}
- {op: add, path: /spec/template/spec/containers/0/args/-, value: --at-least=75s}`

var _ = Describe("In a service mesh", Label("mesh"), func() {
	It("a caller with the producer's own address needs a token", func(ctx context.Context) {
		b, elsewhere := newBed(ctx), newBed(ctx)
		b.samples(ctx, "")
		elsewhere.knowsCA(ctx, b)
		b.configure(ctx, `{"intake":{"authentication":"TrustedNamespace"}}`)
		b.authenticates(ctx, "False TrustedNamespace")
		producer := b.podsOf(ctx, "workpulling.dev/role=producer")[0]
		stranger := b.caller(ctx, elsewhere, producer.node, false)

		By("giving every caller the address that Linkerd's proxy connects from")
		producer.iptables(ctx, "-t nat -A INPUT -p tcp --dport 9444 -j SNAT --to-source "+producer.ip)
		stranger.isRefused(ctx, "comes from "+producer.ip)
		r := b.submit(ctx, "documents", 5)
		r.accepted(ctx)
		r.finished(ctx)
	}, SpecTimeout(8*time.Minute))

	It("workers that the operator cannot reach finish their jobs and take no others", func(ctx context.Context) {
		b := newBed(ctx)
		b.samples(ctx, oneJobEach)
		workers := b.podsOf(ctx, "workpulling.dev/role=worker")
		workers[0].iptables(ctx, "-A INPUT -p tcp --dport 9443 -j DROP")
		workers[1].iptables(ctx, "-A INPUT -p tcp --dport 9443 -j REJECT --reject-with tcp-reset")
		running := b.submit(ctx, "documents", 2)
		running.started(ctx, 2)
		waiting := b.submit(ctx, "documents", 2)
		waiting.accepted(ctx)

		b.scale(ctx, 0)
		Expect(running.finished(ctx).Redelivered).To(BeZero())
		Eventually(b.podsOf).WithContext(ctx).WithArguments("workpulling.dev/role=worker").Should(BeEmpty())
		Expect(b.effects.Summary(ctx, waiting.submitter.Source)).To(HaveField("Started", BeZero()))
		Eventually(b.get).WithContext(ctx).WithArguments("get", "workpullingflow/documents", "-o", "jsonpath={.status.backlog} {.status.inFlight}").
			Should(Equal("2 0"), "the producer has the outcomes of the first two jobs")
		b.shows(ctx, "workerpool/documents", "WorkersReachable", "False WorkersUnreachable")
	}, SpecTimeout(8*time.Minute))
})
