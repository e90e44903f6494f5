package protocol

import (
	"cmp"
	"slices"
	"strings"
)

// Applied is the set of options of a worker's own table that the producer applies to a delivery. It is
// 0 if that is unknown: the producer or the sidecar is of 0.8, or the queue keeps only plain jobs.
type Applied uint32

// The wire carries these values.
const (
	// AppliedKnown is in every set but the unknown one.
	AppliedKnown Applied = 1 << iota
	AppliedConcurrency
	AppliedRate
	AppliedOnFailure
	// AppliedOnce stands for an Attempts of 1. A job needs no other limit of attempts before it starts.
	AppliedOnce
)

// appliedNames are the members of a Task, in the order of the values from AppliedConcurrency on.
var appliedNames = []string{"concurrency", "startsPerSecond", "onFailure", "attempts"}

// Options returns what must be applied before a job of the task runs.
func (t Task) Options() Applied {
	options := AppliedKnown
	for i, declared := range [...]bool{t.Concurrency > 0, t.StartsPerSecond > 0, t.OnFailure != "", t.Attempts == 1} {
		if declared {
			options |= AppliedConcurrency << i
		}
	}
	return options
}

// String returns the form that an app gets: the names separated by commas, "none", or "" if the set is unknown.
func (a Applied) String() string {
	if a == 0 {
		return ""
	}
	var names []string
	for i, name := range appliedNames {
		if a&(AppliedConcurrency<<i) != 0 {
			names = append(names, name)
		}
	}
	return cmp.Or(strings.Join(names, ","), "none")
}

// ParseApplied is the inverse of String. It ignores the names of later releases.
func ParseApplied(text string) Applied {
	if text == "" {
		return 0
	}
	applied := AppliedKnown
	for name := range strings.SplitSeq(text, ",") {
		if i := slices.Index(appliedNames, name); i >= 0 {
			applied |= AppliedConcurrency << i
		}
	}
	return applied
}
