package flowstats

import (
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// FreshFor is how long a report counts as current. A producer reports at least every five seconds.
const FreshFor = 15 * time.Second

// Snapshot is the latest known state of one flow. Readers must not modify it.
type Snapshot struct {
	// Stats is the last report of the active producer; nil if only standbys have reported.
	Stats *protocolv1.FlowStats
	// Former is the last report of the previous active pod; nil if this process has seen none.
	Former *protocolv1.FlowStats
	// Standbys are the last reports of the connected standby producers, sorted by pod UID.
	Standbys []*protocolv1.FlowStats
	// Connected means that the sender of Stats has an open stream and has not become a standby.
	Connected bool
	// At is when Stats arrived.
	At time.Time
	// QuietSince is when the flow last ran out of jobs for a worker, also counting jobs between two
	// reports. It is zero while there is one. Scheduled and blocked jobs do not count.
	QuietSince time.Time
}

// Fresh reports whether Stats is current: its sender is connected, and it is at most FreshFor old.
func (s Snapshot) Fresh(now time.Time) bool {
	return s.Stats != nil && s.Connected && now.Sub(s.At) <= FreshFor
}

// Doubt is a reason why a snapshot's counts may not be the flow's current ones.
type Doubt int

// The values of Doubt, in the order in which they are checked.
const (
	NoDoubt Doubt = iota // the counts are current
	Silent               // there is no report, or its sender is not connected
	Stale                // the report is older than FreshFor
	Foreign              // the report is about an earlier flow of the same name
	Loading              // the producer is reading its queue
	Failed               // the producer has failed, so its counts no longer change
	Strange              // the producer is in another state that has no counts
)

// Doubt returns the first reason not to use the snapshot's counts for the flow with this UID.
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
