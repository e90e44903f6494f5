package pool

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// drainState is what this process remembers of one worker's drain.
type drainState struct {
	// awaited is the job with an extended timeout that the worker named in its last answer.
	awaited *protocolv1.ExtendedJob
	// extendedAt is how long the worker had drained when it last had such a job. The drain timeout
	// counts from then, so that the job's result can be settled.
	extendedAt time.Duration
	// announced is the drain limit last sent to the worker, or nil if none was sent.
	announced *time.Duration
	// displaced means that the last notice announced the removal of its node instead.
	displaced bool
	// noticeDue means that the last notice is out of date.
	noticeDue bool
}

// drainLimit returns how long the pool's spec lets a drain wait for extended jobs, or 0 for no limit.
func drainLimit(pool *v1alpha1.WorkerPool) time.Duration {
	seconds := int64(pool.Spec.Drain.TimeoutSeconds)
	if grace := pool.Spec.Template.Spec.TerminationGracePeriodSeconds; seconds == 0 && grace != nil {
		seconds = max(*grace-v1alpha1.DrainGraceMarginSeconds, 1)
	}
	return time.Duration(seconds) * time.Second
}

// observeDrains updates the drains from the workers' answers. It returns their states by UID, with
// empty ones for the workers that the plan may begin to drain.
func (o *observation) observeDrains() map[string]*drainState {
	drains := map[string]*drainState{}
	for i := range o.snapshot.Workers {
		w := &o.snapshot.Workers[i]
		if w.leaving() && w.Work != nil {
			w.drain.awaited = w.Work.extended
		}
		// Without an answer the job is assumed to run, until the producers have lost it too.
		if w.drain.awaited != nil && (!w.calls.unreachable() || w.finishing()) {
			w.drain.extendedAt = w.DrainingFor
		}
		if w.leaving() || w.queried {
			drains[w.UID] = new(w.drain)
		}
		w.drain.noticeDue = w.drain.announced == nil || *w.drain.announced != o.snapshot.cutOffAfter() || w.drain.displaced != w.node.displaced
	}
	return drains
}

// awaitedDrains names the jobs that keep a rollout without surge from creating workers.
func (o *observation) awaitedDrains() flowstate.Problem {
	s := o.snapshot
	live := count(s.Workers, Worker.live)
	if s.roomBesideDrains(live, nil) >= s.desired()-live {
		return flowstate.Problem{}
	}
	const maxNames = 3
	draining := s.countedDrains()
	names := make([]string, min(len(draining), maxNames))
	for i := range names {
		names[i] = "the jobs of worker " + draining[i].Name
		for _, flow := range o.flows {
			for _, w := range flow.stats.Stats.GetWorkers() {
				if w.PodUid == draining[i].UID && w.AwaitedJob != "" {
					names[i] = fmt.Sprintf("job %.128q of flow %q on worker %s", w.AwaitedJob, flow.name, draining[i].Name)
				}
			}
		}
	}
	return flowstate.Warning(v1alpha1.ReasonWorkersDraining, conditions.Truncate("spec.update.maxSurge is 0, so the rollout waits for "+strings.Join(names, ", ")),
		"let the jobs finish, cancel them, or raise spec.update.maxSurge")
}

// awaitingJobs is the condition Drained of a pool in which some workers run extended jobs. It names
// the job that has been awaited longest, and warns once that outlasts an ordinary drain.
func (s Snapshot) awaitingJobs() conditions.Condition {
	const kind, reason = v1alpha1.ConditionDrained, v1alpha1.ReasonWorkersDraining
	workers := filter(s.Workers, Worker.awaitsJob)
	w := slices.MaxFunc(workers, func(a, b Worker) int { return cmp.Compare(a.DrainingFor, b.DrainingFor) })
	cause := fmt.Sprintf("worker %s leaves after job %.256q of flow %.63q, which extends its timeout", w.Name, w.drain.awaited.MessageId, w.drain.awaited.Flow)
	if limit := s.cutOffAfter(); limit > 0 {
		cause += fmt.Sprintf(", or after a drain of %s", limit)
	}
	if len(workers) > 1 {
		cause += fmt.Sprintf(" (%d workers wait for such jobs)", len(workers))
	}
	if w.DrainingFor < s.DrainTimeout {
		return conditions.False(kind, reason, cause)
	}
	return conditions.FalseBecause(kind, flowstate.Warning(reason, cause, "let the job finish, cancel it, or limit the wait with spec.drain.timeoutSeconds"))
}
