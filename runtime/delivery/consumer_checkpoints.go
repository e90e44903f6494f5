package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// checkpointTimeout is how long a handler waits for the answer to a checkpoint at most. It covers
	// a restart or takeover of the producer.
	checkpointTimeout = 30 * time.Second
	// waitForStore is how long an outcome waits for a checkpoint that a live controller does not
	// store. The controller then has a copy, which it gives to the next attempt.
	waitForStore = 10 * time.Second
	// waitForProducer is how long an outcome waits for any controller. It takes a slot meanwhile,
	// which the worker's other flows may need.
	waitForProducer = 5 * time.Minute
)

// unstoredCheckpoint is the newest checkpoint of a run, until it is stored or given up.
type unstoredCheckpoint struct {
	data   []byte
	sentID uint64 // of the latest report, or 0
	unsent bool   // data is newer than that report
	sendAt Now
	// since is when the store fell behind the handler.
	since Now
	// queued says that it is kept after its callers have stopped waiting.
	queued bool
	// saveWait and queueWait are those of the unanswered SaveCheckpoint and QueueCheckpoint events.
	saveWait, queueWait checkpointWait
}

type checkpointWait struct {
	open  bool
	until Now
}

// deferredOutcome is the answer of a handler whose queued checkpoint is not stored. A settlement would
// fence that checkpoint, so the job stays running, and a new controller adopts it.
type deferredOutcome struct {
	done    HandlerDone
	endedAt Now
	// offeredAt is since when the current controller has been offered the checkpoint.
	offeredAt Now
}

// replaceCheckpoint makes data the run's newest checkpoint. It returns nil after a refusal.
func (c *Consumer) replaceCheckpoint(now Now, r *run, data []byte) *unstoredCheckpoint {
	if r.abandoned {
		c.emit(CheckpointAnswered{Run: r.id, Code: protocol.RefusedFenced})
		return nil
	}
	p := c.reportsOf(r)
	if p.checkpoint == nil {
		p.checkpoint = &unstoredCheckpoint{since: now, sendAt: now}
	}
	p.checkpoint.data = data
	p.checkpoint.unsent = true
	return p.checkpoint
}

func (c *Consumer) saveCheckpoint(now Now, r *run, data []byte) {
	u := c.replaceCheckpoint(now, r, data)
	if u == nil {
		return
	}
	if !u.saveWait.open {
		u.saveWait = checkpointWait{open: true, until: now + checkpointTimeout}
	}
	u.sendAt = now
	c.sendReports(now, r)
}

// queueCheckpoint leaves sendAt alone, so a handler that never waits cannot flood the stream.
func (c *Consumer) queueCheckpoint(now Now, r *run, ev QueueCheckpoint) {
	u := c.replaceCheckpoint(now, r, ev.Data)
	if u == nil {
		return
	}
	until := u.since + min(ev.Wait, checkpointTimeout)
	if !u.queueWait.open || until < u.queueWait.until {
		u.queueWait = checkpointWait{open: true, until: until}
	}
	u.queued = true
	c.sendReports(now, r)
}

// reviewCheckpoint refuses a checkpoint that cannot be stored, and ends the waits that are over.
func (c *Consumer) reviewCheckpoint(now Now, r *run) {
	u := r.reports.checkpoint
	switch {
	case u == nil:
		return
	case !c.registration.capabilities.Has(protocol.CanCheckpoint):
		c.endCheckpoint(now, r, protocol.RefusedUnsupported)
		return
	case len(u.data) > protocol.BaseCheckpointBytes && !c.registration.capabilities.Has(protocol.CanStoreLargeCheckpoints):
		c.endCheckpoint(now, r, protocol.RefusedInvalid)
		return
	case c.canReport() && r.entry == nil: // the controller has not adopted the job
		c.endCheckpoint(now, r, protocol.RefusedFenced)
		return
	}
	timedOut := u.saveWait.open && now >= u.saveWait.until
	if timedOut && !u.queued {
		c.endCheckpoint(now, r, protocol.RefusedUnavailable)
		return
	}
	storeAway := timedOut || now >= u.queueWait.until || !c.canReport()
	if u.queueWait.open && storeAway {
		u.queueWait.open = false
		c.emit(CheckpointPending{Run: r.id})
	}
	if timedOut {
		u.saveWait.open = false
		c.emit(CheckpointAnswered{Run: r.id, Code: protocol.RefusedUnavailable})
	}
	if r.outcome != nil && c.canReport() && c.heard >= r.outcome.offeredAt+waitForStore {
		c.endCheckpoint(now, r, protocol.RefusedUnavailable)
	}
}

