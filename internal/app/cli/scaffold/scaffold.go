// Package scaffold writes the files of a new project: a flow, a pool and a handler.
//
// Invariants:
//   - No existing file is changed, and after an error no new file is left.
//   - The same manifest works in a standalone run and in a cluster.
package scaffold

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"text/template"
)

//go:embed all:templates
var templates embed.FS

// Languages are the kinds of handler. The first is the default.
var Languages = []string{"python", "node", "go", "command"}

// Project describes what to write.
type Project struct {
	// Name is that of the flow and the pool, and Language one of Languages.
	Name, Language string
	// Program is how the user calls the CLI.
	Program string
}

// Write creates dir if needed, writes the project's files into it, and returns their names.
func (p Project) Write(dir string) (names []string, err error) {
	common, _ := fs.Glob(templates, "templates/common/*") // the patterns are valid
	own, _ := fs.Glob(templates, "templates/"+p.Language+"/*")
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, err
	}
	for _, source := range append(common, own...) {
		name := strings.TrimSuffix(path.Base(source), ".tmpl")
		err := p.writeFile(filepath.Join(dir, name), source)
		if errors.Is(err, fs.ErrExist) && strings.HasSuffix(name, "ignore") {
			continue // a repository has its own
		}
		if errors.Is(err, fs.ErrExist) {
			err = fmt.Errorf("%s exists, so nothing was written; choose another directory", filepath.Join(dir, name))
		}
		if err != nil {
			for _, written := range names {
				err = errors.Join(err, os.Remove(filepath.Join(dir, written)))
			}
			return nil, err
		}
		names = append(names, name)
	}
	return names, nil
}

func (p Project) writeFile(target, source string) error {
	text, err := template.ParseFS(templates, source)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	if err := errors.Join(text.Execute(file, p), file.Close()); err != nil {
		return errors.Join(err, os.Remove(target))
	}
	return nil
}
