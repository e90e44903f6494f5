package protocol

import (
	"slices"
	"strings"
)

// Capabilities is a set of optional features that a producer announces, or that a sidecar and its app agree on.
type Capabilities uint32

// The wire carries the names of the capabilities, not these values.
const (
	// CanSchedule: a producer honours a Schedule.
	CanSchedule Capabilities = 1 << iota
	// CanCancel: a producer cancels jobs, a sidecar tells the handler.
	CanCancel
	// CanKeepResults: a producer stores results, a sidecar takes them.
	CanKeepResults
	// CanCheckpoint: a producer stores checkpoints, a sidecar takes them and progress.
	CanCheckpoint
	// CanInspect: a producer lists jobs and keeps their submitter and attempts.
	CanInspect
	// CanCallBack: a producer keeps outcomes until a callback has delivered them.
	CanCallBack
	// CanStoreLargeCheckpoints: a producer stores checkpoints above BaseCheckpointBytes.
	CanStoreLargeCheckpoints

	// AllCapabilities is everything that this release knows.
	AllCapabilities = CanStoreLargeCheckpoints<<1 - 1
)

var capabilityNames = []string{"scheduling", "cancel", "results", "checkpoints", "inspection", "callbacks", "large-checkpoints"}

// Has reports whether every capability of want is in c.
func (c Capabilities) Has(want Capabilities) bool { return c&want == want }

// Names returns the wire form of the set.
func (c Capabilities) Names() []string {
	var names []string
	for i, name := range capabilityNames {
		if c.Has(1 << i) {
			names = append(names, name)
		}
	}
	return names
}

// String lists the names, separated by commas.
func (c Capabilities) String() string { return strings.Join(c.Names(), ", ") }

// CapabilitiesOf is the inverse of Names. It ignores the names of later releases.
func CapabilitiesOf(names []string) Capabilities {
	var c Capabilities
	for _, name := range names {
		if i := slices.Index(capabilityNames, name); i >= 0 {
			c |= 1 << i
		}
	}
	return c
}
