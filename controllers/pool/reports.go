package pool

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// counting reports whether the flow's producer is connected and has read its queue.
func (s observedFlow) counting() bool {
	return s.stats.Connected && s.stats.Stats.GetState() != runtimeconfig.StateLoading
}

// binds reports whether the flow's producer has a binding of w.
func (s observedFlow) binds(w Worker) bool {
	return s.stats.Connected && slices.ContainsFunc(s.stats.Stats.GetWorkers(), func(b *protocolv1.BoundWorker) bool { return b.PodUid == w.UID })
}

// isQuiet reports whether a flow is suspended, or has had no job for quietTime. A restart of the
// operator or the producer starts that time again, unless the flow has never had a job.
func isQuiet(live flowstats.Snapshot, now time.Time) bool {
	if live.Stats.GetState() == runtimeconfig.StateSuspended {
		return true
	}
	unused := live.Stats.GetAcceptedTotal() == 0 && live.Stats.GetPosition().GetLastSequence() == 0
	return !live.QuietSince.IsZero() && (unused || now.Sub(live.QuietSince) >= quietTime)
}

func (s observedFlow) recordOf(pool, revision string) (record *protocolv1.RevisionRecord, pause *protocolv1.PausedRevision) {
	for _, r := range s.stats.Stats.GetRevisions() {
		if r.Pool == pool && r.Revision == revision {
			record = r
		}
	}
	for _, p := range s.stats.Stats.GetPausedRevisions() {
		if p.Pool == pool && p.Revision == revision {
			pause = p
		}
	}
	return record, pause
}

// failedByOld returns how many jobs the best of the old revisions has failed since its last success.
// Those are the good ones in the status and the revisions of the workers in old.
func (o *observation) failedByOld(flow observedFlow, old []Worker) uint32 {
	revisions := map[string]bool{o.pool.Status.LastGoodRevision: true, o.pool.Status.PreviousGoodRevision: true}
	for _, w := range old {
		revisions[w.Revision] = true
	}
	delete(revisions, "")
	delete(revisions, o.snapshot.Revision)
	var failed []uint32
	for revision := range revisions {
		if record, pause := flow.recordOf(o.pool.Name, revision); pause != nil {
			failed = append(failed, outageJobs)
		} else if record != nil {
			failed = append(failed, record.FailedJobs)
		}
	}
	if len(failed) == 0 {
		return 0
	}
	return slices.Min(failed)
}
