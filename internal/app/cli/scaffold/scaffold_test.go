package scaffold

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"testing"

	"github.com/onsi/gomega"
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

func TestAProjectKeepsItsDockerfile(t *testing.T) {
	g, dir := gomega.NewWithT(t), t.TempDir()
	own := filepath.Join(dir, "Dockerfile")
	g.Expect(os.WriteFile(own, []byte("mine"), 0o600)).To(gomega.Succeed())
	g.Expect(Project{Name: "words", Language: "python"}.Write(dir)).To(gomega.ContainElement("flow.yaml"))
	g.Expect(os.ReadFile(own)).To(gomega.BeEquivalentTo("mine"))
}
