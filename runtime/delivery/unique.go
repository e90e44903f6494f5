package delivery

import (
	"cmp"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// WaitingUnique describes the job that a unique submission can merge into or replace.
type WaitingUnique struct {
	StoreSeq int64
	// Job has no payload unless that is in memory.
	Job protocol.Job
	// NotBefore is zero if the job is due.
	NotBefore time.Time
	// Undelivered says that no worker has ever received the job. On a shared queue, that holds only
	// while Epoch is the latest.
	Undelivered bool
	Epoch       queue.Epoch
}

// WaitingUnique returns the newest job of a unique name, unless it may be running or can end without a start.
func (c *Controller) WaitingUnique(name protocol.KeyHash) (WaitingUnique, bool) {
	if c.phase != PhaseRunning {
		return WaitingUnique{}, false
	}
	j := c.jobs.backlog.Newest(name)
	if j == nil || j.cancel != notCancelled || j.Expires != 0 || c.barrier.mayBeClaimed(j) {
		return WaitingUnique{}, false
	}
	// A worker that once had the job may still report its success, even after a recall.
	waiting := WaitingUnique{StoreSeq: j.Seq, Job: j.Body, Undelivered: !j.dispatched && !j.Reloaded, Epoch: c.epoch}
	if j.Delayed() {
		waiting.NotBefore = c.wall(j.Due())
	}
	return waiting, true
}

// mergedSchedule gives a submission the place of the waiting job that it replaces, the earlier start and
// the higher priority.
func (e *env) mergedSchedule(waiting *job, schedule protocol.Schedule) *protocol.Schedule {
	schedule.Place = cmp.Or(waiting.Place, waiting.Seq)
	if waiting.Priority == protocol.PriorityHigh || schedule.Priority == protocol.PriorityLow {
		schedule.Priority = waiting.Priority
	}
	if due := e.wall(waiting.Due()); !waiting.Delayed() {
		schedule.NotBefore = time.Time{}
	} else if due.Before(schedule.NotBefore) {
		schedule.NotBefore = due
	}
	return &schedule
}
