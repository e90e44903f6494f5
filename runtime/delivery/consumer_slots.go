package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// HangGrace returns how long after its timeout a handler may still answer before it counts as hung.
func HangGrace(handlerTimeout time.Duration) time.Duration { return min(handlerTimeout, MaxHangGrace) }

// MaxHangGrace is how long after its timeout a failure job waits for a handler.
const MaxHangGrace = time.Minute

// slots returns the worker's handler slots as this flow's controller needs to know them.
func (c *Consumer) slots() protocol.Slots {
	g := c.group
	return c.withBudget(protocol.Slots{
		Total: c.cfg.Concurrency, Hung: c.running.abandoned, HangPolicy: c.cfg.HangPolicy,
		Shared: c.running.len() - c.running.abandoned - (c.runs - c.detached),
		Closed: g.closed(), RestartWanted: g.restartWanted(), Terminating: g.terminating, Replace: g.replaceCause(),
	})
}

// reportSlots sends a change that no other message carried. Shared changes with every job of
// another flow, so it waits for startReport, and so does the arrival of small jobs.
func (c *Consumer) reportSlots(now Now) {
	slots := c.slots()
	if slots == c.reportedSlots || !c.bound() || !c.connected || c.registration.unanswered {
		return
	}
	if c.unreportedBytes < reportReceivedBytes {
		slots.ReceivedSeq = c.reportedSlots.ReceivedSeq
	}
	if slots.Shared = c.reportedSlots.Shared; slots != c.reportedSlots {
		c.sendHeartbeat(now)
	} else if !c.startedTimer.armed() {
		c.timers.set(c.startedTimer, now+startReport)
	}
}

// hung counts the flow's handlers that are past their timeout. An orphan may be healthy, so it does
// not count.
func (c *Consumer) hung() (n int) {
	if c.running.abandoned == 0 {
		return 0
	}
	for _, r := range c.running.byRun {
		n += oneIf(r.consumer == c && r.abandoned && !r.orphan)
	}
	return n
}

// abandonedHandlers lists what hung counts, for a registration.
func (c *Consumer) abandonedHandlers() (handlers []protocol.AbandonedHandler) {
	for _, r := range c.running.ordered() {
		if r.consumer != c || !r.abandoned || r.orphan {
			continue
		}
		h := protocol.AbandonedHandler{StoreSeq: r.identity.storeSeq}
		if r.locks != nil {
			h.Locks = *r.locks
		}
		handlers = append(handlers, h)
	}
	return handlers[:min(len(handlers), protocol.MaxFlowControlWindow)]
}

// markOverdue notes that an abandoned handler has not answered within its grace period.
func (c *Consumer) markOverdue(r *run) {
	r.overdue = true
	c.running.overdue++
	c.emit(HandlerHung{Flow: c.flow, MessageID: r.messageID})
}

// awaitingRestart counts the handlers that only a restart of the app will end.
func (g *ConsumerGroup) awaitingRestart() int {
	if !g.cfg.RestartHung {
		return 0
	}
	return g.running.overdue
}

// blocked reports whether abandoned handlers keep the worker from starting any job.
func (g *ConsumerGroup) blocked() bool {
	return g.running.abandoned >= g.cfg.Concurrency || g.awaitingRestart() > 0
}

// restartWanted reports whether the app has a hung handler and none whose answer still counts.
func (g *ConsumerGroup) restartWanted() bool {
	return g.awaitingRestart() > 0 && g.running.len() == g.running.abandoned
}
