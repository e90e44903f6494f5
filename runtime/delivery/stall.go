package delivery

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// stall returns Stats.Stall. The text holds no counts, because every change of it is a status write.
// What holds up only some keys is no stall; see TroubledKeys.
func (d *dispatcher) stall() string {
	if d.phase != PhaseRunning || !d.enabled || d.jobs.backlog.Counts().Jobs == 0 {
		return ""
	}
	if d.roster.len() == 0 {
		return d.limitStall()
	}
	return cmp.Or(d.workerStall(), d.oversizeStall(), d.limitStall(), d.retryStall(), d.backoffStall(), d.creditStall(), d.capabilityStall())
}

// limitStall explains an idle flow whose concurrency limit is used by abandoned handlers.
func (d *dispatcher) limitStall() string {
	waiting := d.jobs.backlog.Waits()
	busy := d.bindings.inFlight > 0
	waitsForSlot := waiting[waits.Recovery] == 0 && waiting[waits.Slot] > 0
	handlersHang := len(d.breakers.hung.pods) > 0
	if busy || !waitsForSlot || !handlersHang || d.limitReached(d.now) != waits.Concurrency {
		return ""
	}
	return fmt.Sprintf("jobs wait for a limit that an abandoned handler on %s uses until it answers or its app restarts",
		d.breakers.hung.pods[0].worker.PodName)
}

// creditStall explains a flow without a backlog whose workers' demand is used by jobs that cannot start.
func (d *dispatcher) creditStall() string {
	waiting := d.jobs.backlog.Counts()
	keys := d.jobs.backlog.KeyCounts()
	hasBacklog := d.cfg.BacklogJobs > 0 || d.cfg.BacklogBytes > 0
	busy := d.bindings.inFlight > 0
	if hasBacklog || busy {
		return ""
	}
	anyScheduled := d.jobs.backlog.Keys().Waits().InPhase(waits.Scheduled) != 0
	anyCanStart := keys.Wanted+keys.Successors+waiting.Runnable > 0
	if !anyScheduled || anyCanStart {
		return ""
	}
	if demand := d.demand(d.now); demand == 0 || demand > waiting.Jobs {
		return ""
	}
	return "new jobs wait, because the flow has no backlog and scheduled jobs use the workers' demand: set spec.backlog"
}

// capabilityStall explains limits that cannot hold, because the queue stores no keys.
func (d *dispatcher) capabilityStall() string {
	if d.hasFeatures || !d.cfg.StrictKeys && d.cfg.KeyConcurrency == 0 {
		return ""
	}
	return "spec.keys has no effect, because the flow's queue does not support scheduling"
}

// workerStall explains why no worker takes jobs. Workers that start, drain or await a planned
// replacement are no stall.
func (d *dispatcher) workerStall() string {
	var paused, hung *binding
	for _, b := range d.roster.ring {
		switch {
		case b.health().Paused():
			paused = cmp.Or(paused, b)
		case b.open():
			return ""
		case b.reported.Hung > 0:
			hung = cmp.Or(hung, b)
		case b.reported.Replace != protocol.ReplaceNone:
			return ""
		}
	}
	switch {
	case hung != nil:
		return fmt.Sprintf("no worker takes jobs: %s waits for an abandoned handler to answer or for its app to restart",
			hung.worker.PodName)
	case paused != nil:
		return pauseStall(paused)
	}
	return ""
}

func pauseStall(b *binding) string {
	if pause, ok := b.health().Revision().Paused(); ok {
		return fmt.Sprintf("pool %s is paused until a trial job succeeds, because its latest jobs have all failed: %s", b.worker.Pool, pause.FirstReason)
	}
	return fmt.Sprintf("no worker takes jobs: %s keeps failing and gets only trial jobs, and no other is ready", b.worker.PodName)
}

func (d *dispatcher) oversizeStall() string {
	j := d.jobs.oldestParked(waits.Oversize, (*job).Delayed)
	if j == nil || slices.ContainsFunc(d.roster.ring, func(b *binding) bool { return b.receives(j) }) {
		return ""
	}
	isOutdated := func(b *binding) bool { return b.level < protocol.LargeCheckpointLevel }
	if j.hasLargeCheckpoint() && slices.ContainsFunc(d.roster.ring, isOutdated) {
		return fmt.Sprintf("no bound worker can receive a checkpoint above %d KiB: restart the workers with the current runtime",
			protocol.BaseCheckpointBytes>>10)
	}
	if slices.ContainsFunc(d.roster.ring, func(b *binding) bool { return b.reported.WindowBytes != 0 }) {
		return fmt.Sprintf("no bound worker has the memory for a job of %d bytes: raise the pool's "+
			"spec.runtime.resources.limits.memory, or give it fewer flows", j.contentBytes())
	}
	return fmt.Sprintf("no bound worker can receive jobs above %d MiB: restart the workers with the current runtime",
		protocol.BasePayloadBytes>>20)
}

// retryStall explains an otherwise idle flow whose next job is held back by its own abandoned tries.
func (d *dispatcher) retryStall() string {
	j := d.jobs.oldestParked(waits.Unplaced, func(j *job) bool { return j.Key == 0 && j.history != nil })
	if d.bindings.inFlight > 0 || j == nil {
		return ""
	}
	var holder *binding
	for _, b := range d.roster.ring {
		if b.open() && d.breakers.policy.MayHang(d.now, b.health(), &j.history.Job, d.idleTime()) {
			return ""
		}
		if b.health() == j.history.HungOn() {
			holder = b
		}
	}
	if holder == nil {
		return ""
	}
	return fmt.Sprintf("job %q is not retried until its abandoned handler on %s answers or that app restarts", j.Body.MessageID, holder.worker.PodName)
}

// backoffStall explains untried jobs that wait because those in back-off fill their memory.
func (d *dispatcher) backoffStall() string {
	if !d.jobs.backlog.ColdPaused() || d.jobs.backlog.Counts().Cold == 0 {
		return ""
	}
	return "untried jobs wait, because jobs in back-off fill the producer's memory: fix the handler, cancel those jobs, " +
		"or raise the flow's spec.runtime.resources.limits.memory"
}
