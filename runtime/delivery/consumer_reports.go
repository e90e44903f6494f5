package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// progressInterval is the least time between two progress reports of one job.
	progressInterval = time.Second
	// checkpointTimeout is how long a handler waits for the answer to a checkpoint at most. It covers
	// a restart or takeover of the producer.
	checkpointTimeout = 30 * time.Second
)

// reports holds what a running handler has said and the controller may still need to hear.
type reports struct {
	timer *timer

	progress       *protocol.Progress // the latest
	progressUnsent bool
	nextProgress   Now

	checkpoint     []byte
	checkpointID   uint64 // 0 unless a checkpoint is unanswered
	nextCheckpoint Now
	giveUpAt       Now
}

func (c *Consumer) reportsOf(r *run) *reports {
	if r.reports == nil {
		r.reports = &reports{timer: newTimer(func(now Now) { c.sendReports(now, r) })}
	}
	return r.reports
}

func (c *Consumer) noteProgress(now Now, r *run, ev HandlerProgress) {
	if r.abandoned {
		return
	}
	p := c.reportsOf(r)
	progress := ev.Progress.Clip()
	if p.progress != nil && ev.KeepPercent {
		progress.Percent = p.progress.Percent
	}
	if p.progress != nil && ev.KeepMessage {
		progress.Message = p.progress.Message
	}
	p.progress, p.progressUnsent = &progress, true
	c.sendReports(now, r)
}

func (c *Consumer) saveCheckpoint(now Now, r *run, data []byte) {
	if r.abandoned {
		c.emit(CheckpointAnswered{Run: r.id, Code: protocol.RefusedFenced})
		return
	}
	p := c.reportsOf(r)
	if p.checkpointID == 0 {
		p.giveUpAt = now + checkpointTimeout
	}
	delete(c.checkpoints, p.checkpointID)
	c.group.lastCheckpoint++
	p.checkpoint, p.checkpointID, p.nextCheckpoint = data, c.group.lastCheckpoint, now
	c.checkpoints[p.checkpointID] = r
	c.sendReports(now, r)
}

// repeatReports tells a controller that may be a new one what the handler has said so far.
func (c *Consumer) repeatReports(now Now, r *run) {
	if p := r.reports; p != nil {
		p.progressUnsent, p.nextCheckpoint = p.progress != nil, now
		c.sendReports(now, r)
	}
}

// sendReports sends what is due, answers a checkpoint that cannot be stored, and sets the timer.
func (c *Consumer) sendReports(now Now, r *run) {
	p, reg := r.reports, &c.registration
	answered := c.bound() && c.connected && !reg.unanswered
	switch {
	case p.checkpointID == 0:
	case !reg.capabilities.Has(protocol.CanCheckpoint):
		c.answerCheckpoint(r, protocol.RefusedUnsupported)
	case answered && r.entry == nil: // the controller has not adopted the job
		c.answerCheckpoint(r, protocol.RefusedFenced)
	case now >= p.giveUpAt:
		c.answerCheckpoint(r, protocol.RefusedUnavailable)
	}
	c.timers.stop(p.timer)
	wakeBy := func(at Now) {
		if !p.timer.armed() || at < p.timer.at {
			c.timers.set(p.timer, at)
		}
	}
	if p.checkpointID != 0 {
		wakeBy(p.giveUpAt)
	}
	if !answered || r.entry == nil || reg.capabilities&(protocol.CanCheckpoint|protocol.CanInspect) == 0 {
		return // repeatReports follows the next registration
	}
	d := &r.entry.delivery
	m := protocol.JobReport{BindingRef: reg.ref, WorkerSeq: d.WorkerSeq, MessageID: r.messageID, Attempt: d.Attempt}
	if p.progressUnsent && now >= p.nextProgress {
		m.Progress, p.progressUnsent, p.nextProgress = p.progress, false, now+progressInterval
	}
	if p.checkpointID != 0 && now >= p.nextCheckpoint {
		m.CheckpointID, m.Checkpoint, p.nextCheckpoint = p.checkpointID, p.checkpoint, now+c.cfg.ResendInterval
	}
	if m.Progress != nil || m.CheckpointID != 0 {
		c.send(m)
	}
	if p.progressUnsent {
		wakeBy(p.nextProgress)
	}
	if p.checkpointID != 0 {
		wakeBy(p.nextCheckpoint)
	}
}

func (c *Consumer) answerCheckpoint(r *run, code protocol.RefusalCode) {
	p := r.reports
	delete(c.checkpoints, p.checkpointID)
	p.checkpoint, p.checkpointID = nil, 0
	c.emit(CheckpointAnswered{Run: r.id, Code: code})
}

// endReports stops reporting for an attempt that has ended or is abandoned.
func (c *Consumer) endReports(r *run) {
	if r.reports == nil {
		return
	}
	if r.reports.checkpointID != 0 {
		c.answerCheckpoint(r, protocol.RefusedFenced)
	}
	c.timers.stop(r.reports.timer)
	r.reports = nil
}
