//go:build e2e

package upgrade

import (
	"context"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/test/harness"
)

// These specs run first. Once the kubelet has pulled an image with a pull secret, it refuses the
// preloaded copy to pods without that secret.
var _ = DescribeTable("This tree's chart installs, upgrades, rolls back and uninstalls", Label("charts"), SpecPriority(1),
	func(ctx context.Context, withCRDChart bool) {
		const apiService = "apiservice/v1beta1.external.metrics.k8s.io"
		DeferCleanup(removeInstallation, NodeTimeout(10*time.Minute))
		helm(ctx, "lint", "--strict", "--kube-version=1.33.0", current.chart(mainChart), current.chart(crdChart))

		By("installing")
		if withCRDChart {
			current.installCRDChart(ctx)
		}
		current.installMainChart(ctx, "--set", "replicas=1,scaler.enabled=true,scaler.replicas=1")
		run(ctx, "wait", apiService, "--for=condition=Available", "--timeout=3m")

		// Helm 4 applies server-side, and the operator is a second manager of the APIService.
		state := func() []string {
			return []string{
				run(ctx, "get", flowCRD, poolCRD, "-o", "jsonpath={.items[*].metadata.uid}"),
				run(ctx, "get", apiService, "-o", "jsonpath={.spec.caBundle}"),
			}
		}
		installed := state()
		Expect(installed).NotTo(ContainElement(BeEmpty()))
		operatorArgs := func() string {
			return run(ctx, "-n", harness.SystemNamespace, "get", "deployment", mainChart, "-o", "jsonpath={..args}")
		}

		By("upgrading")
		if withCRDChart {
			current.installCRDChart(ctx)
		}
		current.installMainChart(ctx, "--reuse-values", "--set", "log.level=debug,commonLabels.team=platform")
		Expect(operatorArgs()).To(ContainSubstring("debug"))
		Expect(state()).To(Equal(installed))

		By("rolling back")
		helm(ctx, "rollback", mainChart, "--wait")
		Expect(operatorArgs()).NotTo(ContainSubstring("debug"))
		Expect(state()).To(Equal(installed))
		run(ctx, "wait", apiService, "--for=condition=Available", "--timeout=3m")

		By("uninstalling")
		helm(ctx, "uninstall", mainChart, crdChart, "--ignore-not-found", "--wait")
		Expect(run(ctx, "get", apiService, "--ignore-not-found")).To(BeEmpty())
		Expect(run(ctx, "-n", harness.SystemNamespace, "get", "deployments,services", "-o", "name")).To(BeEmpty())
		Expect(run(ctx, "get", flowCRD, poolCRD, "-o", "jsonpath={.items[*].metadata.uid}")).To(Equal(installed[0]))

		By("installing again over the CRDs that were kept")
		if withCRDChart {
			current.installCRDChart(ctx)
		}
		current.installMainChart(ctx, "--set", "replicas=1")
	},
	Entry("alone", false, SpecTimeout(20*time.Minute)),
	Entry("beside the CRD chart", true, SpecTimeout(20*time.Minute)),
)
