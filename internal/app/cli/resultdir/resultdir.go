// Package resultdir writes results as files into a directory. Their names come from submitters, so
// no name can leave the directory, make a hidden file, take the file of another result, or replace
// a file that exists.
package resultdir

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/workpulling/workpulling/runtime/batches"
)

// Dir is a directory for results. It is not safe for concurrent use.
type Dir struct {
	root *os.Root
	// uses counts how often each name was wanted. Hashes keep a million names small.
	uses map[uint64]int32
	seed maphash.Seed
}

// Open creates the directory if it is missing.
func Open(dir string) (*Dir, error) {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &Dir{root: root, uses: map[uint64]int32{}, seed: maphash.MakeSeed()}, nil
}

// Close releases the directory.
func (d *Dir) Close() error { return d.root.Close() }

// Reserve returns the name for a job's result: that of its file, or else its id without the source.
// A name that is taken gets a number, as in a~2.txt. Call it for all jobs in their order, whatever
// their outcomes, so that a repeat gives the same names.
func (d *Dir) Reserve(file, id string) (name string, numbered bool) {
	wanted := safeName(cmp.Or(file, strings.ReplaceAll(id[strings.LastIndex(id, "|")+1:], "/", "_")))
	extension := path.Ext(wanted)
	name = wanted
	for taken := d.use(name); taken > 0; {
		name, numbered = fmt.Sprintf("%s~%d%s", strings.TrimSuffix(wanted, extension), taken+1, extension), true
		if d.use(name) == 0 {
			break
		}
		taken = d.use(wanted)
	}
	return name, numbered
}

// Fold returns one text for all names that can be the same file. Some file systems ignore case and
// Unicode forms.
func Fold(name string) string { return strings.ToLower(strings.ToUpper(norm.NFD.String(name))) }

// use returns how often a name was used before.
func (d *Dir) use(name string) int32 {
	key := maphash.String(d.seed, Fold(name))
	d.uses[key]++
	return d.uses[key] - 1
}

// safeName returns a relative path none of whose elements starts with a dot.
func safeName(name string) string {
	elements := strings.FieldsFunc(batches.FileName(name), func(r rune) bool { return r == '/' || r == '\\' })
	for i, element := range elements {
		if element[0] == '.' {
			elements[i] = "_" + element[1:]
		}
	}
	return cmp.Or(strings.Join(elements, "/"), "_")
}

// Write creates the file with a reserved name, whole or not at all. A file that has the same
// content already is no error, so that a command can be repeated.
func (d *Dir) Write(name string, content []byte) error {
	if err := d.write(filepath.FromSlash(name), content); err != nil {
		return fmt.Errorf("its result was not written to %s: %w", filepath.Join(d.root.Name(), name), err)
	}
	return nil
}

var errExists = errors.New("that file exists with other content; move it, or choose another directory")

func (d *Dir) write(name string, content []byte) error {
	switch info, err := d.root.Lstat(name); {
	case errors.Is(err, fs.ErrNotExist):
		return d.create(name, content)
	case err != nil:
		return err
	case !info.Mode().IsRegular() || info.Size() != int64(len(content)):
		return errExists
	}
	existing, err := d.root.ReadFile(name)
	if err == nil && !bytes.Equal(existing, content) {
		return errExists
	}
	return err
}

func (d *Dir) create(name string, content []byte) error {
	if err := d.root.MkdirAll(filepath.Dir(name), 0o777); err != nil {
		return err
	}
	temporary := filepath.Join(filepath.Dir(name), ".workpulling-"+rand.Text())
	defer func() { _ = d.root.Remove(temporary) }()
	if err := d.root.WriteFile(temporary, content, 0o666); err != nil {
		return err
	}
	// Unlike a rename, a link cannot replace a file that has appeared meanwhile.
	switch err := d.root.Link(temporary, name); {
	case errors.Is(err, fs.ErrExist):
		return errExists
	case err != nil: // the file system has no links
		return d.root.Rename(temporary, name)
	}
	return nil
}
