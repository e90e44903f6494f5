package delivery

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

const (
	// recallAfter is how long a job may wait at a busy worker while another has a free slot. Short
	// jobs start before that, so prefetching still pays for them.
	recallAfter = 100 * time.Millisecond
	// recallEvery bounds how often every binding is checked.
	recallEvery = 50 * time.Millisecond
)

// recall asks busy workers to hand back waiting jobs when others have free slots and the backlog
// has nothing for them (B-109). A suspended flow recalls all of them, and a paced one those that will
// not start soon.
func (d *dispatcher) recall(now Now) {
	if d.roster.queuingCount == 0 || d.recallTimer.armed() {
		return
	}
	starving := d.roster.idleCount > 0 && (d.jobs.backlog.Counts().Runnable == 0 || d.limitReached(now) != waits.Slot)
	if d.enabled && !starving && !d.pacer.active() {
		return
	}
	d.timers.set(d.recallTimer, now+recallEvery)
	if !d.enabled {
		d.recallAll(now)
		return
	}
	if d.pacer.active() {
		d.recallOvertaken(now)
	}
	if starving {
		d.recallForIdle(now)
	}
}

// recallOvertaken takes back the jobs that will not start soon, so that others can overtake them.
func (d *dispatcher) recallOvertaken(now Now) {
	for _, b := range d.roster.ring {
		if !b.queuing || b.conn == nil || now < b.recalledAt+recallAfter {
			continue
		}
		oldest, n := b.waitingJobs(b.queueLength())
		if n == 0 || now-oldest.sentAt < recallAfter && d.pacer.lookahead(now, b) > 0 {
			continue
		}
		outranked := oldest.Priority != protocol.PriorityHigh && !oldest.recalled && d.jobs.backlog.HasHigh()
		if outranked || d.startWithin(oldest) == tooLate {
			oldest.recalled = true
		} else {
			n -= b.standby()
		}
		if n > 0 {
			b.recalledAt = now
			d.pacer.recalled()
			d.toWorker(b.conn.conn, handBack(b, n))
		}
	}
}

func (d *dispatcher) recallForIdle(now Now) {
	var idle []*binding
	slots := 0
	for _, b := range d.roster.ring {
		if b.idle {
			idle = append(idle, b)
			slots += min(b.free, b.idleSlots())
		}
	}
	for _, b := range d.roster.ring {
		if slots <= 0 {
			return
		}
		if !b.queuing || b.conn == nil || now < b.recalledAt+recallAfter {
			continue
		}
		if n := d.recallCount(now, b, idle, slots); n > 0 {
			b.recalledAt = now
			slots -= n
			d.toWorker(b.conn.conn, handBack(b, n))
		}
	}
}

func (d *dispatcher) recallAll(now Now) {
	for _, b := range d.roster.ring {
		if n := b.unstarted(); b.queuing && n > 0 && b.conn != nil && now >= b.recalledAt+recallAfter {
			b.recalledAt = now
			d.toWorker(b.conn.conn, handBack(b, n))
		}
	}
}

// recallCount returns how many of its newest jobs b has to hand back for the idle workers to fill
// their free slots and get a fair share. It is 0 until a job has waited for recallAfter.
func (d *dispatcher) recallCount(now Now, b *binding, idle []*binding, slots int) int {
	waiting := -b.idleSlots()
	all := slots + b.usableSlots()
	share := max(slots, (waiting*slots+all-1)/all)
	count := 0
	overdue := false
	for seq, seen := b.current, 0; seq > max(b.started, b.watermark()) && seen < waiting; seq-- {
		j := b.slots.At(seq)
		if j == nil || j.place != bound {
			continue
		}
		seen++
		overdue = now-j.sentAt >= recallAfter
		if share > 0 && slices.ContainsFunc(idle, func(to *binding) bool { return d.accepts(to, j) }) {
			share--
			count = seen
		}
	}
	if !overdue {
		return 0
	}
	return count
}
