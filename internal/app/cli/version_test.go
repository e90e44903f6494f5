package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersion(t *testing.T) {
	output, err := called(t, "version")
	if err != nil || !strings.HasPrefix(output, "workpulling ") || strings.Count(output, " ") < 3 {
		t.Errorf("%q, %v", output, err)
	}
	module := func(version string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: version}}
	}
	for _, c := range []struct {
		linked string
		info   *debug.BuildInfo
		want   string
	}{
		{"v1", module("v2"), "v1"},
		{"", module("v1.2.3-rc.1"), "v1.2.3-rc.1"},
		{"", module("v0.0.0-20270102030405-0123456789ab"), "v" + sourceVersion + "+0123456789ab"},
		{"", module("v0.5.1-0.20270102030405-0123456789ab+dirty"), "v" + sourceVersion + "+0123456789ab"},
		{"", module("(devel)"), "v" + sourceVersion},
		{"", module(""), "v" + sourceVersion},
		{"", nil, "v" + sourceVersion},
	} {
		if got := versionOf(c.linked, c.info); got != c.want {
			t.Errorf("versionOf(%q, %v) = %q, want %q", c.linked, c.info, got, c.want)
		}
	}
}

func TestVersionIsTheSameEverywhere(t *testing.T) {
	const npm = `"name": "workpulling",\s+"version": "(.*)"`
	for _, c := range []struct{ file, pattern string }{
		{"CHANGELOG.md", `\n## (.*)`},
		{"charts/workpulling/Chart.yaml", `\nversion: (.*)`},
		{"charts/workpulling/Chart.yaml", `\nappVersion: (.*)`},
		{"charts/workpulling-crds/Chart.yaml", `\nversion: (.*)`},
		{"charts/workpulling-crds/Chart.yaml", `\nappVersion: (.*)`},
		{"sdk/python/pyproject.toml", `\nversion = "(.*)"`},
		{"package.json", npm},
		{"sdk/typescript/package.json", npm},
		{"sdk/package-lock.json", npm},
		{"internal/app/cli/scaffold/templates/node-sdk/workpulling/package.json.tmpl", npm},
	} {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", c.file))
		if err != nil {
			t.Fatal(err)
		}
		found := regexp.MustCompile(c.pattern).FindStringSubmatch(string(text))
		if len(found) < 2 || found[1] != sourceVersion {
			t.Errorf("%s has %q; set its version to %s", c.file, found, sourceVersion)
		}
	}
}
