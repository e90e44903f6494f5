package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/onsi/gomega"
)

func runInit(t *testing.T, arguments ...string) (code int, output string) {
	var out strings.Builder
	root := command("")
	root.SetArgs(append([]string{"init"}, arguments...))
	root.SetOut(&out)
	root.SetErr(&out)
	return execute(t.Context(), root), out.String()
}

func TestInitWritesAProjectThatRuns(t *testing.T) {
	t.Parallel()
	for language, program := range map[string]string{"python": "python3", "node": "node", "go": "go", "command": "sh"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(program); err != nil {
				t.Skipf("%s is not installed: hack/setup.sh apps installs it", program)
			}
			b := newBench(t, "")
			s := &steered{WithT: gomega.NewWithT(t), bench: b, data: filepath.Join(b.dir, "data")}
			dir := filepath.Join(b.dir, "My Words")
			code, out := runInit(t, dir, "--language", language)
			s.Expect(code).To(gomega.BeZero(), out)
			s.Expect(out).To(gomega.ContainSubstring("cd '" + dir + "'\n"))
			if language == "go" {
				build := exec.Command("go", "build", "-o", "app", ".")
				build.Dir = dir
				out, err := build.CombinedOutput()
				s.Expect(err).NotTo(gomega.HaveOccurred(), "%s", out)
			}
			b.manifests = filepath.Join(dir, "flow.yaml")
			b.start("--replicas=my-words=1")
			s.until("status my-words --interval 0", `my-words-0 +idle`)

			s.stdin = strings.NewReader("one two three\n")
			s.prints("submit my-words --wait", 0, `(?m)^\{"words":3\}$`)
			s.stdin = strings.NewReader("\x00\xff")
			s.prints("submit my-words --wait", exitDeadLetters, `the payload is not text`)
		})
	}
}

func TestInitOverwritesNothing(t *testing.T) {
	g, dir := gomega.NewWithT(t), t.TempDir()
	must(os.WriteFile(filepath.Join(dir, "app.py"), []byte("mine"), 0o600))
	code, out := runInit(t, dir, "--name", "words")
	g.Expect(code).To(gomega.Equal(exitFailed))
	g.Expect(out).To(gomega.ContainSubstring("app.py exists"))
	g.Expect(os.ReadDir(dir)).To(gomega.HaveLen(1))
	g.Expect(os.ReadFile(filepath.Join(dir, "app.py"))).To(gomega.BeEquivalentTo("mine"))
}
