//go:build compat

package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/exp/apidiff"
)

// openPackages may gain exports: those for users, as may the root, and the wire schema's generated code.
var openPackages = []string{"./client", "./api/v1alpha1", "./runtime/protocol/v1", "./runtime/protocol/app/v1"}

// allowedExports has the other packages' additions since the latest release, each with the reason why
// it cannot be internal. Empty it after a release.
var allowedExports = map[string]string{}

// unlistedExports returns the additions outside openPackages for which reasons has none.
func unlistedExports(module *apidiff.Module, changes []apidiff.Change, reasons map[string]string) (names []string) {
	for _, change := range changes {
		name, _, _ := strings.Cut(change.Message, ": ")
		if change.Compatible && isPlumbing(module, name) && reasons[name] == "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// isPlumbing takes apidiff's name of an addition: "package PATH", "./DIR.NAME", or "NAME" in the root.
func isPlumbing(module *apidiff.Module, name string) bool {
	if added, ok := strings.CutPrefix(name, "package "); ok {
		// A package of tests exports nothing.
		return slices.ContainsFunc(module.Packages, func(p *types.Package) bool {
			return p.Path() == added && slices.ContainsFunc(p.Scope().Names(), token.IsExported)
		})
	}
	open := slices.ContainsFunc(openPackages, func(dir string) bool { return strings.HasPrefix(name, dir+".") })
	return strings.HasPrefix(name, "./") && !open
}

func TestUnlistedExportsOfPlumbingAreRefused(t *testing.T) {
	load := func(sources map[string]string) *apidiff.Module {
		module := &apidiff.Module{Path: "m"}
		for dir, source := range sources {
			files := token.NewFileSet()
			file, err := parser.ParseFile(files, "", "package p; "+source, 0)
			must(t, err)
			p, err := new(types.Config).Check(path.Join("m", dir), files, []*ast.File{file}, nil)
			must(t, err)
			module.Packages = append(module.Packages, p)
		}
		return module
	}
	const old = "type T struct{}"
	const grown = "type T struct{ Field int }; func (*T) Method() {}; var Listed, NoReason, hidden int"
	before := load(map[string]string{".": old, "client": old, "runtime": old})
	after := load(map[string]string{".": grown, "client": grown, "runtime": grown, "added": old, "tests": ""})
	reasons := map[string]string{"./runtime.Listed": "a reason", "./runtime.NoReason": ""}
	want := []string{"./runtime.(*T).Method", "./runtime.NoReason", "./runtime.T.Field", "package m/added"}
	if diff := cmp.Diff(want, unlistedExports(after, apidiff.ModuleChanges(before, after).Changes, reasons)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
