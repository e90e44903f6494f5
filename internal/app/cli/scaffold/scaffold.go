// Package scaffold writes the files of a new project: a flow, a pool, and a handler or tasks.
//
// Invariants:
//   - No existing file is changed, and after an error no new file is left.
//   - The same manifest works in a standalone run and in a cluster.
package scaffold

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/workpulling/workpulling/internal/base/sdkfiles"
	_ "github.com/workpulling/workpulling/sdk" // sets sdkfiles.FS
)

//go:embed all:templates
var templates embed.FS

// sdkDir is the directory of a project that holds its copy of the SDK.
const sdkDir = "workpulling"

// Languages are the kinds of handler. The first is the default.
var Languages = []string{"python", "node", "go", "command"}

// sdkPatterns match the files of each language that has an SDK.
var sdkPatterns = map[string][]string{
	"python": {"python/LICENSE", "python/src/workpulling/*.*", "python/src/workpulling/*/*"},
	"node":   {"typescript/LICENSE", "typescript/src/*"},
}

// HasSDK reports whether a project in that language can use an SDK.
func HasSDK(language string) bool { return sdkPatterns[language] != nil }

// Project describes what to write.
type Project struct {
	// Name is that of the flow and the pool, and Language one of Languages.
	Name, Language string
	// SDK copies the language's SDK into the project.
	SDK bool
	// Tasks writes an app with tasks instead of one handler. It needs SDK, except in Go.
	Tasks bool
	// Program is how the user calls the CLI.
	Program string
}

// file is a file of a project. Its name has slashes.
type file struct {
	name    string
	content []byte
}

// Write creates dir if needed, writes the project into it, and returns the names of the new entries of dir.
func (p Project) Write(dir string) (names []string, err error) {
	files, err := p.files()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, err
	}
	for _, f := range files {
		entry, _, nested := strings.Cut(f.name, "/")
		var err error
		if nested && !slices.Contains(names, entry) {
			if err = os.Mkdir(filepath.Join(dir, entry), 0o777); err == nil {
				names = append(names, entry)
			}
		}
		if err == nil {
			err = create(filepath.Join(dir, f.name), f.content)
		}
		optional := entry == "Dockerfile" || strings.HasSuffix(entry, "ignore")
		if errors.Is(err, fs.ErrExist) && optional {
			continue // a repository has its own
		}
		if errors.Is(err, fs.ErrExist) {
			err = fmt.Errorf("%s exists, so nothing was written; choose another directory", filepath.Join(dir, entry))
		}
		if err != nil {
			for _, written := range names {
				err = errors.Join(err, os.RemoveAll(filepath.Join(dir, written)))
			}
			return nil, err
		}
		if !nested {
			names = append(names, entry)
		}
	}
	return names, nil
}

// sources returns the template of each file. A template replaces one of the same name in a more general directory.
func (p Project) sources() map[string]string {
	own := p.Language
	if p.SDK {
		own += "-sdk"
	}
	dirs := []string{"templates/common/", "templates/" + own + "/"}
	if p.Tasks {
		dirs = append(dirs, "templates/"+p.Language+"-tasks/")
	}
	sources := map[string]string{}
	for _, dir := range dirs {
		top, _ := fs.Glob(templates, dir+"*.tmpl") // the patterns are valid
		nested, _ := fs.Glob(templates, dir+"*/*.tmpl")
		for _, source := range append(top, nested...) {
			sources[strings.TrimSuffix(strings.TrimPrefix(source, dir), ".tmpl")] = source
		}
	}
	return sources
}

func (p Project) files() (files []file, err error) {
	sourceOf := p.sources()
	for _, name := range slices.Sorted(maps.Keys(sourceOf)) {
		var content bytes.Buffer
		if err := template.Must(template.ParseFS(templates, sourceOf[name])).Execute(&content, p); err != nil {
			return nil, err
		}
		if content.Len() > 0 { // a template that does not apply writes nothing
			files = append(files, file{name, content.Bytes()})
		}
	}
	if !p.SDK {
		return files, nil
	}
	for _, pattern := range sdkPatterns[p.Language] {
		sources, _ := fs.Glob(sdkfiles.FS, pattern)
		for _, source := range sources {
			content, err := fs.ReadFile(sdkfiles.FS, source)
			if err != nil {
				return nil, err
			}
			name, inPackage := strings.CutPrefix(source, "python/src/workpulling/")
			if !inPackage {
				name = path.Base(source)
			}
			files = append(files, file{path.Join(sdkDir, name), content})
		}
	}
	return files, nil
}

func create(target string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(target), 0o777); err != nil {
		return err
	}
	out, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = out.Write(content)
	if err := errors.Join(err, out.Close()); err != nil {
		return errors.Join(err, os.Remove(target))
	}
	return nil
}
