//go:build sdk

package sdk

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	. "github.com/onsi/gomega"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/internal/testkit"
)

var (
	codeBlock = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")
	fileName  = regexp.MustCompile(`^(?:#|//) ([\w.]+\.\w+)\n`)
	// addedLimit is what the README adds to the task of init.
	addedLimit = regexp.MustCompile(`\(rate=.*`)
	// readOnly are commands that only look, which a reader would repeat until they show what the page says.
	readOnly = regexp.MustCompile(`^workpulling (jobs get|jobs list|dead-letters list) `)
	// notRun are the commands that other tests run, or that need a package index or a cluster.
	notRun = []string{"make ", "export PATH=", "python3 -m venv", "pip install", "kubectl ", "workpulling connect"}
)

// TestManual follows pages as a reader would. Each part is a page, and optionally the heading at which to stop.
func TestManual(t *testing.T) {
	t.Setenv("PYTHONPATH", absolute(t, "../../sdk/python/src"))
	for name, parts := range map[string][]string{
		"quickstart":   {"docs/get-started/quickstart.md", "docs/guides/jobs.md ## Requests", "docs/guides/scheduling.md ## Delay a job"},
		"retries":      {"docs/guides/retries.md ### Selecting"},
		"writing-apps": {"docs/guides/writing-apps.md ## The request"},
		"python":       {"docs/guides/python.md ## Retries and timeouts", "docs/guides/testing.md ## Run captured"},
		"standalone":   {"docs/guides/standalone.md ## Run your own app"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &reader{WithT: NewWithT(t), t: t, dir: t.TempDir()}
			for _, part := range parts {
				page, end, _ := strings.Cut(part, " ")
				r.follow(page, end)
			}
		})
	}
}

// TestManualREADME runs the README's project, and compares it with the task and the pool at the top of the page.
// test/install checks the README's part on a cluster.
func TestManualREADME(t *testing.T) {
	t.Setenv("PYTHONPATH", absolute(t, "../../sdk/python/src"))
	r := &reader{WithT: NewWithT(t), t: t, dir: t.TempDir()}
	top, steps, _ := strings.Cut(r.read("README.md", "\n## In a cluster\n"), "\n## On your machine\n")
	r.followText(steps)

	shown := map[string]string{}
	for _, block := range codeBlock.FindAllStringSubmatch(top, -1) {
		shown[block[1]] = block[2]
	}
	r.Expect(shown).To(And(HaveKey("python"), HaveKey("yaml")))
	r.findExcerpt("app.py\n" + addedLimit.ReplaceAllString(shown["python"], ""))
	// The task must also load as shown, with the limit.
	r.write("limited.py", "from workpulling import App, Reject\napp = App('shop')\n"+shown["python"])
	r.compare("$ python3 -c 'from limited import send; print(send(\"ana@example.com\"))'\nsent Hello to ana@example.com")

	var pool, document any
	r.Expect(yaml.Unmarshal([]byte(shown["yaml"]), &pool)).To(Succeed())
	manifests, err := os.ReadFile(filepath.Join(r.dir, "flow.yaml"))
	r.Expect(err).NotTo(HaveOccurred())
	r.Expect(yaml.Unmarshal(bytes.Split(manifests, []byte("\n---\n"))[1], &document)).To(Succeed())
	r.Expect(equality.Semantic.DeepDerivative(pool, document)).To(BeTrue(), "the README's pool is no part of %v", document)
}

// reader has a terminal for `workpulling run`, and one for all other commands.
type reader struct {
	*WithT
	t         *testing.T
	dir       string
	functions string
	run       *testkit.Process
	watches   bool
	// environment is that of each command, or nil for the test's own.
	environment []string
}

func (r *reader) follow(page, end string) {
	r.followText(r.read(page, end))
}

// read returns a page up to the text end, or all of it if end is empty.
func (r *reader) read(page, end string) string {
	content, err := os.ReadFile(filepath.Join("..", "..", page))
	r.Expect(err).NotTo(HaveOccurred())
	text := string(content)
	if end != "" {
		r.Expect(text).To(ContainSubstring(end))
		text, _, _ = strings.Cut(text, end)
	}
	return text
}

func (r *reader) followText(text string) {
	r.Expect(text).To(ContainSubstring("```console"), "the page shows no output to compare")
	for _, block := range codeBlock.FindAllStringSubmatch(text, -1) {
		switch language, code := block[1], block[2]; language {
		case "sh":
			for line := range strings.Lines(code) {
				r.enter(strings.TrimSpace(line))
			}
		case "console":
			r.compare(code)
		default:
			if excerpt, found := strings.CutPrefix(code, "# part of "); found {
				r.findExcerpt(excerpt)
			} else if addition, found := strings.CutPrefix(code, "# add to "); found {
				r.add(addition)
			} else {
				r.save(code)
			}
		}
	}
}

