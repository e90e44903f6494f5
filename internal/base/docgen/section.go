// Package docgen lets a program own one section of a hand-written Markdown page. A section lies
// between two marker lines, and everything outside them is left alone:
//
//	<!-- NAME: optional note for the page's editors -->
//	<!-- end of NAME -->
//
// Measurements are sections of a results file instead: a .yaml file that maps names to texts. Read
// and Replace accept either kind of file, and Render fills a page from a results file.
package docgen

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/workpulling/workpulling/internal/base/atomicfile"
)

// Read returns the text of a section, and whether the page exists and has the section.
func Read(path, name string) (text string, found bool, err error) {
	if isResultsFile(path) {
		results, err := readResults(path)
		return strings.TrimSpace(results[name]), results[name] != "", err
	}
	p, err := split(path, name)
	return strings.TrimSpace(p.section), p.found, err
}

// Replace makes text the content of a section. It creates a missing page, and adds a missing
// section at the end of the page.
func Replace(path, name, text string) error {
	if isResultsFile(path) {
		return replaceResult(path, name, text)
	}
	p, err := split(path, name)
	if err != nil {
		return err
	}
	if !p.found {
		if p.before != "" {
			p.before = strings.TrimRight(p.before, "\n") + "\n\n"
		}
		p.before += "<!-- " + name + ": generated -->\n"
		p.after = endMarker(name) + "\n"
	}
	content := p.before + strings.Trim(text, "\n") + "\n" + p.after
	if err := atomicfile.Write(path, []byte(content), 0o644); err != nil {
		return fmt.Errorf("writing section %q of %s: %w", name, path, err)
	}
	return nil
}

// page is a file cut around one section. The markers belong to before and after.
type page struct {
	before, section, after string
	found                  bool
}

func split(path, name string) (page, error) {
	raw, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return page{}, fmt.Errorf("reading section %q: %w", name, err)
	}
	return splitText(path, string(raw), name)
}

func splitText(path, text, name string) (page, error) {
	begin := regexp.MustCompile(`(?m)^<!-- ` + regexp.QuoteMeta(name) + `:.*\n`).FindStringIndex(text)
	end := strings.Index(text, endMarker(name))
	switch {
	case len(begin) == 0 && end < 0:
		return page{before: text}, nil
	case len(begin) == 0 || end < begin[1]:
		return page{}, fmt.Errorf("%s: the markers of section %q do not pair up", path, name)
	}
	return page{text[:begin[1]], text[begin[1]:end], text[end:], true}, nil
}

func endMarker(name string) string { return "<!-- end of " + name + " -->" }
