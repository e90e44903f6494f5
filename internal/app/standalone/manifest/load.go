package manifest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/workpulling/workpulling/config/crd"
	"github.com/workpulling/workpulling/internal/base/textenc"
)

// DefaultNamespace is the namespace of objects that name none.
const DefaultNamespace = "default"

// Stdin is the path that stands for the standard input.
const Stdin = "-"

// validators build the validator of each kind at its first use, because compiling a CRD is slow.
var validators = map[string]func() (*Validator, error){
	kindFlow:   lazyValidator(crd.WorkPullingFlow),
	kindPool:   lazyValidator(crd.WorkerPool),
	kindSource: lazyValidator(crd.JobSource),
}

func lazyValidator(definition []byte) func() (*Validator, error) {
	return sync.OnceValues(func() (*Validator, error) { return NewValidator(definition) })
}

// Load reads the manifests at paths: files, directories, whose files *.yaml, *.yml and *.json are read but not their subdirectories, and
// Stdin, which is read from stdin. The error joins what is wrong in all of them, up to maxErrors.
func Load(ctx context.Context, paths []string, stdin io.Reader) (Set, error) {
	l := &loader{seen: map[identity]Position{}}
	files, err := expand(paths)
	if err != nil {
		return Set{}, err
	}
	named := sets.New(paths...)
	var errs []error
	for _, file := range files {
		errs = append(errs, l.file(ctx, file, named.Has(file), stdin)...)
		if len(errs) > maxErrors {
			break
		}
	}
	if len(errs) == 0 && len(l.set.Flows) == 0 && len(l.set.Pools) == 0 && len(l.set.Sources) == 0 {
		errs = append(errs, errEmpty)
		if note := l.set.SkippedFilesNote(); note != "" {
			errs = append(errs, errors.New(note))
		}
	}
	return l.set, joinBriefly(errs)
}

// loader collects what the files hold.
type loader struct {
	set  Set
	seen map[identity]Position
	// aliasBytes is how much YAML aliases have repeated so far.
	aliasBytes int
}

// expand replaces directories by their files. A file that is named twice is read once.
func expand(paths []string) (files []string, err error) {
	var errs []error
	seen := map[string]bool{}
	for _, path := range paths {
		names := []string{path}
		if info, err := os.Stat(path); path != Stdin && err != nil {
			errs = append(errs, fmt.Errorf("reading manifests: %w", err))
			continue
		} else if path != Stdin && info.IsDir() {
			if names, err = manifestsIn(path); err != nil {
				errs = append(errs, err)
			}
		}
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				files = append(files, name)
			}
		}
	}
	return files, errors.Join(errs...)
}

func manifestsIn(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir) // sorted by name
	if err != nil {
		return nil, fmt.Errorf("reading manifests: %w", err)
	}
	for _, entry := range entries {
		switch strings.ToLower(filepath.Ext(entry.Name())) {
		case ".yaml", ".yml", ".json":
			if !entry.IsDir() {
				names = append(names, filepath.Join(dir, entry.Name()))
			}
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("the directory %s holds no file *.yaml, *.yml or *.json", dir)
	}
	return names, nil
}

// readStart reads one byte more than a manifest may have.
func readStart(path string, in io.Reader) ([]byte, error) {
	if path != Stdin {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		in = file
	}
	return io.ReadAll(io.LimitReader(in, maxFileBytes+1))
}

// file loads a file that the user has named, or one that was found in a directory.
func (l *loader) file(ctx context.Context, path string, named bool, stdin io.Reader) (errs []error) {
	at := Position{File: path, Line: 1, Dir: filepath.Dir(path)}
	if path == Stdin {
		at.File, at.Dir = "stdin", ""
	}
	raw, err := readStart(path, stdin)
	text := textenc.ToUTF8(raw)
	isData := !looksLikeManifest(text)
	switch {
	case err != nil:
	case isData && !named:
		l.set.SkippedFiles = append(l.set.SkippedFiles, path)
		return nil
	case isData && len(raw) > maxDataBytes && !(document{text: text}).empty():
		err = errors.New("it has no apiVersion or no kind; name only manifests with -f")
	case len(raw) > maxFileBytes:
		err = fmt.Errorf("it is larger than %d MiB; split it, or move it elsewhere if it is data", maxFileBytes>>20)
	default:
		err = textenc.Check(text)
	}
	if err != nil {
		return []error{fmt.Errorf("reading %s: %w", at.File, err)}
	}
	if path != Stdin {
		l.set.Files = append(l.set.Files, path)
	}
	for _, d := range split(at, text) {
		if len(errs) > maxErrors {
			break
		}
		if d.empty() {
			continue
		}
		node := d.node()
		if err := l.checkShape(node, 1, false); err != nil {
			return append(errs, d.at.blame(err))
		}
		object, err := d.object()
		if err != nil {
			errs = append(errs, err)
			continue
		}
		errs = append(errs, l.take(ctx, entry{object: object, node: node, document: d.at})...)
	}
	return errs
}
