//go:build compat

package compat

import (
	"go/types"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// allowedChanges are beginnings of apidiff messages about the first release, each with the reason why
// programs keep working.
var allowedChanges = []string{
	// A corrected result: the CRD has always allowed payloads of 16 MiB.
	"./runtime/protocol.MaxPayloadBytes: value changed from 8388608 to 16777216",
	"./runtime/protocol/wire.MaxMessageBytes: value changed",
	// A frame has to hold a result. Apps learn the limit from the sidecar's welcome.
	"./sidecar/handler.MaxAppFrameBytes: value changed from 4194304 to 12582912",
	// Fixtures that spell out the schema's defaults. The operator now derives the drain timeout and
	// the runtime's resources instead.
	"./test/integration/apicases.DefaultedFlow: value changed",
	"./test/integration/apicases.DefaultedPool: value changed",
}

func importablePackages(t *testing.T, r tree) *apidiff.Module {
	loaded, err := packages.Load(&packages.Config{
		Context: t.Context(), Dir: string(r), Mode: packages.NeedName | packages.NeedTypes | packages.NeedModule,
	}, "./...")
	must(t, err)
	if packages.PrintErrors(loaded) > 0 || len(loaded) == 0 {
		t.Fatalf("the packages of %s do not load", r)
	}
	module := &apidiff.Module{Path: loaded[0].Module.Path}
	for _, p := range loaded {
		if p.Name != "main" && !strings.Contains(p.PkgPath+"/", "/internal/") {
			module.Packages = append(module.Packages, p.Types)
		}
	}
	return module
}

// followMovedTypes treats a type that has moved behind an alias as still declared under its released
// name. apidiff matches types by package path, so it would report every use of such a type; this way
// it compares the type's fields and methods instead.
func followMovedTypes(released, current *apidiff.Module) {
	before := map[string]*types.Package{}
	for _, p := range released.Packages {
		before[p.Path()] = p
	}
	for _, p := range current.Packages {
		if before[p.Path()] == nil {
			continue
		}
		for _, name := range p.Scope().Names() {
			old, _ := before[p.Path()].Scope().Lookup(name).(*types.TypeName)
			alias, _ := p.Scope().Lookup(name).(*types.TypeName)
			if old == nil || old.IsAlias() || alias == nil || !alias.IsAlias() {
				continue
			}
			if moved, ok := types.Unalias(alias.Type()).(*types.Named); ok {
				*moved.Obj() = *types.NewTypeName(alias.Pos(), p, name, moved)
			}
		}
	}
}

// followMovedPackages gives the types of a moved internal package their released path. A program can
// use such a type through an exported field, but cannot name it, so its path is not part of the API.
func followMovedPackages(released, current *apidiff.Module) {
	before, after := internalImports(released), internalImports(current)
	for _, old := range before {
		for _, p := range after {
			if p.Name() != old.Name() || before[p.Path()] != nil || after[old.Path()] != nil {
				continue
			}
			for _, name := range p.Scope().Names() {
				if moved, ok := p.Scope().Lookup(name).(*types.TypeName); ok {
					*moved = *types.NewTypeName(moved.Pos(), types.NewPackage(old.Path(), old.Name()), name, moved.Type())
				}
			}
		}
	}
}

// internalImports returns the module's internal packages that its importable ones refer to, by path.
func internalImports(module *apidiff.Module) map[string]*types.Package {
	found := map[string]*types.Package{}
	for _, p := range module.Packages {
		for _, imported := range p.Imports() {
			if strings.HasPrefix(imported.Path(), module.Path+"/internal/") {
				found[imported.Path()] = imported
			}
		}
	}
	return found
}

func TestGoAPIHasNoIncompatibleChange(t *testing.T) {
	t.Parallel()
	before, after := importablePackages(t, released), importablePackages(t, current)
	followMovedPackages(before, after)
	followMovedTypes(before, after)
	changes := apidiff.ModuleChanges(before, after).Changes
	// Against an older release, the exports of the releases since then would count as new.
	if released.isLatestRelease(t) {
		for _, name := range unlistedExports(after, changes, allowedExports) {
			t.Errorf("%s is a new export of a plumbing package; move it under internal/, or add it to allowedExports with a reason", name)
		}
	}
	for _, change := range changes {
		allowed := released.isFirstRelease() &&
			slices.ContainsFunc(allowedChanges, func(prefix string) bool { return strings.HasPrefix(change.Message, prefix) })
		if !change.Compatible && !allowed {
			t.Error(change.Message)
		}
	}
}
