package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	root := flag.String("root", ".", "directory of the repository")
	resultsFile := flag.String("results", "", "output of `go test -json ./...`; without it, only check that the tests exist")
	flag.Parse()
	if err := run(*root, *resultsFile, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "contract:", err)
		os.Exit(1)
	}
}

// run checks the page of a repository.
func run(root, resultsFile string, out io.Writer) error {
	page := filepath.Join(root, "hack", "contract", "README.md")
	rows, err := readTable(page)
	if err != nil {
		return err
	}
	problems := checkRows(rows, page)
	here, elsewhere, missing := sort(rows, &sources{root: root, read: map[string]source{}})
	problems = append(problems, missing...)
	if resultsFile != "" {
		failures, err := checkResults(resultsFile, rows, here)
		if err != nil {
			return err
		}
		problems = append(problems, failures...)
	}
	counts := map[status]int{}
	for _, r := range rows {
		counts[r.status()]++
		if r.status() == open {
			problems = append(problems, fmt.Sprintf("%s:%d: %s is open: %s", page, r.line, r.id, r.behaviour))
		}
	}
	fmt.Fprintf(out, "contract: %d ids: %d %s, %d %s, %d %s; %d tests here, %d in other suites\n",
		len(rows), counts[covered], covered, counts[decided], decided, counts[open], open, len(here), elsewhere)
	if len(problems) > 0 {
		return errors.New(strings.Join(append([]string{fmt.Sprintf("%d problems", len(problems))}, problems...), "\n"))
	}
	return nil
}

// sort finds the tests that run from here, counts the others, and names those that are not there.
func sort(rows []row, s *sources) (here map[reference]bool, elsewhere int, problems []string) {
	here = map[reference]bool{}
	other := map[reference]bool{}
	for _, r := range rows {
		for _, t := range r.tests {
			where, err := s.locate(t)
			switch {
			case err != nil:
				problems = append(problems, fmt.Sprintf("%s: %v", r.id, err))
			case where == "":
				here[t] = true
			default:
				other[t] = true
				if !strings.Contains(r.shownBy, "("+where+")") {
					problems = append(problems, fmt.Sprintf("%s: say that %s is run elsewhere: (%s)", r.id, t, where))
				}
			}
		}
	}
	return here, len(other), problems
}

// checkResults returns the named tests that did not pass.
func checkResults(resultsFile string, rows []row, here map[reference]bool) (problems []string, err error) {
	file, err := os.Open(resultsFile)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	ends, err := readResults(file)
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		for _, t := range r.tests {
			if !here[t] {
				continue
			}
			if wrong := ends.verdict(t); wrong != "" {
				problems = append(problems, r.id+": "+wrong)
			}
		}
	}
	return problems, nil
}
