package promises

import (
	"fmt"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// The promises of this file are about failure jobs.

// hangGrace is how long after its timeout a handler keeps its failure job waiting.
const hangGrace = time.Minute

// related reports whether two runs belong to one job, or to one unique name. A replacement shares only
// the id with the job that it replaces: it has its own arguments, and may itself run beside a hung handler.
func related(a, b *run) bool { return a.call == b.call || a.sharesName(b.call) }

// hungAt reports whether a handler had run for so long at a time that nothing waited for it any more.
func (r *run) hungAt(at time.Time) bool {
	return at.Sub(r.beganAt) >= handlerTimeout+hangGrace && !r.endedAt.Before(r.beganAt.Add(handlerTimeout+hangGrace))
}

var _ = addPromise("A failure job never overlaps its job, or a job of that unique name.", noPair(func(_ *world, a, b *run) bool {
	excepted := b.isFailureJob && a.hungAt(b.beganAt)
	return a.isFailureJob != b.isFailureJob && related(a, b) && overlap(a, b) && !excepted
}))

var _ = addPromise("A failure job never starts after its job has succeeded.", noPair(func(_ *world, a, b *run) bool {
	follows := b.isFailureJob && a.job == b.job && a.succeeded() && a.ended < b.began && a.number >= b.number
	unreported := !a.confirmed.before(b.began)
	lostWithWorker := unreported && a.worker.killed.before(b.began)
	// The failure job of a hung handler is free to start, so it can cross the report of the success.
	crossed := unreported && a.hungAt(b.beganAt)
	return follows && !lostWithWorker && !crossed
}))

var _ = addPromise("A failure job never starts after a newer job of its unique name.", noPair(func(_ *world, a, b *run) bool {
	return b.isFailureJob && !a.isFailureJob && a.sharesName(b.call) && a.isNewerThan(b.call)
}))

var _ = addPromise("A dead letter gets its failure job, unless a newer call supersedes it.", eachCall(func(w *world, c *call) error {
	hasFailureTask := c.task == taskCharge || c.task == taskOnce
	stayedDead := c.state == queue.StatusDeadLettered || c.state == queue.StatusDropped
	if !hasFailureTask || !stayedDead || c.heir != nil || w.followed(c) {
		return nil
	}
	if w.ran(func(r *run) bool { return r.call == c && r.succeeded() }) { // its handler went on after the drop
		return nil
	}
	var lastRedrive tick
	if len(c.redrives) > 0 {
		lastRedrive = c.redrives[len(c.redrives)-1]
	}
	if !w.ran(func(r *run) bool { return r.call == c && r.isFailureJob && r.began > lastRedrive }) {
		return fmt.Errorf("%s has none", c)
	}
	return nil
}))

var _ = addPromise("A failure job has the key and the priority of its job.", func(w *world) error {
	return first(w.writes, func(stored write) error {
		c := w.calls[stored.number]
		if !stored.isFailureJob {
			return nil
		}
		hasDefaultKey := w.keyByType && c.key == ""
		wrongKey := stored.schedule.Key != c.key && !hasDefaultKey
		if got := stored.schedule; wrongKey || got.Priority != c.schedule.Priority {
			return fmt.Errorf("that of %s has the key %q and the priority %v", c, got.Key, got.Priority)
		}
		return nil
	})
})
