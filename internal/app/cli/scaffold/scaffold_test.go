package scaffold

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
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

func TestATaskMaySubmitOnlyToItsOwnFlow(t *testing.T) {
	for _, language := range []string{"python", "node", "go"} {
		t.Run(language, func(t *testing.T) {
			g, dir := gomega.NewWithT(t), t.TempDir()
			// YAML reads this name as a boolean unless it is quoted.
			g.Expect(Project{Name: "no", Language: language, SDK: HasSDK(language), Tasks: true}.Write(dir)).To(gomega.ContainElement("flow.yaml"))
			manifest, err := os.ReadFile(filepath.Join(dir, "flow.yaml"))
			g.Expect(err).NotTo(gomega.HaveOccurred())
			var (
				flow    v1alpha1.WorkPullingFlow
				pool    v1alpha1.WorkerPool
				account corev1.ServiceAccount
				role    rbacv1.Role
				binding rbacv1.RoleBinding
			)
			objects, documents := []any{&flow, &pool, &account, &role, &binding}, strings.Split(string(manifest), "\n---\n")
			g.Expect(documents).To(gomega.HaveLen(len(objects)))
			for i, object := range objects {
				g.Expect(yaml.UnmarshalStrict([]byte(documents[i]), object)).To(gomega.Succeed())
			}

			want := []rbacv1.PolicyRule{{
				APIGroups: []string{"workpulling.dev"}, Resources: []string{"workpullingflows/jobs"},
				ResourceNames: []string{"no"}, Verbs: []string{"create", "get", "browse", "share"},
			}}
			if diff := cmp.Diff(want, role.Rules); diff != "" {
				t.Errorf("rules (-want +got):\n%s", diff)
			}
			g.Expect(binding.RoleRef.Name).To(gomega.Equal(role.Name))
			g.Expect(binding.Subjects).To(gomega.ConsistOf(rbacv1.Subject{Kind: rbacv1.ServiceAccountKind, Name: account.Name}))

			pod := pool.Spec.Template.Spec
			g.Expect(pod.ServiceAccountName).To(gomega.Equal(account.Name))
			g.Expect(pod.AutomountServiceAccountToken).To(gomega.Equal(ptr.To(false)))
			g.Expect(pod.Containers[0].VolumeMounts).To(gomega.ConsistOf(
				corev1.VolumeMount{Name: pod.Volumes[0].Name, MountPath: runtimeconfig.TokenDir, ReadOnly: true},
				corev1.VolumeMount{Name: pod.Volumes[1].Name, MountPath: runtimeconfig.CADir, ReadOnly: true},
			))
			g.Expect(pod.Volumes[0].Projected.Sources[0].ServiceAccountToken.Audience).To(gomega.Equal(runtimeconfig.TokenAudience))
			g.Expect(pod.Volumes[1].ConfigMap.Name).To(gomega.Equal(runtimeconfig.CAConfigMapName))

			g.Expect(pool.Spec.SubmitsOnlyFromJobs).To(gomega.Equal(v1alpha1.SwitchEnabled), "the pool could not scale to zero")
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
