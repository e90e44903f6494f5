//go:build compat

package compat

import (
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
	"k8s.io/apimachinery/pkg/util/sets"
)

// documentedPackages are those whose every export is for users. Other packages count only with the types
// that these refer to, and with documentedTypes.
var (
	documentedPackages = []string{"", "client", "api/v1alpha1", "runtime/queue", "runtime/queue/queuetest"}
	documentedTypes    = map[string]string{"runtime/transport": "Authenticator"}
)

const modulePath = "github.com/workpulling/workpulling"

// documentedAPI returns a tree's documented packages, and the importable packages of the module that they import.
func documentedAPI(t *testing.T, r tree) *apidiff.Module {
	var patterns []string
	for _, dir := range documentedPackages {
		patterns = append(patterns, path.Join(modulePath, dir))
	}
	config := &packages.Config{Context: t.Context(), Dir: string(r), Mode: packages.NeedName | packages.NeedImports | packages.NeedDeps}
	roots, err := packages.Load(config, patterns...)
	must(t, err)
	patterns = nil
	for p := range packages.Postorder(roots) {
		if dir, ok := strings.CutPrefix(p.PkgPath+"/", modulePath+"/"); ok && !strings.Contains("/"+dir, "/internal/") {
			patterns = append(patterns, p.PkgPath)
		}
	}
	config.Mode = packages.NeedName | packages.NeedTypes
	loaded, err := packages.Load(config, patterns...)
	must(t, err)
	if packages.PrintErrors(loaded) > 0 || len(loaded) == 0 {
		t.Fatalf("the packages of %s do not load", r)
	}
	module := &apidiff.Module{Path: modulePath}
	for _, p := range loaded {
		module.Packages = append(module.Packages, p.Types)
	}
	return module
}

// documentedNames returns the exports that users need, each as its package's path, a dot and its name.
func documentedNames(module *apidiff.Module) sets.Set[string] {
	names := sets.New[string]()
	for _, p := range module.Packages {
		dir := strings.TrimPrefix(strings.TrimPrefix(p.Path(), modulePath), "/")
		for _, name := range p.Scope().Names() {
			isDocumented := slices.Contains(documentedPackages, dir) || documentedTypes[dir] == name
			if object := p.Scope().Lookup(name); isDocumented && object.Exported() {
				addReachableTypes(names, object.Type())
				names.Insert(p.Path() + "." + name)
			}
		}
	}
	return names
}

// addReachableTypes adds the module's named types that a program can reach through a value of a type.
func addReachableTypes(names sets.Set[string], t types.Type) {
	addExported := func(member types.Object) {
		if member.Exported() {
			addReachableTypes(names, member.Type())
		}
	}
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		for argument := range t.TypeArgs().Types() {
			addReachableTypes(names, argument)
		}
		name, _, _ := strings.Cut(t.String(), "[")
		if !strings.HasPrefix(name, modulePath) || names.Has(name) {
			return
		}
		names.Insert(name)
		for method := range t.Methods() {
			addExported(method)
		}
		addReachableTypes(names, t.Underlying())
	case *types.Struct:
		for field := range t.Fields() {
			addExported(field)
		}
	case *types.Interface:
		for method := range t.Methods() {
			addExported(method)
		}
	case *types.Signature:
		for _, v := range slices.AppendSeq(slices.Collect(t.Params().Variables()), t.Results().Variables()) {
			addReachableTypes(names, v.Type())
		}
	case interface{ Elem() types.Type }:
		addReachableTypes(names, t.Elem())
	}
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
	before, after := importsOf(released), importsOf(current)
	for _, old := range before {
		if !strings.Contains(old.Path(), "/internal/") {
			continue
		}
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

// importsOf returns the module's packages that its importable ones refer to, by path.
func importsOf(module *apidiff.Module) map[string]*types.Package {
	found := map[string]*types.Package{}
	for _, p := range module.Packages {
		for _, imported := range p.Imports() {
			if strings.HasPrefix(imported.Path(), module.Path+"/") {
				found[imported.Path()] = imported
			}
		}
	}
	return found
}

// changeSubject matches the start of apidiff's message: a package, a name, and perhaps a member of that.
var changeSubject = regexp.MustCompile(`^(?:\.(/[\w/]+)\.)?\(?\*?(\w+)[^:]*:`)

// breaksDocumentedName reports whether a message of apidiff is about one of the names.
func breaksDocumentedName(message string, names sets.Set[string]) bool {
	if removed, ok := strings.CutPrefix(message, "package "); ok {
		prefix := strings.TrimSuffix(removed, ": removed") + "."
		return slices.ContainsFunc(names.UnsortedList(), func(name string) bool { return strings.HasPrefix(name, prefix) })
	}
	subject := changeSubject.FindStringSubmatch(message)
	return len(subject) < 3 || names.Has(modulePath+subject[1]+"."+subject[2])
}

func TestDocumentedGoAPIHasNoUnannouncedBreak(t *testing.T) {
	t.Parallel()
	before, after := documentedAPI(t, released), documentedAPI(t, current)
	names := documentedNames(before)
	for message, want := range map[string]bool{
		"ProducerOptions.Queue: removed":                         true,
		"(*Producer).Submit: removed":                            true,
		"./client.(*Client).Flow: removed":                       true,
		"./runtime/transport.Authenticator.Renew: added":         true,
		"./runtime/protocol.Output.Body: removed":                true,
		"package " + modulePath + "/runtime/queue: removed":      true,
		"./runtime/delivery.(*Controller).MayRetry: removed":     false,
		"package " + modulePath + "/runtime/simulation: removed": false,
	} {
		if got := breaksDocumentedName(message, names); got != want {
			t.Errorf("%q counts as a break: %t, want %t", message, got, want)
		}
	}

	followMovedPackages(before, after)
	followMovedTypes(before, after)
	var breaks []string
	for _, change := range apidiff.ModuleChanges(before, after).Changes {
		if !change.Compatible && breaksDocumentedName(change.Message, names) {
			breaks = append(breaks, change.Message)
		}
	}
	expectAnnounced(t, breaks)
}
