package pool

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

const (
	// canaryTime is how long a rollout waits for a first success while no job fails.
	canaryTime = 2 * time.Minute
	// failingJobs is how many different jobs a new revision must fail to count as failing at once.
	failingJobs = 3
	// outageJobs is the limit of RevisionRecord.FailedJobs.
	outageJobs = 10
)

// canary is what the jobs have shown of the newest revision. The zero value holds no rollout.
type canary struct {
	// waiting says which evidence is still missing.
	waiting string
	// failing is status.failingFlows. reason is that of a failure, if a producer gives it.
	failing []string
	reason  string
	// shared names a flow whose jobs fail with the old revision too.
	shared string
	// pausedAlone means that a producer has paused the revision while an old one may work.
	pausedAlone bool
	// succeeded means that it has finished a job of any flow.
	succeeded bool
}

// holds reports whether the rollout must stay at its first step.
func (c canary) holds() bool { return c.waiting != "" || len(c.failing) > 0 }

// excused reports whether the old revision fails in every flow that has paused the newest.
func (c canary) excused() bool { return c.shared != "" && !c.pausedAlone }

// provesRevision reports whether a ready worker makes the newest revision the last good one. An outage
// proves nothing, but one flow that always fails must not keep an old revision in that role.
func (s Snapshot) provesRevision() bool {
	replacedAll := s.canary.succeeded && s.countWorkers().outdated == 0
	return !s.canary.holds() && (s.canary.shared == "" || replacedAll)
}

func (s Snapshot) servedUpdated() []Worker {
	return filter(s.Workers, func(w Worker) bool { return w.Revision == s.Revision && w.served() })
}

// judgeRevision compares the newest revision with the old ones, for each flow. It is pure.
func (o *observation) judgeRevision() (c canary) {
	s, status := o.snapshot, &o.pool.Status
	old := map[string]bool{status.LastGoodRevision: true}
	for _, w := range filter(s.Workers, Worker.live) {
		old[w.Revision] = true
	}
	delete(old, "")
	delete(old, s.Revision)
	unproven := status.LastGoodRevision != "" && status.LastGoodRevision != s.Revision
	served := s.servedUpdated()
	for _, flow := range o.flows {
		record, pause := flow.recordOf(o.pool.Name, s.Revision)
		failed := record.GetFailedJobs()
		remembered := !o.revisionChanged() && slices.Contains(status.FailingFlows, flow.name)
		succeeds := record.GetSucceeded() && pause == nil
		c.succeeded = c.succeeded || succeeds
		if succeeds || flow.flow == nil {
			continue
		}
		if flow.allFail(o.pool.Name, old, failed) {
			c.shared = flow.name
			continue
		}
		if pause != nil {
			c.pausedAlone = true
			c.reason = pause.Reason
		}
		tooOld := flow.counting() && !flow.stats.Stats.GetReportsRevisions()
		suspect := failed > 1 || record.GetFinishedElsewhere() // one bad job explains neither
		switch {
		case !unproven || tooOld:
		case remembered, failed >= failingJobs, suspect && record.GetSteady():
			c.failing = append(c.failing, flow.name)
		case len(served) == 0: // the rollout waits for readiness anyway
		case !flow.counting():
			operatorRestarted := flow.stats.Stats == nil && flow.reconnecting && status.Registered != nil
			producerRestarts := flow.stats.Stats.GetReportsRevisions() && !o.readyFor(served, progressDeadline)
			if operatorRestarted || producerRestarts {
				c.waiting = fmt.Sprintf("the rollout waits for the producer of flow %q to report on revision %s", flow.name, s.Revision)
			}
		case !suspect && flow.idleFor(o.pool.Name, s.Revision, failed):
		case !suspect && (record == nil || record.Steady) && o.readyFor(served, canaryTime):
		default:
			c.waiting = fmt.Sprintf("the rollout waits until revision %s finishes a job of flow %q, or runs for two minutes without failures", s.Revision, flow.name)
		}
	}
	if len(c.failing) > 0 {
		c.waiting = ""
	}
	return c
}

// readyFor reports whether the readiness of one of the workers has not changed for d.
func (o *observation) readyFor(workers []Worker, d time.Duration) bool {
	return slices.ContainsFunc(workers, func(w Worker) bool {
		return slices.ContainsFunc(w.pod.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady && o.now.Sub(c.LastTransitionTime.Time) >= d
		})
	})
}

// counting reports whether the flow's producer is connected and has read its queue.
func (s observedFlow) counting() bool {
	return s.stats.Connected && s.stats.Stats.GetState() != runtimeconfig.StateLoading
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

// allFail reports whether the old revisions that the producer knows do no better than one that has
// failed that many jobs. A revision whose first jobs still run does not fail.
func (s observedFlow) allFail(pool string, old map[string]bool, failed uint32) (found bool) {
	if failed <= 1 {
		failed = outageJobs
	}
	for revision := range old {
		switch record, pause := s.recordOf(pool, revision); {
		case pause != nil || record.GetFailedJobs() >= failed:
			found = true
		case record != nil:
			return false
		}
	}
	return found
}

// idleFor reports whether the revision has no job and is about to get none.
func (s observedFlow) idleFor(pool, revision string, failed uint32) bool {
	stats := s.stats.Stats
	if failed > 0 { // its retry may yet show that the job is good
		return stats.GetBacklogJobs()+stats.GetInFlight() == 0
	}
	busy := slices.ContainsFunc(stats.GetWorkers(), func(w *protocolv1.BoundWorker) bool {
		own := w.Pool == pool && w.Revision == revision
		return w.InFlight > 0 && (own || w.InFlight > w.Started)
	})
	return !busy && (flowstate.Startable(stats) == 0 || stats.GetState() == runtimeconfig.StateSuspended)
}
