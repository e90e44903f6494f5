package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheDefencesNameTestsThatExist(t *testing.T) {
	page := prose(t, filepath.Join(root, "docs", "design", "defences.md"))
	named := regexp.MustCompile("`([a-z0-9/]+) (Test\\w+)`").FindAllStringSubmatch(page, -1)
	if len(named) < 30 {
		t.Errorf("only %d tests are named", len(named))
	}
	for _, match := range named {
		dir, name := match[1], match[2]
		declares := func(file string) bool { return strings.Contains(prose(t, file), "func "+name+"(") }
		if !slices.ContainsFunc(glob(t, dir+"/*_test.go"), declares) {
			t.Errorf("%s has no %s", dir, name)
		}
	}
}
