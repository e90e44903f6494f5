package overview

import (
	"cmp"
	"maps"
	"slices"
)

// CommonTypes returns at most limit types, the most frequent first. Submitters can make up any number.
func CommonTypes(counts map[string]int, limit int) []string {
	types := slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b)) })
	return types[:min(len(types), limit)]
}