// addCheckpoint puts the run's checkpoint into a report.
func (c *Consumer) addCheckpoint(now Now, r *run, m *protocol.JobReport) {
	u := r.reports.checkpoint
	if u.unsent {
		delete(c.checkpoints, u.sentID)
		c.group.lastCheckpoint++
		u.sentID = c.group.lastCheckpoint
		u.unsent = false
		c.checkpoints[u.sentID] = r
	}
	m.CheckpointID, m.Checkpoint = u.sentID, u.data
	u.sendAt = now + c.cfg.ResendInterval
}

// checkpointAcknowledged takes the controller's answer to the run's latest report.
func (c *Consumer) checkpointAcknowledged(now Now, r *run, code protocol.RefusalCode) {
	u := r.reports.checkpoint
	if !u.unsent {
		c.endCheckpoint(now, r, code)
		return
	}
	u.since = now
	c.flushCheckpoint(now, r)
}

// flushCheckpoint sends a checkpoint that waits for the answer to an earlier one.
func (c *Consumer) flushCheckpoint(now Now, r *run) {
	if u := r.queuedCheckpoint(); u != nil && u.unsent {
		u.sendAt = now
		c.sendReports(now, r)
	}
}

func (r *run) queuedCheckpoint() *unstoredCheckpoint {
	if p := r.reports; p != nil && p.checkpoint != nil && p.checkpoint.queued {
		return p.checkpoint
	}
	return nil
}

// endCheckpoint forgets the run's checkpoint, answers its callers, and lets a held outcome go.
func (c *Consumer) endCheckpoint(now Now, r *run, code protocol.RefusalCode) {
	u := r.reports.checkpoint
	r.reports.checkpoint = nil
	delete(c.checkpoints, u.sentID)
	if u.saveWait.open || u.queueWait.open {
		c.emit(CheckpointAnswered{Run: r.id, Code: code})
	} else if u.queued && code != "" {
		c.emit(CheckpointDropped{Flow: c.flow, MessageID: r.messageID, Code: code})
	}
	if r.outcome != nil {
		c.timers.set(r.timeout, now)
	}
}

// deferOutcome reports whether a handler's answer has to wait for its queued checkpoint. The run's
// timeout then calls releaseOutcome.
func (c *Consumer) deferOutcome(now Now, r *run, done *HandlerDone) bool {
	u := r.queuedCheckpoint()
	if u == nil {
		return false
	}
	if done.Outcome == protocol.Confirmed || r.cancelled {
		u.queued = false // no attempt follows
		return false
	}
	r.outcome = &deferredOutcome{done: *done, endedAt: now, offeredAt: now}
	c.timers.set(r.timeout, now+waitForProducer)
	c.flushCheckpoint(now, r)
	return true
}

func (c *Consumer) releaseOutcome(now Now, r *run) {
	if r.queuedCheckpoint() != nil {
		if c.group.draining && !r.cancelled { // no job needs the slot, and the drain has a deadline
			c.timers.set(r.timeout, now+waitForProducer)
			return
		}
		c.endCheckpoint(now, r, protocol.RefusedUnavailable)
	}
	c.settleRun(now, r, r.outcome.done, r.outcome.endedAt)
}
