package scaffold

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The copy hides an installed SDK, so a project cannot get a missing module from there.
func TestTheCopyOfThePythonSDKHasEveryModule(t *testing.T) {
	g, dir := gomega.NewWithT(t), t.TempDir()
	g.Expect(Project{Name: "words", Language: "python", SDK: true}.Write(dir)).To(gomega.ContainElement(sdkDir))
	g.Expect(fs.WalkDir(os.DirFS("../../../../sdk/python/src"), sdkDir, func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".py" {
			g.Expect(filepath.Join(dir, name)).To(gomega.BeARegularFile())
		}
		return err
	})).To(gomega.Succeed())
}

func TestATaskAppKeepsIDsAsLongAsADayOfResults(t *testing.T) {
	for _, language := range []string{"python", "node", "go"} {
		g, dir := gomega.NewWithT(t), t.TempDir()
		g.Expect(Project{Name: "shop", Language: language, SDK: HasSDK(language), Tasks: true}.Write(dir)).To(gomega.ContainElement("flow.yaml"))
		manifest, err := os.ReadFile(filepath.Join(dir, "flow.yaml"))
		g.Expect(err).NotTo(gomega.HaveOccurred())
		var flow v1alpha1.WorkPullingFlow
		g.Expect(yaml.Unmarshal(manifest, &flow)).To(gomega.Succeed()) // the first document
		document := podbuilder.ProducerDocument(&flow, runtimeconfig.IntakeOpen)
		g.Expect(document.IDsFollowResults).To(gomega.BeTrue(), language)
		for jobs, resultBytes := range map[int]int{1_000_000: 500, 400_000: 2000} {
			g.Expect(document.ResultsMaxBytes).To(gomega.BeNumerically(">=", jobs*(resultBytes+queue.ResultOverhead)), language)
		}
	}
}

func TestATaskAppFitsOnAScreenAndSubmitsOnlyToItsOwnFlow(t *testing.T) {
	for _, language := range []string{"python", "node", "go"} {
		t.Run(language, func(t *testing.T) {
			g, dir := gomega.NewWithT(t), t.TempDir()
			// YAML reads this name as a boolean unless it is quoted.
			g.Expect(Project{Name: "no", Language: language, SDK: HasSDK(language), Tasks: true}.Write(dir)).To(gomega.ContainElement("flow.yaml"))
			manifest, err := os.ReadFile(filepath.Join(dir, "flow.yaml"))
			g.Expect(err).NotTo(gomega.HaveOccurred())
			g.Expect(strings.Count(string(manifest), "\n")).To(gomega.BeNumerically("<=", 45), "the manifest must fit on a screen")
			var (
				flow v1alpha1.WorkPullingFlow
				pool v1alpha1.WorkerPool
			)
			objects, documents := []any{&flow, &pool}, strings.Split(string(manifest), "\n---\n")
			g.Expect(documents).To(gomega.HaveLen(len(objects)), "the role edit cannot create a Role")
			for i, object := range objects {
				g.Expect(yaml.UnmarshalStrict([]byte(documents[i]), object)).To(gomega.Succeed())
			}

			g.Expect(pool.JobsMaySubmit()).To(gomega.BeTrue())
			g.Expect(pool.Spec.Flows).To(gomega.ConsistOf("no"))
			pod := pool.Spec.Template.Spec
			g.Expect(pod.AutomountServiceAccountToken).To(gomega.Equal(ptr.To(false)))
			g.Expect(pod.Containers[0].EnvFrom).To(gomega.ConsistOf(corev1.EnvFromSource{
				SecretRef: &corev1.SecretEnvSource{Name: "no-env", Optional: ptr.To(true)},
			}))
			g.Expect(flow.Spec.Redelivery.MaxAttempts).To(gomega.HaveValue(gomega.BeEquivalentTo(150)))
			g.Expect(flow.Spec.Redelivery.Backoff.MaxMilliseconds).To(gomega.BeEquivalentTo(900_000))
			g.Expect(flow.Spec.DeletionPolicy).To(gomega.Equal(v1alpha1.DeletionRefuse), "a deletion would refuse the jobs of a waiting task")
		})
	}
}

func TestEveryProjectKeepsItsSecretsOutOfGitAndImages(t *testing.T) {
	for _, language := range Languages {
		for _, sdk := range []bool{false, HasSDK(language)} {
			g, dir := gomega.NewWithT(t), t.TempDir()
			g.Expect(Project{Name: "shop", Language: language, SDK: sdk}.Write(dir)).Error().NotTo(gomega.HaveOccurred())
			for _, name := range []string{".gitignore", ".dockerignore"} {
				g.Expect(os.ReadFile(filepath.Join(dir, name))).To(gomega.ContainSubstring("\n.env\n"), "%s of %s", name, language)
			}
		}
	}
}

func TestAProjectKeepsItsDockerfile(t *testing.T) {
	g, dir := gomega.NewWithT(t), t.TempDir()
	own := filepath.Join(dir, "Dockerfile")
	g.Expect(os.WriteFile(own, []byte("mine"), 0o600)).To(gomega.Succeed())
	g.Expect(Project{Name: "words", Language: "python"}.Write(dir)).To(gomega.ContainElement("flow.yaml"))
	g.Expect(os.ReadFile(own)).To(gomega.BeEquivalentTo("mine"))
}