// findExcerpt checks that the file named in the first line has the other lines.
func (r *reader) findExcerpt(excerpt string) {
	name, code, _ := strings.Cut(excerpt, "\n")
	r.Expect(os.ReadFile(filepath.Join(r.dir, name))).To(MatchRegexp(`(?s)` + patternOf(code)))
}

// patternOf returns a regular expression for text in which "…" stands for any text, and white space has any width.
func patternOf(text string) string {
	quoted := regexp.QuoteMeta(strings.Join(strings.Fields(text), " "))
	return strings.NewReplacer("…", ".*", " ", `\s+`).Replace(quoted)
}

// save writes a block to the file that its first line names.
func (r *reader) save(code string) {
	name := fileName.FindStringSubmatch(code)
	r.Expect(name).NotTo(BeNil(), "the first line must be a comment with the file's name:\n%s", code)
	r.write(name[1], code)
}

// add inserts the other lines into the Python file named in the first line, above its main block.
func (r *reader) add(addition string) {
	const main = "if __name__"
	name, code, _ := strings.Cut(addition, "\n")
	old, err := os.ReadFile(filepath.Join(r.dir, name))
	r.Expect(err).NotTo(HaveOccurred())
	r.Expect(string(old)).To(ContainSubstring(main))
	r.write(name, strings.Replace(string(old), main, code+main, 1))
}

// write writes a file, and waits until a run that watches it has noticed.
func (r *reader) write(name, content string) {
	r.Expect(os.WriteFile(filepath.Join(r.dir, name), []byte(content), 0o600)).To(Succeed())
	if r.watches && filepath.Ext(name) != ".yaml" { // a run does not watch the manifests of other runs
		r.awaitLog(name + " changed")
	}
}

func (r *reader) awaitLog(text string) {
	r.Eventually(r.run.Output, testkit.Timeout).Should(ContainSubstring(text))
}

// enter runs a command, and returns its standard output.
func (r *reader) enter(command string) string {
	switch {
	case slices.ContainsFunc(notRun, func(prefix string) bool { return strings.HasPrefix(command, prefix) }):
	case strings.HasPrefix(command, "cd "):
		r.dir = filepath.Join(r.dir, command[len("cd "):])
	case strings.Contains(command, "() {"):
		r.functions += command + "\n"
	case strings.HasPrefix(command, "workpulling run "):
		r.startRun(command)
	default:
		var stderr bytes.Buffer
		cmd := exec.Command("timeout", "120", "bash", "-o", "pipefail", "-c", r.functions+command)
		cmd.Dir, cmd.Stderr = r.dir, &stderr
		cmd.Env = r.environment
		out, err := cmd.Output()
		r.Expect(err).NotTo(HaveOccurred(), "%s\n%s%s", command, out, &stderr)
		return string(out)
	}
	return ""
}

// startRun first ends an earlier run as two presses of Ctrl-C would.
func (r *reader) startRun(command string) {
	if r.run != nil {
		r.Expect(r.run.Signal(syscall.SIGINT)).To(Succeed())
		r.awaitLog("Stopping")
		r.Expect(r.run.Signal(syscall.SIGINT)).To(Succeed())
		r.Eventually(r.run.Done(), testkit.Timeout).Should(BeClosed())
	}
	r.watches = strings.Contains(command, "--watch")
	// The ports are free ones, so that the pages can run side by side.
	cmd := exec.Command("bash", "-c", "exec "+command+" --listen 127.0.0.1:0 --console 127.0.0.1:0")
	cmd.Dir = r.dir
	cmd.Env = r.environment
	r.run = testkit.Spawn(r.t, cmd)
	r.awaitLog("127.0.0.1:")
}

// compare runs the commands after "$ ", and matches the lines below each.
func (r *reader) compare(transcript string) {
	for _, step := range strings.Split("\n"+strings.ReplaceAll(transcript, "\n> ", "\r"), "\n$ ")[1:] {
		command, output, _ := strings.Cut(step, "\n")
		command = strings.ReplaceAll(command, "\r", "\n")
		matches := MatchRegexp(`(?s)^` + patternOf(output) + `\s*$`)
		if readOnly.MatchString(command) {
			r.Eventually(r.enter, testkit.Timeout).WithArguments(command).Should(matches, command)
		} else {
			r.Expect(r.enter(command)).To(matches, command)
		}
	}
}
