package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/workpulling/workpulling/internal/base/docgen"
)

func main() {
	root := flag.String("root", ".", "directory of the repository")
	flag.Parse()
	if err := run(*root); err != nil {
		fmt.Fprintln(os.Stderr, "refdoc:", err)
		os.Exit(1)
	}
}

func run(root string) error {
	pages, err := render(root)
	if err != nil {
		return err
	}
	for name, page := range pages {
		if err := os.WriteFile(filepath.Join(root, "docs", name), []byte(page), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// render makes every page, by its path in docs.
func render(root string) (map[string]string, error) {
	api := filepath.Join(root, "api", "v1alpha1")
	conditions, err := constantsPage(filepath.Join(api, "conditions.go"), conditionsIntro)
	if err != nil {
		return nil, err
	}
	labels, err := constantsPage(filepath.Join(api, "labels.go"), labelsIntro)
	if err != nil {
		return nil, err
	}
	fields, err := fieldsPage(filepath.Join(root, "config", "crd", "bases"))
	if err != nil {
		return nil, err
	}
	figures, err := metricsPage()
	if err != nil {
		return nil, err
	}
	pages := map[string]string{
		"reference/api.md":            fields,
		"reference/cli.md":            cliPage(),
		"reference/conditions.md":     conditions,
		"reference/labels.md":         labels,
		"reference/metrics.md":        figures,
		"reference/operator-flags.md": flagsPage(),
		"reference/problems.md":       problemsPage(),
	}
	results := filepath.Join(root, "test", "results", "results.yaml")
	for _, name := range []string{"reference/performance.md", "reference/reliability.md", "design/benchmarks.md"} {
		pages[name], err = docgen.Render(filepath.Join(root, "docs", name), results)
		if err != nil {
			return nil, err
		}
	}
	return pages, nil
}
