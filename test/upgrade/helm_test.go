//go:build e2e

package upgrade

import (
	"context"
	"os"
	"os/exec"
	"strings"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/test/harness"
)

// Each chart is installed as a Helm release of the same name.
const (
	mainChart = "workpulling"
	crdChart  = "workpulling-crds"
)

const (
	flowCRD = "crd/workpullingflows.workpulling.dev"
	poolCRD = "crd/workerpools.workpulling.dev"
)

// helm runs Helm in the operator's namespace and returns its output.
func helm(ctx context.Context, args ...string) string {
	GinkgoHelper()
	GinkgoWriter.Println("$ helm", strings.Join(args, " "))
	out, err := exec.CommandContext(ctx, os.Getenv("HELM"), append(args, "--namespace", harness.SystemNamespace)...).CombinedOutput()
	Expect(err).NotTo(HaveOccurred(), "%s", out)
	return strings.TrimSpace(string(out))
}

func (v *version) installCRDChart(ctx context.Context) {
	GinkgoHelper()
	helm(ctx, "upgrade", "--install", crdChart, v.chart(crdChart), "--create-namespace", "--wait")
}

// installMainChart installs or upgrades the main chart.
func (v *version) installMainChart(ctx context.Context, args ...string) {
	GinkgoHelper()
	helm(ctx, append([]string{
		"upgrade", "--install", mainChart, v.chart(mainChart), "--create-namespace", "--wait",
		"--set-string", "image.repository=" + v.images.Repository, "--set-string", "image.tag=" + v.images.Tag,
	}, args...)...)
	v.image = v.images.Repository + ":" + v.images.Tag
	v.awaitOperator(ctx)
}

// awaitOperator waits until every pod of the chart is of this version. Helm's --wait returns while
// the previous leader may still run.
func (v *version) awaitOperator(ctx context.Context) {
	GinkgoHelper()
	Eventually(ctx, func(g Gomega) {
		var pods corev1.PodList
		g.Expect(api.List(ctx, &pods, client.InNamespace(harness.SystemNamespace))).To(Succeed())
		g.Expect(pods.Items).NotTo(BeEmpty())
		for i := range pods.Items {
			g.Expect(summarize(&pods.Items[i])).To(And(HaveField("Image", v.image), HaveField("Ready", true)))
		}
	}).Should(Succeed())
}

// awaitLeader waits until a running pod of the operator holds the leader's Lease.
func awaitLeader(ctx context.Context) {
	GinkgoHelper()
	Eventually(ctx, func(g Gomega) {
		var lease coordinationv1.Lease
		g.Expect(api.Get(ctx, client.ObjectKey{Namespace: harness.SystemNamespace, Name: mainChart}, &lease)).To(Succeed())
		name, _, _ := strings.Cut(ptr.Deref(lease.Spec.HolderIdentity, ""), "_")
		g.Expect(api.Get(ctx, client.ObjectKey{Namespace: harness.SystemNamespace, Name: name}, &corev1.Pod{})).To(Succeed())
	}).Should(Succeed())
}

// removeInstallation leaves the cluster without Workpulling for the next spec.
func removeInstallation(ctx context.Context) {
	GinkgoHelper()
	describeOnFailure(ctx,
		"-n "+harness.SystemNamespace+" get pods,events",
		"-n "+harness.SystemNamespace+" logs -l app.kubernetes.io/instance="+mainChart+" --prefix --tail=60")
	helm(ctx, "uninstall", mainChart, crdChart, "--ignore-not-found", "--wait")
	run(ctx, "delete", "--ignore-not-found", "--timeout=5m", flowCRD, poolCRD, "crd/jobsources.workpulling.dev", "namespace/"+harness.SystemNamespace)
}
