// Package changes finds changes to source code by polling, which treats every editor, file system
// and new directory alike.
package changes

import (
	"crypto/sha256"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	gitignore "github.com/monochromegane/go-gitignore"
)

// sourceExtensions tell code from what a handler writes beside it, such as results and logs.
var sourceExtensions = strings.Fields(`.py .js .mjs .cjs .jsx .ts .mts .cts .tsx .go .rs .rb .php .pl .lua .sh .bash .r .jl
	.java .kt .scala .jar .cs .c .cc .cpp .h .hpp .ex .exs .swift`)

// file is the state of a file. Only its content counts, so that a build which writes the same
// output at each start causes no further restart.
type file struct {
	info fs.FileInfo
	sum  [sha256.Size]byte
}

// snapshot holds files by path.
type snapshot map[string]file

// differences returns the sorted paths that were added, changed or removed.
func (s snapshot) differences(before snapshot) (paths []string) {
	for path, now := range s {
		if old, ok := before[path]; !ok || old.sum != now.sum || old.info.Mode() != now.info.Mode() {
			paths = append(paths, path)
		}
	}
	for path := range before {
		if _, ok := s[path]; !ok {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// scan returns the files among roots, and the source files below the directories. What cannot be read is absent.
func scan(roots []string, exclude string, before snapshot) snapshot {
	s := snapshot{}
	excluded, _ := os.Stat(exclude) // nil equals no file
	for _, root := range roots {
		s.add(root, before, false)
		ignored, err := gitignore.NewGitIgnore(filepath.Join(root, ".gitignore"), ".")
		if err != nil {
			ignored = gitignore.DummyIgnoreMatcher(false)
		}
		_ = fs.WalkDir(os.DirFS(root), ".", func(relative string, entry fs.DirEntry, err error) error {
			if err != nil || relative == "." {
				return nil //nolint:nilerr // files come and go during the walk
			}
			path := filepath.Join(root, relative)
			skip := strings.HasPrefix(entry.Name(), ".") || ignored.Match(relative, entry.IsDir())
			switch {
			case entry.IsDir() && (skip || holdsNoSource(path, excluded)):
				return fs.SkipDir
			case skip || entry.IsDir():
			case isSource(path):
				s.add(path, before, false)
			case !strings.ContainsAny(entry.Name(), ".~#"): // an editor's backup keeps a script's mode
				s.add(path, before, true)
			}
			return nil
		})
	}
	return s
}

func isSource(path string) bool {
	return slices.Contains(sourceExtensions, strings.ToLower(filepath.Ext(path)))
}

// Programs returns roots for the code below dir that a command names. It is often a build's output,
// which .gitignore hides.
func Programs(dir string, argv []string) (roots []string) {
	// A script of several commands may build the program itself, which must not cause another restart.
	if len(argv) == 3 && argv[1] == "-c" && strings.HasSuffix(argv[0], "sh") && !strings.ContainsAny(argv[2], "&;\n") {
		argv = strings.Fields(strings.TrimPrefix(argv[2], "exec "))
	}
	for i, word := range argv {
		switch {
		case !filepath.IsLocal(word):
		case isSource(word) && filepath.Dir(word) != ".":
			roots = append(roots, filepath.Join(dir, filepath.Dir(word)))
		case isSource(word), i == 0 && strings.Contains(word, "/"):
			roots = append(roots, filepath.Join(dir, word))
		}
	}
	return roots
}

var (
	compiledSource = regexp.MustCompile(`\.(go|rs|java|kt|scala|cs|c|cc|cpp|h|hpp|swift)$`)
	buildCommand   = regexp.MustCompile(`(^|[\s/])((go|cargo|dotnet|swift) (run|build)|make|mvnw?|gradlew?|sbt|java \S+\.java)(\s|$)`)
)

// NeedsBuild reports whether a restart of the command is likely to run the old code: the changed paths
// have source code for a compiler and no built program, and the command calls no known build tool.
func NeedsBuild(paths, argv []string) bool {
	built := slices.ContainsFunc(paths, func(path string) bool { return !isSource(path) || filepath.Ext(path) == ".jar" })
	return !built && slices.ContainsFunc(paths, compiledSource.MatchString) && !buildCommand.MatchString(strings.Join(argv, " "))
}

func holdsNoSource(dir string, excluded fs.FileInfo) bool {
	if name := filepath.Base(dir); name == "node_modules" || name == "__pycache__" {
		return true
	}
	for _, marker := range []string{"pyvenv.cfg", "conda-meta", "CACHEDIR.TAG"} {
		if _, err := os.Lstat(filepath.Join(dir, marker)); err == nil {
			return true
		}
	}
	info, err := os.Stat(dir)
	return err != nil || os.SameFile(info, excluded)
}

// add records a regular file, and reads it only if it may have changed.
func (s snapshot) add(path string, before snapshot, onlyExecutable bool) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || onlyExecutable && info.Mode()&0o111 == 0 {
		return
	}
	old, known := before[path]
	if known && os.SameFile(old.info, info) && old.info.ModTime().Equal(info.ModTime()) && old.info.Size() == info.Size() {
		s[path] = file{info, old.sum}
		return
	}
	content, err := os.Open(path)
	if err != nil {
		return
	}
	defer content.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, content); err == nil {
		s[path] = file{info, [sha256.Size]byte(hash.Sum(nil))}
	}
}
