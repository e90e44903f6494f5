//go:build integration

package operator

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/integration/environment"
)

// plugin is the command, as kubectl finds it.
type plugin struct{ path, kubeconfig string }

// newPlugin builds the command, under the name of a plugin of kubectl.
func newPlugin(ctx context.Context) plugin {
	GinkgoHelper()
	root, err := environment.RepositoryRoot()
	Expect(err).NotTo(HaveOccurred())
	dir := GinkgoT().TempDir()
	p := plugin{filepath.Join(dir, "kubectl-workpulling"), filepath.Join(dir, "kubeconfig")}
	build := exec.CommandContext(ctx, "go", "build", "-o", filepath.Join(dir, "workpulling"), "./cmd/workpulling")
	build.Dir = root
	output, err := build.CombinedOutput()
	Expect(err).NotTo(HaveOccurred(), string(output))
	Expect(os.Symlink("workpulling", p.path)).To(Succeed())
	config := api.NewConfig()
	config.Clusters["c"] = &api.Cluster{Server: env.Config.Host, CertificateAuthorityData: env.Config.CAData, CertificateAuthority: env.Config.CAFile}
	config.AuthInfos["u"] = &api.AuthInfo{
		ClientCertificateData: env.Config.CertData, ClientKeyData: env.Config.KeyData, Token: env.Config.BearerToken,
		ClientCertificate: env.Config.CertFile, ClientKey: env.Config.KeyFile,
	}
	config.Contexts["x"] = &api.Context{Cluster: "c", AuthInfo: "u"}
	config.CurrentContext = "x"
	Expect(clientcmd.WriteToFile(*config, p.kubeconfig)).To(Succeed())
	return p
}

// run runs `rollout …` in a namespace, and returns both streams and the exit code.
func (p plugin) run(ctx context.Context, namespace string, arguments ...string) (stdout, stderr string, code int) {
	GinkgoHelper()
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(ctx, p.path, append([]string{"rollout", "--kubeconfig", p.kubeconfig, "-n", namespace}, arguments...)...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run() // the exit code tells
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// succeed runs a command that has to work, and returns what it printed.
func (p plugin) succeed(ctx context.Context, namespace string, arguments ...string) string {
	GinkgoHelper()
	stdout, stderr, code := p.run(ctx, namespace, arguments...)
	Expect(code).To(BeZero(), stdout+stderr)
	return stdout
}

var _ = Describe("The rollout command", func() {
	It("follows and steers rollouts", func(ctx SpecContext) {
		namespace, _ := readyPool(ctx, 2)
		kubectl := newPlugin(ctx)
		first := getPool(ctx, namespace, poolName).Spec.Template.Spec.Containers[0].Image
		Expect(kubectl.succeed(ctx, namespace, "status", poolName)).To(ContainSubstring("is rolled out: 2 workers"))

		setImage(ctx, namespace, "app:2")
		Expect(kubectl.succeed(ctx, namespace, "status", "wpool/"+poolName, "--timeout", "60s", "--revision", "2")).To(And(
			ContainSubstring("Waiting for"), HaveSuffix("\n"), ContainSubstring("is rolled out")))
		Expect(kubectl.succeed(ctx, namespace, "history", poolName)).To(MatchRegexp(`(?m)^REVISION.*\n1 .*%s.*\n2 .*app:2`, first))
		Expect(kubectl.succeed(ctx, namespace, "history", poolName, "--revision", "1", "-o", "json")).To(ContainSubstring(`"kind": "ControllerRevision"`))
		_, stderr, code := kubectl.run(ctx, namespace, "status", poolName, "--revision", "1")
		Expect(code).To(Equal(1))
		Expect(stderr).To(ContainSubstring("the newest revision is 2, and not 1"))

		Expect(kubectl.succeed(ctx, namespace, "undo", poolName, "--dry-run")).To(ContainSubstring("goes back to revision 1 (dry run)"))
		Expect(getPool(ctx, namespace, poolName).Spec.Template.Spec.Containers[0].Image).To(Equal("app:2"))
		Expect(kubectl.succeed(ctx, namespace, "undo", poolName)).To(Equal("workerpool/packers goes back to revision 1\n"))
		Expect(kubectl.succeed(ctx, namespace, "status", poolName, "--timeout", "60s")).To(ContainSubstring("is rolled out"))
		Eventually(imagesByNumber(ctx, namespace)).Should(Equal([]string{"2 app:2", "3 " + first}))
		for _, pod := range workers(ctx, namespace, poolName) {
			Expect(pod.Spec.Containers[0].Image).To(Equal(first))
		}

		before := uids(workers(ctx, namespace, poolName))
		Expect(kubectl.succeed(ctx, namespace, "restart", poolName)).To(ContainSubstring("restarts"))
		Expect(kubectl.succeed(ctx, namespace, "status", poolName, "--timeout", "60s")).To(ContainSubstring("is rolled out"))
		Eventually(func() []string { return uids(workers(ctx, namespace, poolName)) }).ShouldNot(ContainElement(BeElementOf(before)))
	})

	It("holds a rollout, and says why it does not go on", func(ctx SpecContext) {
		namespace, _ := readyPool(ctx, 1)
		kubectl := newPlugin(ctx)
		Expect(kubectl.succeed(ctx, namespace, "pause", poolName, "-o", "yaml")).To(ContainSubstring("paused: Enabled"))
		before := uids(workers(ctx, namespace, poolName))
		setImage(ctx, namespace, "app:2")
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionProgressing)).Should(Equal("False/Paused"))
		_, stderr, code := kubectl.run(ctx, namespace, "status", poolName)
		Expect(code).To(Equal(1))
		Expect(stderr).To(ContainSubstring("`workpulling rollout resume packers` lets it go on"))
		Expect(uids(workers(ctx, namespace, poolName))).To(Equal(before))

		edit(ctx, namespace, poolName, func(p *v1alpha1.WorkerPool) {
			p.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "KEY", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{
				Name: "api-key", Key: "key",
			}}}}
		})
		Expect(kubectl.succeed(ctx, namespace, "resume", poolName)).To(Equal("workerpool/packers resumed\n"))
		Eventually(poolCondition(ctx, namespace, poolName, v1alpha1.ConditionProgressing)).Should(Equal("False/PodConfigInvalid"))
		stdout, stderr, code := kubectl.run(ctx, namespace, "status", poolName, "--blocked-for", "1s")
		Expect(code).To(Equal(1))
		Expect(stdout).To(ContainSubstring(`PodConfigInvalid: `))
		Expect(stderr).To(And(ContainSubstring("did not go on for 1s"), ContainSubstring(`"api-key" not found`)))
		_, stderr, code = kubectl.run(ctx, namespace, "status", "none")
		Expect(code).To(Equal(1))
		Expect(stderr).To(ContainSubstring("kubectl get workerpools"))
	})
})
