package pool

import (
	"fmt"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// failingRevisionMessage says that every job of a flow fails with the revision that new workers get, as the flow's producer reports. Empty where none does.
func (o *observation) failingRevisionMessage() string {
	for _, s := range o.flows {
		if !s.stats.Connected {
			if s.flow != nil && o.statusShowsRevisionPaused() {
				return fmt.Sprintf("every job failed with revision %s, and the producer of flow %q does not report", o.snapshot.Revision, s.name)
			}
			continue
		}
		for _, p := range s.stats.Stats.GetPausedRevisions() {
			if p.Pool == o.pool.Name && p.Revision == o.snapshot.targetRevision() {
				return fmt.Sprintf("every job of flow %q fails with revision %s, so it gets only trial jobs: %s", s.name, p.Revision, p.Reason)
			}
		}
	}
	return ""
}

// statusShowsRevisionPaused says whether the status has this rollout held for its failures. Silence, as a new leader begins with, is no news of a recovery.
func (o *observation) statusShowsRevisionPaused() bool {
	return o.snapshot.rolling() && o.pool.Status.UpdateRevision == o.snapshot.Revision && progressingReason(o.pool) == v1alpha1.ReasonRevisionPaused
}

// flappingMessage names the workers that are kept away from jobs because their processes die again and again.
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
