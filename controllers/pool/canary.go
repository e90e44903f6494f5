package pool

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

const (
	// canaryTime is how long a rollout waits for a first success while no job fails.
	canaryTime = 2 * time.Minute
	// quietTime is how long a flow must have had no job for a rollout not to wait for one.
	quietTime = time.Minute
	// failingJobs is how many different jobs a new revision must fail to count as failing at once.
	failingJobs = 3
	// outageJobs is the limit of RevisionRecord.FailedJobs.
	outageJobs = 10
)

// verdict is what the jobs of one flow show of the newest revision.
type verdict string

const (
	verdictPassed       verdict = "passed"
	verdictAwaitsReport verdict = "awaits a report"
	verdictAwaitsJob    verdict = "awaits a job"
	verdictSuspect      verdict = "suspect" // it has failed jobs, which may be bad themselves
	verdictFailing      verdict = "failing"
	// The last two let workers be replaced, but do not make the revision the last good one.
	verdictOneBadJob verdict = "one bad job"
	verdictShared    verdict = "shared" // the old revision fails too
)

// canary sums up the verdicts of all flows. The zero value holds no rollout.
type canary struct {
	// waiting says which evidence is still missing.
	waiting string
	// failing is status.failingFlows. reason is that of a failure, if a producer gives it.
	failing []string
	reason  string
	// failed names a flow of which the revision has failed a job and finished none, and shared one
	// whose jobs fail with the old revision too.
	failed, shared string
	// pausedAlone means that a producer has paused the revision while an old one may work.
	pausedAlone bool
	// succeeded means that it has finished a job of any flow, and failedAny that it has failed one.
	succeeded, failedAny bool
}

// blocksRollout reports whether the rollout must stay at its first step.
func (c canary) blocksRollout() bool { return c.waiting != "" || len(c.failing) > 0 }

// excused reports whether the old revision fails in every flow that has paused the newest.
func (c canary) excused() bool { return c.shared != "" && !c.pausedAlone }

// provesRevision reports whether a ready worker makes the newest revision the last good one. An outage
// proves nothing, but one flow that always fails must not keep an old revision in that role.
func (s Snapshot) provesRevision() bool {
	replacedAll := s.canary.succeeded && s.countWorkers().outdated == 0
	return !s.canary.blocksRollout() && s.canary.failed == "" && (s.canary.shared == "" || replacedAll)
}

func (s Snapshot) servedUpdated() []Worker {
	return filter(s.Workers, func(w Worker) bool { return w.Revision == s.Revision && w.served() })
}

// judgeRevision combines the verdicts of the pool's flows. It is pure.
func (o *observation) judgeRevision() (c canary) {
	revision := o.snapshot.Revision
	for _, flow := range o.flows {
		record, pause := flow.recordOf(o.pool.Name, revision)
		c.succeeded = c.succeeded || record.GetSucceeded() && pause == nil
		c.failedAny = c.failedAny || record.GetFailedJobs() > 0
		v := o.judgeFlow(flow)
		switch v {
		case verdictPassed, verdictOneBadJob:
			// This flow lets the rollout go on.
		case verdictAwaitsReport:
			c.waiting = fmt.Sprintf("the rollout waits for the producer of flow %q to report on revision %s", flow.name, revision)
		case verdictAwaitsJob, verdictSuspect:
			c.waiting = fmt.Sprintf("the rollout waits until revision %s finishes a job of flow %q, or runs for two minutes without failures", revision, flow.name)
		case verdictFailing:
			c.failing = append(c.failing, flow.name)
		case verdictShared:
			c.shared = flow.name
		}
		if v == verdictSuspect || v == verdictOneBadJob || v == verdictFailing {
			c.failed = flow.name
		}
		if pause != nil && v != verdictShared {
			c.pausedAlone = true
			c.reason = pause.Reason
		}
	}
	if len(c.failing) > 0 {
		c.waiting = ""
		c.failed = c.failing[0]
	}
	return c
}

// judgeFlow returns the verdict of one flow. The cases are in order of precedence.
func (o *observation) judgeFlow(flow observedFlow) verdict {
	s := o.snapshot
	status := &o.pool.Status
	record, pause := flow.recordOf(o.pool.Name, s.Revision)
	old := filter(s.Workers, func(w Worker) bool { return w.live() && w.Revision != s.Revision })
	failed := record.GetFailedJobs()
	oldFailed := o.failedByOld(flow, old)
	// More time would tell nothing once the failures have stopped, or no old worker can try the jobs.
	final := record.GetSteady() || len(old) == 0
	oneBadJob := failed == 1 && final && !record.GetFinishedElsewhere()
	passedBefore := cmp.Or(status.LastGoodRevision, s.Revision) == s.Revision
	proven := passedBefore && (failed == 0 || status.PreviousGoodRevision == "")
	switch {
	case flow.flow == nil, record.GetSucceeded() && pause == nil:
		return verdictPassed
	case oldFailed >= outageJobs, oldFailed >= failed && (failed > 1 || oneBadJob):
		return verdictShared
	case proven:
		return verdictPassed
	case !o.revisionChanged() && slices.Contains(status.FailingFlows, flow.name): // a producer forgets
		return verdictFailing
	case oneBadJob && len(old) > 0:
		return verdictOneBadJob
	case failed >= failingJobs, failed > 0 && final:
		return verdictFailing
	case failed > 0:
		return verdictSuspect
	}
	return o.judgeWithoutOutcome(flow, record == nil || record.Steady)
}

// judgeWithoutOutcome decides whether to wait for a revision's first outcome. steady is false while the
// producer has known the revision for less than canaryTime.
func (o *observation) judgeWithoutOutcome(flow observedFlow, steady bool) verdict {
	served := o.snapshot.servedUpdated()
	readyFor := func(d time.Duration) bool {
		return slices.ContainsFunc(served, func(w Worker) bool { return podhealth.ReadinessUnchangedSince(w.pod, o.now.Add(-d)) })
	}
	operatorRestarted := flow.stats.Stats == nil && flow.reconnecting && o.pool.Status.Registered != nil
	producerRestarts := flow.stats.Stats != nil && !readyFor(progressDeadline)
	switch {
	case len(served) == 0: // the rollout waits for readiness anyway
		return verdictPassed
	case !flow.counting() && (operatorRestarted || producerRestarts):
		return verdictAwaitsReport
	case !flow.counting(), flow.quiet, steady && readyFor(canaryTime):
		return verdictPassed
	}
	return verdictAwaitsJob
}
