package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	relativeLink = regexp.MustCompile(`\]\(([^):#\s]*)(?:#([^)]*))?\)`)
	codeBlock    = regexp.MustCompile("(?s)```.*?```")
	headingLine  = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN_ -]`)
	// pageInSource is how code, charts and alerts name a page.
	pageInSource = regexp.MustCompile(`docs/[A-Za-z/-]+\.md`)
)

func glob(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
	for _, pattern := range patterns {
		matches, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil || len(matches) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		files = append(files, matches...)
	}
	return files
}

// prose returns a page without its code blocks.
func prose(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	return codeBlock.ReplaceAllString(string(text), "")
}

type link struct{ file, anchor string }

func links(t *testing.T, page string) (all []link) {
	t.Helper()
	for _, match := range relativeLink.FindAllStringSubmatch(prose(t, page), -1) {
		file := page
		if match[1] != "" {
			file = filepath.Join(filepath.Dir(page), match[1])
		}
		all = append(all, link{file, match[2]})
	}
	return all
}

// anchors returns those that GitHub gives to a page's headings.
func anchors(t *testing.T, page string) (all []string) {
	t.Helper()
	for _, heading := range headingLine.FindAllStringSubmatch(prose(t, page), -1) {
		all = append(all, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-"))
	}
	return all
}

func TestEveryPageIsInAnIndex(t *testing.T) {
	var listed []link
	for _, index := range glob(t, "docs/README.md", "docs/design/README.md") {
		listed = append(listed, link{file: index})
		listed = append(listed, links(t, index)...)
	}
	alerts := links(t, filepath.Join(root, "docs", "operate", "monitoring.md"))
	for _, page := range glob(t, "docs/*.md", "docs/*/*.md", "examples/*/README.md") {
		index := listed
		if filepath.Base(filepath.Dir(page)) == "runbooks" {
			index = alerts
		}
		if !slices.Contains(index, link{file: page}) {
			t.Errorf("no index lists %s", page)
		}
	}
}

func TestEveryTestAndToolIsInItsIndex(t *testing.T) {
	for _, entry := range glob(t, "test/[a-z]*", "hack/[a-z]*") {
		index := filepath.Join(filepath.Dir(entry), "README.md")
		if !strings.Contains(prose(t, index), "`"+filepath.Base(entry)+"`") {
			t.Errorf("%s lacks %s", index, filepath.Base(entry))
		}
	}
}

func TestLinksLeadToAPageAndAHeading(t *testing.T) {
	for _, page := range glob(t, "*.md", "docs/*.md", "docs/*/*.md", "charts/*/README.md", "hack/*/README.md", "examples/*/README.md", "test/README.md") {
		for _, l := range links(t, page) {
			if _, err := os.Stat(l.file); err != nil {
				t.Errorf("%s: a link leads nowhere: %v", page, err)
			} else if l.anchor != "" && !slices.Contains(anchors(t, l.file), l.anchor) {
				t.Errorf("%s: %s has no heading for #%s", page, l.file, l.anchor)
			}
		}
	}
}

func TestPagesThatTheChartNamesExist(t *testing.T) {
	for _, file := range glob(t, "charts/*/values.yaml", "charts/*/templates/NOTES.txt", "charts/*/files/alerts/*", "config/*/*.yaml") {
		for _, page := range pageInSource.FindAllString(prose(t, file), -1) {
			if _, err := os.Stat(filepath.Join(root, page)); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}

func TestTheManualNamesNoOlderRelease(t *testing.T) {
	older := regexp.MustCompile(`(?i)(first|older|earlier)\s+release|6f75045|f4f183ce|1cc25848|83b9bf36|7f32ab11|e8c746a0|0528bef7`)
	for _, page := range glob(t, "README.md", "docs/get-started/*.md", "docs/guides/*.md", "docs/concepts/*.md", "docs/operate/*.md", "docs/design/*.md") {
		if found := older.FindString(relativeLink.ReplaceAllString(prose(t, page), "")); found != "" {
			t.Errorf("%s says %q; move that to the changelog", page, found)
		}
	}
}
