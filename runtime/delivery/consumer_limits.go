package delivery

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// TaskLimits are what a handler declares as an attempt starts. A field that is 0 keeps the value of the
// flow or the pool. The worker applies the timeout, and sends the rest only with a failure.
type TaskLimits struct {
	// MaxAttempts can only lower the flow's limit.
	MaxAttempts int32
	// Timeout counts from the start of the attempt. One above the pool's is an extension.
	Timeout time.Duration
	Backoff protocol.Backoff
}

// DeclareLimits replaces the limits of a running handler. Act must follow, as after Take. It returns a
// warning if the timeout is above the pool's, and false if the attempt is over.
func (g *ConsumerGroup) DeclareLimits(now Now, id RunID, limits TaskLimits) (warning string, ok bool) {
	r := g.run(id)
	if r == nil || r.abandoned {
		return "", false
	}
	first := r.declared == nil
	r.declared = &limits
	if first && r.declaresLongerTimeout() && r.outcome == nil {
		r.consumer.extendTimeout(r.startedAt, r, limits.Timeout)
		r.taskTimeout = r.extended
	}
	deadline := r.startedAt + min(limits.Timeout, math.MaxInt64-r.startedAt)
	sooner := !r.timeout.armed() || deadline < r.timeout.at
	if limits.Timeout > 0 && sooner && !r.extended {
		r.taskTimeout = true
		r.forced = false // the timeout now comes before a forced cancellation
		g.timers.set(r.timeout, max(now, deadline))
	}
	if r.declaresLongerTimeout() {
		warning = fmt.Sprintf("the task's timeout of %v is above the pool's %v, so a node drain can cut its jobs off; "+
			"to let them finish, raise timeoutSeconds under spec.handler of the pool", limits.Timeout, r.limit)
	}
	return warning, true
}

func (c *Consumer) restartTimeout(now Now, r *run) {
	hasBegun := r.declared != nil || r.extended || r.outcome != nil
	if hasBegun || r.abandoned || r.cancelled {
		return
	}
	r.startedAt = now
	if r.timeout.armed() {
		c.timers.set(r.timeout, now+r.limit)
	}
}

func (r *run) declaresLongerTimeout() bool { return r.limit > 0 && r.declared.Timeout > r.limit }

// timeoutReason says whose timeout the handler has just passed.
func (r *run) timeoutReason() string {
	allowed := (r.timeout.at - r.startedAt).Round(time.Millisecond).String()
	if r.taskTimeout {
		return "the handler ran past its task's timeout of " + allowed
	}
	return "the handler ran past its timeout of " + allowed
}

// minTaskGrace gives a handler with a very short timeout the time to notice it, and so avoid a restart.
const minTaskGrace = 5 * time.Second

// beginGrace starts the time that an abandoned handler has to stop.
func (c *Consumer) beginGrace(now Now, r *run) {
	r.graceUntil = now + HangGrace(r.limit)
	if r.taskTimeout {
		r.graceUntil = max(r.graceUntil, now+minTaskGrace)
	}
	c.timers.set(r.timeout, r.nextGraceCheck(now))
}

// checkGrace ends the grace early if no other job runs. A restart then interrupts nothing, whereas
// beside a long job it would keep the worker's free slots idle.
func (c *Consumer) checkGrace(now Now, r *run) {
	othersRun := c.running.len() > c.running.abandoned
	if othersRun && now < r.graceUntil && !r.forced {
		c.timers.set(r.timeout, r.nextGraceCheck(now))
		return
	}
	c.markOverdue(r)
}

func (r *run) nextGraceCheck(now Now) Now {
	if r.taskTimeout {
		return min(r.graceUntil, now+max(r.declared.Timeout, minTaskGrace))
	}
	return r.graceUntil
}

// addLimits completes the settlement of a failure or a timeout. That of a shared crash has no limits,
// because older producers would apply them.
func (r *run) addLimits(s *protocol.Settlement) {
	s.SharedCrash = r.sharedCrash && s.Interrupted
	if r.declared == nil || s.SharedCrash {
		return
	}
	s.MaxAttempts = cmp.Or(s.MaxAttempts, r.declared.MaxAttempts)
	if r.declared.Backoff != (protocol.Backoff{}) {
		s.Backoff = &r.declared.Backoff
	}
}

// noteCrash records that a handler has ended with its app. Broken connections are noticed one by one,
// so the last of the current runs would otherwise seem to have been alone.
func (r *running) noteCrash() { r.lastAtCrash = r.last }

// crashedAlone reports whether no other handler can have caused the crash that has interrupted a run.
func (r *running) crashedAlone(interrupted *run) bool {
	for _, other := range r.byRun {
		if other != interrupted && other.outcome == nil {
			return false
		}
	}
	return interrupted.id > r.lastAtCrash
}
