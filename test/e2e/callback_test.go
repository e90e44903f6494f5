//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/workpulling/workpulling/test/harness"
)

var _ = Describe("A signed callback", Label("callback"), func() {
	It("waits for its Secret, and follows a rotation without a restart", func(ctx context.Context) {
		const flow = "workpullingflow/documents"
		oldKey, newKey := "whsec_"+strings.Repeat("a", 32), "whsec_"+strings.Repeat("b", 32)
		var unsigned, accepted atomic.Int64
		host, err := harness.HostAddress(ctx, kubectl)
		Expect(err).NotTo(HaveOccurred())
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
		Expect(err).NotTo(HaveOccurred())
		server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			signedWith := func(key string) bool {
				webhook, err := standardwebhooks.NewWebhook(key)
				return err == nil && webhook.Verify(body, r.Header) == nil
			}
			switch {
			case !signedWith(oldKey):
				unsigned.Add(1)
			case !signedWith(newKey):
				w.WriteHeader(http.StatusUnauthorized)
			default:
				accepted.Add(1)
			}
		})}
		go func() { _ = server.Serve(listener) }()
		DeferCleanup(server.Close)

		b := newBed(ctx)
		b.samples(ctx, "")
		replaced := uidsIn(b.lives(ctx), "producer")
		b.change(ctx, flow, fmt.Sprintf(`{"spec":{"callback":{"url":"http://%s/","signingSecretRef":{"name":"signing"}}}}`, listener.Addr()))
		b.gone(ctx, replaced)
		b.wait(ctx, flow, "Ready")
		reports := func(text string) {
			GinkgoHelper()
			// A change of the pod has kubelet update its volumes at once.
			Expect(b.get(ctx, "annotate", "pods", "-l", "workpulling.dev/role=producer", "--overwrite", "example.com/step="+text)).Error().NotTo(HaveOccurred())
			Eventually(b.condition).WithContext(ctx).WithArguments(flow, "CallbackFailing").WithTimeout(3 * time.Minute).Should(ContainSubstring(text))
		}
		r := b.submit(ctx, "documents", 10)
		r.accepted(ctx)
		r.finished(ctx)
		reports("missing or empty")
		before := b.lives(ctx)

		By("creating the Secret")
		Expect(b.get(ctx, "create", "secret", "generic", "signing", "--from-literal=secret="+oldKey)).Error().NotTo(HaveOccurred())
		reports("answered 401")

		By("adding the key that the receiver wants")
		b.change(ctx, "secret/signing", fmt.Sprintf(`{"stringData":{"secret":%q}}`, oldKey+"\n"+newKey+"\n"))
		reports("NoCallbackFailure")
		Expect(accepted.Load()).To(BeNumerically(">=", 10))
		Expect(unsigned.Load()).To(BeZero())
		Expect(b.lives(ctx)).To(ConsistOf(before))
	}, SpecTimeout(10*time.Minute))
})
