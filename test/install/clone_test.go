//go:build e2e

package install

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// directory is a place where commands run.
type directory string

// try returns a command's standard output and standard error.
func (d directory) try(t *testing.T, args ...string) (string, error) {
	t.Helper()
	t.Log("$", strings.Join(args, " "))
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = string(d)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (d directory) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := d.try(t, args...)
	if err != nil {
		t.Fatalf("%s: %v\n%s", args[0], err, out)
	}
	return out
}

func (d directory) path(parts ...string) string {
	return filepath.Join(append([]string{string(d)}, parts...)...)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

func clone(t *testing.T) directory {
	t.Helper()
	dir := t.TempDir()
	directory("../..").run(t, "git", "clone", "--quiet", ".", dir)
	return directory(dir)
}

func TestGoInstallFromAGitURL(t *testing.T) {
	const module, version = "github.com/workpulling/workpulling", "v0.999.0"
	source, home := clone(t), directory(t.TempDir())
	source.run(t, "git", "tag", version)
	// An empty module cache that the usual one fills, so that the made-up version stays out of that.
	downloads := filepath.Join(home.run(t, "go", "env", "GOMODCACHE"), "cache", "download")
	for name, value := range map[string]string{
		"GOPROXY": "file://" + downloads + "," + home.run(t, "go", "env", "GOPROXY"), "GOMODCACHE": home.path("modules"),
		"GOFLAGS": "-trimpath -modcacherw", "GOBIN": string(home), "GOPRIVATE": module, "GOSUMDB": "off",
		"GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": "url.file://" + string(source) + ".insteadOf", "GIT_CONFIG_VALUE_0": "https://" + module,
	} {
		t.Setenv(name, value)
	}
	home.run(t, "go", "install", module+"/cmd/workpulling@"+version)
	wantText(t, home.run(t, home.path("workpulling"), "version"), "workpulling "+version)
}
