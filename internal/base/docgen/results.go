package docgen

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/internal/base/atomicfile"
)

const resultsHeader = "# The latest result of each test and benchmark. See test/README.md.\n"

var beginMarker = regexp.MustCompile(`(?m)^<!-- ([a-z0-9-]+):`)

func isResultsFile(path string) bool { return filepath.Ext(path) == ".yaml" }

// readResults returns the sections of a results file by name. A missing file has none.
func readResults(path string) (map[string]string, error) {
	raw, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var results map[string]string
	if err := yaml.UnmarshalStrict(raw, &results); err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	return results, nil
}

func replaceResult(path, name, text string) error {
	results, err := readResults(path)
	if err != nil {
		return err
	}
	if results == nil {
		results = map[string]string{}
	}
	results[name] = strings.Trim(text, "\n") + "\n"
	raw, err := yaml.Marshal(results)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append([]byte(resultsHeader), raw...), 0o644)
}

// Render returns a page in which each section has the text of its namesake in a results file.
func Render(pagePath, resultsPath string) (string, error) {
	results, err := readResults(resultsPath)
	if err != nil {
		return "", err
	}
	raw, err := os.ReadFile(pagePath)
	if err != nil {
		return "", err
	}
	text := string(raw)
	for _, marker := range beginMarker.FindAllStringSubmatch(text, -1) {
		name := marker[1]
		p, err := splitText(pagePath, text, name)
		if err != nil {
			return "", err
		}
		if results[name] == "" {
			return "", fmt.Errorf("%s shows the result %q, which %s lacks", pagePath, name, resultsPath)
		}
		text = p.before + strings.Trim(results[name], "\n") + "\n" + p.after
	}
	return text, nil
}
