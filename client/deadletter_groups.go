package client

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/runtime/jobjson"
)

const (
	wildcard = "*"
	// maxStatuses tells an upstream's statuses from ids or durations that lie in the same range.
	maxStatuses = 8
)

var (
	// statusPrefix matches the start of a reason whose number tells errors apart.
	statusPrefix = regexp.MustCompile(`^the (handler answered|command [a-z ]+) \d+`)
	// reasonWord is ASCII, because a number in a script without spaces would take its sentence along.
	reasonWord = regexp.MustCompile(`\*|[-/]?[[:alnum:]]+((://|[-_.@/|+]+)[[:alnum:]]+)*`)
	// failureStatus matches the failures of HTTP and SMTP.
	failureStatus = regexp.MustCompile(`^(30|[45]\d)\d$`)
)

// splitReason replaces the numbers, ids, addresses and paths in a reason with wildcards, and returns the
// value of each wildcard.
func splitReason(reason string) (pattern string, values []string) {
	status := statusPrefix.FindString(reason)
	pattern = status + reasonWord.ReplaceAllStringFunc(reason[len(status):], func(word string) string {
		if strings.ContainsAny(word, "0123456789@"+wildcard) || strings.Count(word, "/") > 1 {
			values = append(values, word)
			return wildcard
		}
		return word
	})
	return pattern, values
}

// fillPattern puts the values back for which keep is true.
func fillPattern(pattern string, values []string, keep func(i int) bool) string {
	parts := strings.SplitAfter(pattern, wildcard)
	for i, value := range values {
		if keep(i) {
			parts[i] = strings.TrimSuffix(parts[i], wildcard) + value
		}
	}
	return strings.Join(parts, "")
}

// inGroup reports whether a reason belongs to the group of a name. Numbers and ids in the name must
// match, so that nobody drops more than they have typed.
func inGroup(reason, name string) bool {
	pattern, values := splitReason(reason)
	wanted, typed := splitReason(name)
	return pattern == wanted && slices.EqualFunc(typed, values, func(t, value string) bool { return t == wildcard || t == value })
}

// grouping collects groups of dead letters, in the order in which they first appear.
type grouping struct {
	groups []DeadLetterBreakdown
	index  map[string]int
}

// addLetter keeps apart everything that could be a status, until result can tell.
func (g *grouping) addLetter(letter DeadLetter) {
	pattern, values := splitReason(letter.Reason)
	name := fillPattern(pattern, values, func(i int) bool { return failureStatus.MatchString(values[i]) })
	types := map[string]int{cmp.Or(letter.Type, jobjson.DefaultType): 1}
	g.add(name, DeadLetterBreakdown{DeadLetterGroup{Reason: letter.Reason, Count: 1, Latest: letter}, types})
}

func (g *grouping) add(name string, part DeadLetterBreakdown) {
	i, known := g.index[name]
	if !known {
		g.index[name] = len(g.groups)
		g.groups = append(g.groups, part)
		return
	}
	group := &g.groups[i]
	if group.Reason != part.Reason {
		group.Reason = name
	}
	group.Count += part.Count
	for jobType, count := range part.Types {
		group.Types[jobType] += count
	}
	if !part.Latest.Since.Before(group.Latest.Since) {
		group.Latest = part.Latest
	}
}

// result returns the groups, largest first. A wildcard splits a pattern only if all its values are
// statuses, so no group's name matches a dead letter of another group.
func (g *grouping) result() []DeadLetterBreakdown {
	type position struct {
		pattern string
		index   int
	}
	statuses := map[position][]string{}
	noStatus := map[position]bool{}
	for _, group := range g.groups {
		pattern, values := splitReason(group.Latest.Reason)
		for i, value := range values {
			at := position{pattern, i}
			if !noStatus[at] && !slices.Contains(statuses[at], value) {
				statuses[at] = append(statuses[at], value)
				noStatus[at] = !failureStatus.MatchString(value) || len(statuses[at]) > maxStatuses
			}
		}
	}
	merged := grouping{index: map[string]int{}}
	for _, group := range g.groups {
		pattern, values := splitReason(group.Latest.Reason)
		merged.add(fillPattern(pattern, values, func(i int) bool { return !noStatus[position{pattern, i}] }), group)
	}
	for i, group := range merged.groups {
		if group.Types[jobjson.DefaultType] == group.Count {
			merged.groups[i].Types = nil
		}
	}
	slices.SortStableFunc(merged.groups, func(a, b DeadLetterBreakdown) int { return cmp.Compare(b.Count, a.Count) })
	return merged.groups
}
