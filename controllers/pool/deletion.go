package pool

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// flowDeletionWindow is how long a deleted pool waits for the deletion of its flows. A command
// that deletes both sends one request after the other, in either order.
const flowDeletionWindow = 10 * time.Second

// deletionWait is why a deleted pool keeps its workers. The zero value lets them go.
type deletionWait struct {
	// flows are the deleted flows that still need a worker.
	flows []string
	// waiting means that flowDeletionWindow is not over.
	waiting bool
}

func (d deletionWait) active() bool { return d.waiting || len(d.flows) > 0 }

func (d deletionWait) message() string {
	if len(d.flows) == 0 {
		return fmt.Sprintf("the workers stay for %s, in case a flow of the pool is deleted too", flowDeletionWindow)
	}
	return "the workers stay until these deleted flows have no jobs to run: " + strings.Join(d.flows, ", ") +
		"; see their Ready conditions"
}

// planDeletion decides whether a pool, deleted elapsed ago, keeps its workers. It is pure.
func planDeletion(flows []observedFlow, account string, elapsed time.Duration) deletionWait {
	var wait deletionWait
	for _, s := range flows {
		switch {
		case s.flow == nil || !s.flow.DeletionWaitsForJobs() || !s.flow.AllowsWorkersOf(account):
			// This flow does not wait for the pool's workers.
		case s.flow.DeletionTimestamp == nil:
			wait.waiting = elapsed < flowDeletionWindow
		case slices.Contains(s.flow.Finalizers, v1alpha1.FinalizerFlow) && s.mayHaveJobs():
			wait.flows = append(wait.flows, s.name)
		}
	}
	return wait
}

// mayHaveJobs is false once the producer of a deleted flow reports that no job is left to run.
func (s observedFlow) mayHaveJobs() bool {
	stats := s.stats.Stats
	switch {
	case !s.stats.Connected || !flowstats.Loaded(stats) || stats.FlowUid != string(s.flow.UID):
		return true
	case stats.BacklogJobs+stats.InFlight > 0:
		return true
	case s.flow.Spec.DeletionPolicy == v1alpha1.DeletionRefuse && stats.DeadLetters > 0:
		return false // the intake stays open as long as the dead letters stay
	}
	return stats.State == runtimeconfig.StateRunning // a job can still arrive
}

// applyTo makes the planner treat a held pool like one that is not deleted.
func (d deletionWait) applyTo(s *Snapshot) {
	switch {
	case len(d.flows) > 0:
		s.Deleting = false
		s.Desired = max(s.Desired, 1)
	case d.waiting:
		s.Deleting = false
		s.Desired = count(s.Workers, Worker.live)
		s.Paused = true
	}
}
