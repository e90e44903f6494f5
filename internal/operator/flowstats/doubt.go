package flowstats

import (
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Doubt is why a report does not tell what a flow holds now.
type Doubt int

// Doubts, the first that applies.
const (
	// NoDoubt is where the numbers of the report are those of the flow.
	NoDoubt Doubt = iota
	// Silent is without a report, or without the stream that it came by.
	Silent
	// Stale is a report that is older than FreshFor.
	Stale
	// Foreign is the report of an earlier flow of the name.
	Foreign
	// Loading is a producer that reads its queue, Failed one whose numbers do not move.
	Loading
	Failed
	// Strange is a producer in a state that has no numbers.
	Strange
)

// Doubt says whether the numbers of the report are those of the flow of this UID.
func (s Snapshot) Doubt(flowUID string, now time.Time) Doubt {
	switch {
	case s.Stats == nil || !s.Connected:
		return Silent
	case !s.Fresh(now):
		return Stale
	case s.Stats.FlowUid != flowUID:
		return Foreign
	}
	switch s.Stats.State {
	case runtimeconfig.StateRunning, runtimeconfig.StateSuspended, runtimeconfig.StateDraining:
		return NoDoubt
	case runtimeconfig.StateLoading:
		return Loading
	case runtimeconfig.StateFailed:
		return Failed
	}
	return Strange
}
