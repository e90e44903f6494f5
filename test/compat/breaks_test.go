//go:build compat

package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/sets"
)

var (
	// word matches an identifier, a header, a flag without its dashes, or a part of a path.
	word = regexp.MustCompile(`[A-Za-z_][\w-]*`)
	// predicate matches what a fact or a change says about its subject, and parameters that have no name of their own.
	predicate = regexp.MustCompile(`(: | is | takes ).*|\{\w+\}|\[[\w ,]+\]`)
)

func subjectOf(fact string) string {
	return strings.TrimPrefix(predicate.ReplaceAllString(fact, ""), "new ")
}

// nameIn returns the name that a fact or a change is about: the last word of its subject.
func nameIn(fact string) string {
	words := word.FindAllString(subjectOf(fact), -1)
	if len(words) == 0 {
		return ""
	}
	return words[len(words)-1]
}

// announcedNames returns the words of the code in the upgrade steps of the changelog's first version.
func announcedNames(changelog string) sets.Set[string] {
	names := sets.New[string]()
	section := strings.Split(changelog, "\n## ")[1]
	for _, steps := range matches(`(?ms)^### Upgrad(.*?)(?:^### |\z)`, section) {
		for _, code := range matches("`([^`]+)`", steps) {
			names.Insert(word.FindAllString(code, -1)...)
		}
	}
	return names
}

// unannounced returns the breaks that no upgrade step names. The name of something that is gone stands for its members too.
func unannounced(breaks []string, changelog string) []string {
	names := announcedNames(changelog)
	var gone []string
	for _, change := range breaks {
		if subject := subjectOf(change); change == subject+": removed" && names.Has(nameIn(change)) {
			gone = append(gone, subject)
		}
	}
	return slices.DeleteFunc(slices.Clone(breaks), func(change string) bool {
		isMemberOf := func(owner string) bool {
			rest, ok := strings.CutPrefix(subjectOf(change), owner)
			return ok && strings.IndexAny(rest, ".([ ") == 0
		}
		return names.Has(nameIn(change)) || slices.ContainsFunc(gone, isMemberOf)
	})
}

func expectAnnounced(t *testing.T, breaks []string) {
	for _, change := range unannounced(breaks, string(current.read(t, "CHANGELOG.md"))) {
		t.Errorf("%s; undo that, or name `%s` in a step under \"### Upgrade steps\" in the first version of CHANGELOG.md", change, nameIn(change))
	}
}

func TestOnlyAnUpgradeStepAnnouncesABreak(t *testing.T) {
	changelog := strings.ReplaceAll(`# Changelog

## 2.0.0

- 'Gain' is new.

### Upgrade steps

- Replace 'Options.Old' with 'New', and drop 'submit(coalesce=1)', 'Legacy' and '--dry-run'. Prose is ignored.

### Fixes

- 'Fixed' works.

## 1.0.0

### Upgrade steps

- Drop 'Earlier'.
`, "'", "`")
	announced := []string{
		"Options.Old: removed",
		"workpulling.Task.submit(coalesce=) is optional: removed",
		"workpulling.Legacy: removed",
		"workpulling.Legacy.close: removed",
		"new workpulling.Legacy(0).size: removed",
		"workpulling run --dry-run: removed",
	}
	others := []string{
		"Options.Other: removed",
		"Gain: removed",
		"Prose: removed",
		"Fixed: removed",
		"Earlier: changed from Old to New",
		"workpulling.Task.submit(delay=): removed",
		"workpulling.LegacyClient: removed",
	}
	if diff := cmp.Diff(others, unannounced(slices.Concat(announced, others), changelog)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
