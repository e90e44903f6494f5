//go:build e2e

package e2e

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("The README's pool", Label("readme"), func() {
	It("shrinks to the worker that is still busy", func(ctx context.Context) {
		const image = "readme.invalid/app:test"
		page, err := os.ReadFile(filepath.Join(root, "README.md"))
		Expect(err).NotTo(HaveOccurred())
		_, manifest, _ := strings.Cut(string(page), "```yaml\n")
		manifest, _, _ = strings.Cut(manifest, "```")
		Expect(manifest).To(ContainSubstring("debian:12"))
		manifest = strings.ReplaceAll(manifest, "debian:12", image)
		loadHostImage(ctx, image, "xargs sleep")

		b := newBed(ctx)
		Expect(kubectl.Stream(ctx, strings.NewReader(manifest), io.Discard, "-n", b.namespace, "apply", "-f", "-")).To(Succeed())
		b.wait(ctx, "workpullingflow/sleep", "Ready")
		bash(ctx, `printf '30\n30\n600\n' | go run ./cmd/workpulling submit sleep --lines -n "$1"`, b.namespace)

		// The columns are DESIRED, CURRENT, BUSY and DRAINING.
		pool := func() (string, error) { return b.get(ctx, "get", "workerpool", "sleep") }
		Eventually(ctx, pool).Should(MatchRegexp(` 3 +3 +3 +0 `))
		Eventually(ctx, pool).Should(MatchRegexp(` 1 +1 +1 +0 `))
		// A busy worker that had been chosen would be draining beside the one that stays.
		Eventually(ctx, b.pods).WithArguments("sleep").Should(HaveLen(1))
		bash(ctx, `go run ./cmd/workpulling jobs cancel sleep --all --yes -n "$1"`, b.namespace)
	}, SpecTimeout(8*time.Minute))
})
