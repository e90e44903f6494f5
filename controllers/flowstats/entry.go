package flowstats

import (
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// entry is the state of one flow. Registry.mu guards it.
type entry struct {
	live, published Snapshot
	publishedAt     time.Time
	pending         bool                                // live has a change that waits for the interval
	failures        map[string]map[string]WorkerFailure // by pool and pod UID
}

// accept records a report as that of a standby or of the active producer, unless it is superseded.
func (e *entry) accept(stats *protocolv1.FlowStats, now time.Time) {
	if stats.State == runtimeconfig.StateStandby {
		e.disconnect(stats.PodUid) // it may have been the active producer
		e.live.Standbys = append(e.live.Standbys, stats)
		slices.SortFunc(e.live.Standbys, func(a, b *protocolv1.FlowStats) int { return strings.Compare(a.PodUid, b.PodUid) })
		return
	}
	e.removeStandby(stats.PodUid)
	if superseded(e.live, stats) {
		return
	}
	former := e.live.Former
	if e.live.Stats != nil && e.live.Stats.PodUid != stats.PodUid {
		former = e.live.Stats
	}
	e.live = Snapshot{
		Stats: stats, Former: former, Standbys: e.live.Standbys, Connected: true, At: now, QuietSince: quietSince(e.live, stats, now),
	}
}

// disconnect ends a pod's role as a standby or as the active producer, whose last report is kept.
func (e *entry) disconnect(podUID string) {
	e.removeStandby(podUID)
	if e.live.Stats.GetPodUid() == podUID {
		e.live.Connected = false
	}
}

// removeStandby always copies the slice, because snapshots that readers hold share it.
func (e *entry) removeStandby(podUID string) {
	e.live.Standbys = slices.DeleteFunc(slices.Clone(e.live.Standbys), func(s *protocolv1.FlowStats) bool { return s.PodUid == podUID })
}

// publishIfDue publishes a change that is urgent or has waited for interval, and reports whether it did.
func (e *entry) publishIfDue(now time.Time, interval time.Duration) bool {
	e.pending = statusDiffers(e.published, e.live)
	if !e.pending || !urgentChange(e.published, e.live) && now.Sub(e.publishedAt) < interval {
		return false
	}
	e.published = e.live
	e.publishedAt = now
	e.pending = false
	return true
}

// superseded reports whether next must be ignored because another pod has reported a higher epoch.
func superseded(current Snapshot, next *protocolv1.FlowStats) bool {
	active := current.Stats
	switch {
	case active == nil || next.PodUid == active.PodUid || next.Epoch >= active.Epoch:
		return false
	case QueueID(active) != QueueID(next) || next.FailureCode == runtimeconfig.FailureRegressed:
		return false // epochs cannot be compared across queues, or after the store went back in time
	case next.Shared && current.Connected:
		return true // the sender has not noticed that it lost the queue, or is only about to take it
	}
	// The failure of a fenced producer is not the flow's. But a failure without an epoch counts: it comes
	// from a new pod that repeats the failure of its predecessor.
	return next.FlowUid == active.FlowUid && next.State == runtimeconfig.StateFailed && next.Epoch > 0
}

// totalsComparable reports whether two reports come from one run of a producer, in the same state.
func totalsComparable(a, b *protocolv1.FlowStats) bool {
	sameProducer := a.FlowUid == b.FlowUid && a.PodUid == b.PodUid
	sameRun := a.Session == b.Session && a.Epoch == b.Epoch
	return sameProducer && sameRun && a.State == b.State
}

// quietSince returns Snapshot.QuietSince after the report next. Totals reveal jobs between reports.
func quietSince(before Snapshot, next *protocolv1.FlowStats, now time.Time) time.Time {
	last := before.Stats
	switch {
	case !idle(next):
		return time.Time{}
	case last == nil || before.QuietSince.IsZero():
		return now // the flow was busy, or this is its first report
	case !totalsComparable(last, next):
		return now
	case last.AcceptedTotal != next.AcceptedTotal && next.BacklogJobs == 0:
		return now // with a backlog, the new jobs may be scheduled for later
	case last.ConfirmedTotal != next.ConfirmedTotal ||
		last.RedeliveredTotal != next.RedeliveredTotal || last.DeadLetters != next.DeadLetters:
		return now
	}
	return before.QuietSince
}
