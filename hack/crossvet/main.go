// Command crossvet type-checks and vets packages and their tests for another operating system.
//
// `GOOS=… go vet` would first compile every dependency for that system, which takes many minutes
// for Kubernetes' libraries. This command reads only their declarations, and so leaves out the
// analyzers that need facts about their code, such as printf.
package main

import (
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/passes/scannererr"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

func main() {
	system := flag.String("os", "darwin", "the value of GOOS")
	flag.Parse()
	if err := run(*system, flag.Args()); err != nil {
		fmt.Fprintf(os.Stderr, "With GOOS=%s:\n%v\nCode that needs Linux belongs in a file named *_linux.go or *_linux_test.go.\n", *system, err)
		os.Exit(1)
	}
}

func run(system string, patterns []string) error {
	loaded, err := load(system, patterns)
	if err != nil {
		return err
	}
	analyzers := slices.DeleteFunc(slices.Clone(vet.Suite), func(a *analysis.Analyzer) bool {
		return needsFacts(a) || a == scannererr.Analyzer // which `go vet` lacks
	})
	graph, err := checker.Analyze(analyzers, loaded, nil)
	if err != nil {
		return err
	}
	var findings strings.Builder
	if err := graph.PrintText(&findings, -1); err != nil || findings.Len() == 0 {
		return err
	}
	return errors.New(findings.String())
}

func needsFacts(a *analysis.Analyzer) bool {
	return len(a.FactTypes) > 0 || slices.ContainsFunc(a.Requires, needsFacts)
}

// load type-checks packages of the module whose root is the working directory.
func load(system string, patterns []string) ([]*packages.Package, error) {
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.LoadAllSyntax | packages.NeedModule, Tests: true,
		Env: append(os.Environ(), "GOOS="+system, "GOARCH=arm64", "CGO_ENABLED=0"),
		ParseFile: func(files *token.FileSet, name string, source []byte) (*ast.File, error) {
			if strings.HasPrefix(name, root+"/") {
				return parser.ParseFile(files, name, source, parser.ParseComments)
			}
			return parseDeclarations(files, name, source)
		},
	}, patterns...)
	if err != nil {
		return nil, err
	}
	var errs []error
	for p := range packages.Postorder(loaded) {
		// Without their function bodies, dependencies and generated test programs have unused imports.
		p.IllTyped = false
		complete := p.Module != nil && p.Module.Main && !isTestProgram(p)
		for _, problem := range p.Errors {
			if complete || problem.Kind != packages.TypeError {
				errs = append(errs, problem)
			}
		}
	}
	return slices.DeleteFunc(loaded, isTestProgram), errors.Join(errs...)
}

func isTestProgram(p *packages.Package) bool { return strings.HasSuffix(p.ID, ".test") }

func parseDeclarations(files *token.FileSet, name string, source []byte) (*ast.File, error) {
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			function.Body = nil
		}
	}
	return file, nil
}
