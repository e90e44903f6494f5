package delivery

import (
	"cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// loaded begins a session if the load succeeded and what it found can be right.
func (c *Controller) loaded(now Now, ev Loaded) {
	if !c.loader.answered(now, ev) {
		return
	}
	rows := ev.Packed
	if rows == nil {
		rows = c.NewPackedRows()
		rows.SetTasks(ev.Tasks)
		for _, row := range ev.Rows {
			rows.Add(row)
		}
	}
	if err := cmp.Or(rows.check(ev), c.regression.checkLoad(ev)); err != nil {
		c.fail(StageLoad, err)
		return
	}
	alone := ev.Epoch == c.epoch+1 // nobody else has loaded the queue since
	c.epoch = ev.Epoch
	c.cursor = ev.State.Cursor
	c.hasFeatures = !ev.Plain
	c.phase = PhaseRunning
	c.session = c.random.ID()
	c.tickets.rekey(ev.State.Secret)
	c.loader.beginSession()
	c.ownership.beginSession(c.loader.sentAt)
	c.regression.beginSession()
	c.members.loaded(ev.State.Workers)
	c.fetcher.beginSession()
	c.recovery.restore(now, rows, ev.State, alone)
	c.table.setMerged(rows.table)
	c.table.changed = true
	c.limiter.beginSession(rows.numbering)
	c.classifier.beginSession()
	c.hung.beginSession()
	c.barrier.beginSession(now, ev.State.Workers, c.pods)
	c.intake.beginSession()
	c.streams.answerWaiting(now)
}

// reload ends the session and loads the queue under the next epoch. No stored job is lost, and
// endpoints and workers keep their streams (B-232).
func (c *Controller) reload(now Now) {
	c.phase = PhaseLoading
	c.session = ""
	c.barrier.endSession(c.roster.ring)
	for c.roster.len() > 0 {
		b := c.roster.ring[0]
		c.bindings.tellEnded(b, protocol.RefusedUnavailable, "the producer reloads its queue", 0)
		c.settler.unbind(now, b, kept)
	}
	c.settler.undoReplacements() // the load shows which of them were written
	c.intake.endSession(now)
	c.causes.releaseAll()
	c.writes.endSession()
	c.loader.load()
}
