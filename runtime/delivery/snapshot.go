package delivery

import (
	"cmp"
	"errors"
	"maps"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Holds returns the job that is stored and, as far as this Controller knows, not durably settled.
// It looks up the ref's MessageID, and for a packed job its sequence.
func (c *Controller) Holds(ref queue.JobRef) (queue.JobRef, bool) { return c.jobs.holds(ref) }

// Phase is Stats().Phase, for callers that ask often.
func (c *Controller) Phase() Phase { return c.phase }

// Waiting counts the stored jobs that no worker holds, those that wait for a back-off included.
func (c *Controller) Waiting() int { return c.jobs.backlog.Counts().Jobs }

// WantsWorker reports whether a job of the backlog could start now if a worker had a free slot.
func (c *Controller) WantsWorker() bool { return c.startable() > 0 }

// startable returns Stats.Startable.
func (c *Controller) startable() int {
	waiting := c.jobs.backlog.Waits()
	return int(waiting[waits.Slot] + waiting[waits.Recovery])
}

// Stats returns a snapshot that shares nothing with the Controller.
func (c *Controller) Stats() Stats {
	var s Stats
	c.Snapshot(&s)
	return s
}

// Snapshot is Stats for callers that ask often: it fills s and reuses its map and list of bindings.
func (c *Controller) Snapshot(s *Stats) {
	dropped := s.Dropped
	if dropped == nil {
		dropped = make(map[string]uint64, len(c.dropped))
	}
	clear(dropped)
	maps.Copy(dropped, c.dropped)
	waiting := c.jobs.backlog.Counts()
	*s = Stats{
		Phase:                 c.phase,
		Session:               c.session,
		Epoch:                 c.epoch,
		Cursor:                c.cursor,
		Watermark:             c.regression.watermark(),
		BacklogBytes:          waiting.Bytes,
		BacklogMaxJobs:        c.cfg.BacklogJobs,
		BacklogMaxBytes:       c.cfg.BacklogBytes,
		InFlight:              c.bindings.inFlight,
		RetryingJobs:          waiting.Retrying + c.bindings.retrying,
		DeadLetters:           max(0, c.jobs.deadLetters),
		FreeDemand:            c.roster.free,
		OpenGrants:            c.intake.credit.open,
		DirtyConfirms:         c.settler.settling + len(c.recovery.unseen),
		MemoryBytes:           c.jobs.memory - c.jobs.headerBytes,
		Throttled:             c.throttled,
		OldestBacklogStoreSeq: c.jobs.backlog.Oldest(),
		LongestOverdue:        c.jobs.backlog.LongestOverdue(c.now),
		WantedSlots:           c.wantedSlots(),
		Outage:                c.outage(),
		Slots:                 c.roster.slots(),
		SlotLimit:             c.dispatcher.slotLimit(),
		Startable:             c.startable(),
		BlockedKeys:           c.jobs.backlog.KeyCounts().BlockedKeys,
		FullKeys:              c.jobs.backlog.KeyCounts().FullKeys,
		Capabilities:          c.capabilities(),
		DeclaredTasks:         c.table.merged,
		LimitedTasks:          c.limiter.stats(),
		LoadFailing:           c.loader.failing,
		CreditWithheld:        c.writes.withholdsCredit(),
		QueueError:            c.queueError(),
		QueueLacksMemory:      errors.Is(c.queueCause(), queue.ErrNoMemory),
		QueueFull:             c.writes.full != nil,
		IsolatedConfirms:      c.writes.settlement.isolated,
		Accepted:              c.accepted,
		Confirmed:             c.settler.confirmed,
		DeadLettered:          c.settler.deadLettered,
		Redelivered:           c.dispatcher.redelivered,
		Nacked:                c.settler.nacked,
		Excused:               c.settler.excused,
		Abandoned:             c.settler.abandoned,
		HandedBack:            c.settler.handedBack,
		Cancelled:             c.settler.cancelled,
		Expired:               c.settler.expired,
		ResultsOmitted:        c.settler.resultsOmitted,
		Adopted:               c.recovery.adopted,
		Claimed:               c.recovery.claimed,
		AwaitedWorkers:        len(c.barrier.awaited),
		Dropped:               dropped,
		Bindings:              c.roster.stats(c.now, s.Bindings[:0]),
		Executions:            c.executions(c.now, s.Executions),
		Rollouts:              c.rolloutReport(s.Rollouts),
		Paused:                c.breakers.pausedRevisions(),
		Quarantined:           c.pods.quarantined(),
		Stall:                 c.dispatcher.stall(),
		WaitingSuspect:        c.dispatcher.waitingSuspect(),
		UnexplainedWorkers:    c.causes.pods(),
		Pauses:                c.breakers.policy.Pauses(),
		TrackedWorkers:        len(c.pods.byUID),
		TrackedStreams:        len(c.streams.conns),
	}
	c.countJobs(s)
	s.DelayedJobs = s.Jobs.Scheduled
	s.BacklogJobs = waiting.Jobs - s.DelayedJobs
	c.addPrefetchedAges(s)
	s.FailingKeys, s.KeyFailure = c.breakers.keyTrouble()
	s.LastAttemptJob, s.LastAttemptWorker = c.dispatcher.lastAttemptJob()
	s.TimingOutJob, s.TimingOutPool = c.settler.timingOutJob()
	s.DelayReason = c.settler.delays.report(c.now)
	if c.now < c.settler.reportLossUntil {
		s.HistoryLoss = c.settler.historyLoss
	}
	if j := c.settler.failingJob(); j != nil {
		s.FailingJob = j.Body.MessageID
		s.FailingJobFailure = j.history.last
		if end := c.settler.retriesEnd(j); end != 0 {
			s.FailingJobRetriedFor = max(end-c.now, time.Second)
		}
	}
}

// addPrefetchedAges extends the oldest waiting job to those that wait at workers.
func (c *Controller) addPrefetchedAges(s *Stats) {
	for _, b := range c.roster.ring {
		for seq := max(b.slots.First(), b.started+1); seq <= b.current; seq++ {
			switch j := b.slots.At(seq); {
			case j == nil || j.place != bound: // settled, so it no longer waits
			case j.Guards.Task != 0: // most of its wait may have been for a limit
			case j.Timed():
				s.LongestOverdue = max(s.LongestOverdue, c.now-j.Due())
			default:
				s.OldestBacklogStoreSeq = min(cmp.Or(s.OldestBacklogStoreSeq, j.Seq), j.Seq)
			}
		}
	}
}

// countJobs sets Stats.Waits and Stats.Jobs, which agree with ListJobs.
func (c *Controller) countJobs(s *Stats) {
	s.Waits = c.jobs.backlog.Waits()
	runnable := s.Waits[waits.Slot]
	s.Waits[waits.Slot] = 0
	s.Waits[c.dispatcher.limitReached(c.now)] += runnable
	s.Jobs.Running = c.settler.settling
	for _, b := range s.Bindings {
		s.Jobs.Running += b.Started
		s.Waits[waits.Prefetched] += int64(b.InFlight - b.Started)
	}
	s.Jobs.Scheduled = int(s.Waits.InPhase(waits.Scheduled))
	s.Jobs.Blocked = int(s.Waits.InPhase(waits.Blocked))
	s.Jobs.Runnable = int(s.Waits.InPhase(waits.Runnable))
}

// wantedSlots returns Stats.WantedSlots.
func (c *Controller) wantedSlots() int {
	c.limiter.estimateSlots(c.roster)
	horizon := c.now + c.cfg.WakeAhead
	// A key whose job has finished still needs its slot while that is being written.
	successors := min(c.jobs.backlog.KeyCounts().Successors, c.settler.settling)
	wanted := c.bindings.inFlight + c.jobs.backlog.WantedBy(horizon) + successors
	least := c.dispatcher.slotsForSuspect()
	for why, jobs := range c.jobs.parked {
		if demand := waits.Reason(why).Meaning().Demand; demand == waits.OneSlot {
			least = max(least, min(len(jobs), 1))
		} else if demand == waits.SlotNow {
			for j := range jobs {
				wanted += oneIf(j.Delayed() && j.Due() > horizon)
			}
		}
	}
	return min(max(wanted, least), c.dispatcher.slotLimit())
}

// Fullness returns when the queue last refused a new job, and why. The error is nil while it has room.
func (c *Controller) Fullness() (Now, error) { return c.writes.fullAt, c.writes.full }

// queueCause puts a lack of room last, because the other errors also stop stored jobs.
func (c *Controller) queueCause() error {
	return cmp.Or(c.ownership.explain(cmp.Or(c.loader.err, c.writes.err(), c.fetcher.err)), c.writes.full)
}

func (c *Controller) queueError() string {
	if err := c.queueCause(); err != nil {
		return err.Error()
	}
	return ""
}
