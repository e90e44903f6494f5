package pool

import (
	"cmp"
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

// minRetry and maxRetry bound the wait before a failed revision is rolled out again.
const minRetry, maxRetry = 2 * time.Minute, time.Hour

// observeFallback gives new workers the last good revision while those of the newest fail to start.
// The status records the failure, because the failed pods may have to give up their room.
func (r *Reconciler) observeFallback(ctx context.Context, o *observation, state *poolState) error {
	s := &o.snapshot
	s.canary = o.judgeRevision()
	s.lastGood = o.lastGoodRevision()
	waiting := s.desired() > 0 && !slices.ContainsFunc(s.Workers, placed) && o.pool.Status.Fallback.RetryTime.IsZero()
	deniedRoom := s.givesWayTo != "" || s.podLimit != nil // that is not the revision's fault
	if !waiting || deniedRoom || state.unscheduledSince.IsZero() || o.revisionChanged() {
		state.unscheduledSince = o.now
	}
	hasOlderGood := s.lastGood != "" && s.lastGood != s.Revision
	pinned := s.PausedAt != ""
	if !hasOlderGood || pinned || s.Deleting || o.unreadable() {
		return nil
	}
	// A revision that has failed a job has started, even if such jobs keep crashing it.
	started := len(s.servedUpdated()) > 0 || s.canary.failedAny || len(s.canary.failing) > 0
	fallback := o.pool.Status.Fallback
	if !fallback.RetryTime.IsZero() && (o.revisionChanged() || started || o.retryDue(fallback)) {
		fallback = v1alpha1.RevisionFallback{}
		state.failures.resetEnded()
	}
	if fallback.RetryTime.IsZero() {
		failure := cmp.Or(o.startFailure(), state.failures.endedRepeatedly(s.Revision))
		if o.now.Sub(state.unscheduledSince) > progressDeadline {
			failure = o.rolloutBlocker(state.refusal)
		}
		if !failure.Found() || started {
			return r.fallBackFromFailingJobs(ctx, o)
		}
		newest, err := r.findRevision(ctx, o.pool, s.Revision)
		if newest == nil {
			return err
		}
		// Waiting for as long as the revision has existed doubles the wait with each failure.
		wait := min(max(o.now.Sub(newest.CreationTimestamp.Time), minRetry), maxRetry)
		fallback.RetryTime = metav1.NewTime(o.now.Add(wait))
		fallback.Problem = conditions.FalseBecause(v1alpha1.ConditionRolledOut, failure).Problem.ToAPI()
	}
	err := r.pinRevision(ctx, o, s.lastGood)
	if s.PausedAt != "" {
		s.fallingBack = true
		o.fallback = fallback
	}
	return err
}

// fallBackFromFailingJobs gives new workers the last good revision, if they fit beside one worker of
// the newest. That worker's first success ends the fallback, so it needs no retry time. A revision
// without workers does not come back, because a migration may have removed the schema that it needs.
func (r *Reconciler) fallBackFromFailingJobs(ctx context.Context, o *observation) error {
	s := &o.snapshot
	stillRuns := slices.ContainsFunc(s.Workers, func(w Worker) bool { return w.live() && w.Revision == s.lastGood })
	if len(s.canary.failing) == 0 || !stillRuns || len(s.updatedPods()) == 0 || s.desired()+s.MaxSurge < 2 {
		return nil
	}
	err := r.pinRevision(ctx, o, s.lastGood)
	s.fallingBack = s.PausedAt != ""
	return err
}

// revisionChanged reports whether the status is about another revision than the spec.
func (o *observation) revisionChanged() bool {
	return o.pool.Status.UpdateRevision != o.snapshot.Revision
}

func (o *observation) lastGoodRevision() string {
	status := &o.pool.Status
	good := status.LastGoodRevision
	if good == o.snapshot.Revision && o.snapshot.canary.failed != "" {
		return status.PreviousGoodRevision
	}
	for _, w := range filter(o.snapshot.Workers, Worker.served) {
		if w.Revision == o.snapshot.Revision && o.snapshot.provesRevision() {
			return w.Revision
		}
		good = cmp.Or(good, w.Revision)
	}
	return cmp.Or(good, goodRevisionBeforeUpgrade(status))
}

// previousGoodRevision returns status.previousGoodRevision. Without a producer's report,
// a success would go unnoticed.
func (o *observation) previousGoodRevision() string {
	s := o.snapshot
	status := &o.pool.Status
	switch {
	case s.lastGood != s.Revision || s.canary.succeeded:
		// Only a last good revision that is the newest, and has finished no job, needs one to fall back on.
	case s.lastGood == status.LastGoodRevision:
		return status.PreviousGoodRevision
	case slices.ContainsFunc(o.flows, func(flow observedFlow) bool { return flow.stats.Stats != nil }):
		return status.LastGoodRevision
	}
	return ""
}

// updatedPods returns the live pods of the newest revision that have a node, or may still get one.
func (s Snapshot) updatedPods() []Worker {
	return filter(s.Workers, func(w Worker) bool { return w.live() && placed(w) && !s.outdated(w) })
}

// startFailure returns why the newest revision fails, unless one of its pods is still starting.
func (o *observation) startFailure() flowstate.Problem {
	trials := o.snapshot.updatedPods()
	if len(trials) == 0 || slices.ContainsFunc(trials, func(w Worker) bool { return !w.start.failed }) {
		return flowstate.Problem{}
	}
	return o.startFailureOf(trials[0])
}

func (o *observation) startFailureOf(w Worker) flowstate.Problem {
	return cmp.Or(podhealth.StartFailure(w.pod), podhealth.NotSetUp(w.pod, o.now.Add(-progressDeadline)))
}

// retryDue reports whether to roll out a failed revision again. One that got no pod onto a node
// waits until the pool wakes, because each try would stop all jobs for progressDeadline.
func (o *observation) retryDue(fallback v1alpha1.RevisionFallback) bool {
	s := o.snapshot
	// A try may take the room of the pool's only worker, so that worker must be ready and idle. A
	// model that loads for longer than the wait would otherwise never get to a job.
	good := filter(s.Workers, func(w Worker) bool { return w.live() && placed(w) && !w.start.failed })
	idle := slices.ContainsFunc(good, func(w Worker) bool { return w.Ready && w.reported.InFlight == 0 }) &&
		!slices.ContainsFunc(o.flows, func(flow observedFlow) bool { return flow.stats.Stats.GetJobs().GetRunnable() > 0 })
	if len(good) > 0 && count(good, ready) < 2 && !idle {
		return false
	}
	neverPlaced := slices.Contains([]string{
		v1alpha1.ReasonUnschedulable, v1alpha1.ReasonQuotaExceeded, v1alpha1.ReasonTemplateInvalid, v1alpha1.ReasonServiceAccountNotFound,
	}, fallback.Problem.Reason)
	noTryRuns := len(s.updatedPods()) == 0
	waited := o.now.After(fallback.RetryTime.Time)
	awaitsWake := neverPlaced && len(s.Workers) > 0
	return s.desired() > 0 && noTryRuns && waited && !awaitsWake
}
