// Package recipes follows docs/guides/recipes.md as a reader would. test/sdk does that under
// `workpulling run`, test/e2e in a cluster, and test/upgrade with the page of the last release.
package recipes

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/onsi/gomega"
)

var (
	codeBlock = regexp.MustCompile("(?s)```(\\w+)\n(.*?)```")
	// fileComment is the first line of a block that is a file, or an addition to one.
	fileComment = regexp.MustCompile(`^# (add to )?([\w.]+)\n`)
)

// Page has the files and the commands of the recipes.
type Page struct {
	g     gomega.Gomega
	files []string
	// scripts has the lines of each shell block.
	scripts [][]string
	// outputs has what a transcript shows below a command.
	outputs map[string]string
}

// Read returns the page of the source tree at root.
func Read(g gomega.Gomega, root string) *Page {
	text, err := os.ReadFile(filepath.Join(root, "docs", "guides", "recipes.md"))
	g.Expect(err).NotTo(gomega.HaveOccurred())
	p := &Page{g: g, outputs: map[string]string{}}
	for _, block := range codeBlock.FindAllStringSubmatch(string(text), -1) {
		switch language, code := block[1], block[2]; language {
		case "sh":
			p.scripts = append(p.scripts, strings.Split(strings.TrimSpace(code), "\n"))
		case "console":
			var script []string
			for _, step := range strings.Split("\n"+code, "\n$ ")[1:] {
				command, output, _ := strings.Cut(step, "\n")
				script = append(script, command)
				p.outputs[command] = output
			}
			p.scripts = append(p.scripts, script)
		default:
			p.files = append(p.files, code)
		}
	}
	return p
}

// AddTo pastes the code of all recipes into a project of `workpulling init shop --tasks`.
func (p *Page) AddTo(project string) {
	for _, code := range p.files {
		comment := fileComment.FindStringSubmatch(code)
		p.g.Expect(comment).NotTo(gomega.BeNil(), "the first line must be a comment with the file's name:\n%s", code)
		path := filepath.Join(project, comment[2])
		if isAddition := comment[1] != ""; isAddition {
			old, err := os.ReadFile(path)
			p.g.Expect(err).NotTo(gomega.HaveOccurred())
			end := strings.LastIndex(string(old), "if __name__")
			if end < 0 { // a manifest
				end = len(old)
			}
			code = string(old[:end]) + code + string(old[end:])
		}
		p.g.Expect(os.WriteFile(path, []byte(code), 0o600)).To(gomega.Succeed())
	}
}

// Script returns the commands of the first block that contains text.
func (p *Page) Script(text string) []string {
	i := slices.IndexFunc(p.scripts, func(script []string) bool { return slices.ContainsFunc(script, containing(text)) })
	p.g.Expect(i).NotTo(gomega.Equal(-1), "the page has no command with %q", text)
	return p.scripts[i]
}

// Command returns the first command that contains text.
func (p *Page) Command(text string) string {
	script := p.Script(text)
	return script[slices.IndexFunc(script, containing(text))]
}

// shownOutput matches what the page shows below a command. There, "…" stands for any text.
func (p *Page) shownOutput(command string) gomega.OmegaMatcher {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(p.outputs[command])), "…", ".*")
	return gomega.MatchRegexp(`(?s)^` + pattern + `\s*$`)
}

func containing(text string) func(string) bool {
	return func(command string) bool { return strings.Contains(command, text) }
}
