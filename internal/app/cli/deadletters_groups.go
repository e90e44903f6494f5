package cli

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/overview"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func listGroups(groups []client.DeadLetterBreakdown) table {
	t := table{{"COUNT", "REASON", "LATEST", "FAILED", "ITS RESPONSE", "TYPES"}}
	alike := map[string]int{}
	for _, g := range groups {
		alike[jobtext.Group(g.Reason)]++
	}
	for _, g := range groups {
		name := jobtext.Group(g.Reason)
		if alike[name] > 1 {
			name = g.Reason
		}
		var response string
		if reason := g.Latest.Reason; reason != g.Reason { // shows what the wildcards stand for
			response = strings.TrimPrefix(reason, protocol.WithoutResponse(reason)+"; response: ")
		}
		t.add(fmt.Sprint(g.Count), name, g.Latest.ID, age(g.Latest.Since)+" ago", response, typeCounts(g.Types))
	}
	return t.compact()
}

func typeCounts(counts map[string]int) string {
	const maxTypes = 5
	var parts []string
	for _, name := range overview.CommonTypes(counts, maxTypes) {
		parts = append(parts, fmt.Sprintf("%d %s", counts[name], name))
	}
	return strings.Join(parts, ", ") + unlessZero(", and %d more in -o json", len(counts)-len(parts))
}

// mergeGroup adds a group to another with the same reason.
func mergeGroup(into *client.DeadLetterBreakdown, g client.DeadLetterBreakdown) {
	if into.Types == nil && g.Types != nil {
		into.Types = map[string]int{jobjson.DefaultType: into.Count}
	} else if into.Types != nil && g.Types == nil {
		into.Types[jobjson.DefaultType] += g.Count
	}
	for name, count := range g.Types {
		into.Types[name] += count
	}
	into.Count += g.Count
	if g.Latest.Since.After(into.Latest.Since) {
		into.Latest = g.Latest
	}
}

// findGroups returns the groups of the dead letters that any of the filters matches.
func findGroups(ctx context.Context, flow *client.Flow, filters []client.DeadLetterFilter) ([]client.DeadLetterBreakdown, error) {
	all := []client.DeadLetterBreakdown{}
	for i, filter := range filters {
		groups, err := flow.DeadLetterBreakdowns(ctx, filter)
		if err != nil {
			return nil, err
		} else if i == 0 {
			all = append(all, groups...)
			continue
		}
		for _, g := range groups {
			at := slices.IndexFunc(all, func(known client.DeadLetterBreakdown) bool { return known.Reason == g.Reason })
			if at < 0 {
				all = append(all, g)
			} else {
				mergeGroup(&all[at], g)
			}
		}
	}
	return all, nil
}

// resolveGroup restores the prefix that listGroups has left out of the filter's group.
func resolveGroup(ctx context.Context, filter *client.DeadLetterFilter, list lister[client.DeadLetterFilter, client.DeadLetter]) error {
	if filter.Group == "" {
		return nil
	}
	var found []string
	for _, prefix := range append([]string{""}, jobtext.HiddenPrefixes...) {
		candidate := *filter
		candidate.Group = prefix + filter.Group
		var page client.Page[client.DeadLetter]
		for more := true; more; more = len(page.Items) == 0 && page.Next != 0 {
			var err error
			if page, err = list(ctx, candidate, page.Next, math.MaxInt); err != nil {
				return err
			}
		}
		if len(page.Items) > 0 {
			found = append(found, candidate.Group)
		}
	}
	if len(found) > 1 && found[0] != filter.Group {
		return usagef("--group matches two groups; write %q or %q", found[0], found[1])
	} else if len(found) > 0 {
		filter.Group = found[0]
	}
	return nil
}
