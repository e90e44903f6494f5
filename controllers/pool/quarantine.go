package pool

import (
	"fmt"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// failingRevisionMessage describes why a producer has paused the target revision, or returns "".
func (o *observation) failingRevisionMessage() string {
	for _, s := range o.flows {
		if !s.stats.Connected {
			if s.flow != nil && o.statusShowsRevisionPaused() {
				return fmt.Sprintf("the latest jobs all failed with revision %s, and the producer of flow %q does not report", o.snapshot.Revision, s.name)
			}
			continue
		}
		for _, p := range s.stats.Stats.GetPausedRevisions() {
			if p.Pool == o.pool.Name && p.Revision == o.snapshot.targetRevision() {
				return fmt.Sprintf("the latest jobs of flow %q have all failed with revision %s, so it gets only trial jobs until one succeeds (last failure: %s)", s.name, p.Revision, p.Reason)
			}
		}
	}
	return ""
}

// flowsAreEmpty reports whether every flow is known to have no unfinished job.
func (o *observation) flowsAreEmpty() bool {
	for _, s := range o.flows {
		if !s.stats.Connected || s.stats.Stats.GetBacklogJobs()+s.stats.Stats.GetInFlight() > 0 {
			return false
		}
	}
	return true
}

// statusShowsRevisionPaused reports whether this rollout is already blocked by failing jobs. A missing
// report, as after a change of leader, does not mean that the revision has recovered.
func (o *observation) statusShowsRevisionPaused() bool {
	return o.snapshot.phase().underway() && o.pool.Status.UpdateRevision == o.snapshot.Revision && progressingReason(o.pool) == v1alpha1.ReasonRevisionPaused
}

// flappingMessage names the workers that are quarantined for repeated crashes, or returns "".
func (o *observation) flappingMessage() string {
	var names []string
	for _, s := range o.flows {
		if !s.stats.Connected {
			continue
		}
		for _, w := range s.stats.Stats.GetQuarantinedWorkers() {
			if w.Flapping && o.isLive(w) && !slices.Contains(names, w.PodName) {
				names = append(names, w.PodName)
			}
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	const maxNames = 5
	return fmt.Sprintf("%s processes die again and again: %s",
		flowstate.Count(len(names), "worker is kept away from jobs, because its", "workers are kept away from jobs, because their"),
		strings.Join(names[:min(maxNames, len(names))], ", "))
}

func (o *observation) isLive(quarantined *protocolv1.QuarantinedWorker) bool {
	return slices.ContainsFunc(o.snapshot.Workers, func(w Worker) bool { return w.UID == quarantined.PodUid && w.live() })
}
