package delivery

import (
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
)

// settlementState tracks failing writes of settlements (B-233).
//
// A failing batch is repeated forever, with growing waits. After IsolateConfirmAfter it is halved
// until the rows that fail stand alone. Those are isolated and retried one by one, and the others
// are written.
type settlementState struct {
	failing  bool
	since    Now
	tries    int
	err      error
	withheld bool // no credit is granted while so many tries have failed
	retryAt  *timer
	segments [][]settleOp // of the search, last first; empty outside one

	lone      container.Deque[settleOp] // the isolated settlements
	isolated  int                       // those in lone, and the one in flight
	loneAt    *timer
	loneTries int
}

// healthy reports whether settlements may share a batch with handshake operations.
func (s *settlementState) healthy() bool {
	return !s.failing && (s.lone.Len() == 0 || s.loneAt.armed())
}

// due reports whether a batch of settlements should go now.
func (s *settlementState) due() bool {
	if s.failing {
		return !s.retryAt.armed()
	}
	return s.lone.Len() > 0 && !s.loneAt.armed()
}

// suspect begins to write settlements apart. It sets no pause, because it is not known yet which
// kind of operation failed.
func (s *settlementState) suspect(now Now) {
	if !s.failing {
		s.failing = true
		s.since = now
		s.tries = 0
	}
}

// nextSegment takes the next part of the search, without the writes that are no longer needed.
func (s *settlementState) nextSegment() (segment []settleOp) {
	for len(segment) == 0 && len(s.segments) > 0 {
		last := len(s.segments) - 1
		segment = slices.DeleteFunc(s.segments[last], func(op settleOp) bool { return !op.current() })
		s.segments = s.segments[:last]
	}
	return segment
}

// withholdsCredit reports whether settlements have failed too often for new jobs to be taken.
func (w *writeBatcher) withholdsCredit() bool { return w.settlement.withheld }

// nextSettlements returns the next batch that has only settlements.
func (w *writeBatcher) nextSettlements() batch {
	s := &w.settlement
	if s.failing && s.retryAt.armed() {
		return batch{}
	}
	if segment := s.nextSegment(); len(segment) > 0 {
		return batch{settles: segment, probe: true}
	}
	for !s.failing && !s.loneAt.armed() && s.lone.Len() > 0 {
		op := s.lone.Pop()
		if op.current() {
			return batch{settles: []settleOp{op}, lone: true}
		}
		s.isolated--
	}
	return batch{settles: w.takeSettles(w.limit().rows)}
}

func (w *writeBatcher) settlementsWritten(b batch) {
	s := &w.settlement
	switch {
	case b.lone:
		s.loneTries = 0 // the store takes such rows again: the other isolated ones follow at once
		s.isolated = s.lone.Len()
		if s.lone.Len() == 0 && !s.failing {
			s.err = nil
		}
	case !b.probe || len(s.segments) == 0:
		w.stopFailing()
		s.err = nil
	}
}

// stopFailing ends a streak of failures and leaves the error to the caller.
func (w *writeBatcher) stopFailing() {
	s := &w.settlement
	s.failing = false
	s.tries = 0
	s.withheld = false
	w.timers.stop(s.retryAt)
}

// settlementsGone reports whether settlements count as failing although none is left to write: a
// reload may find that what failed was written after all.
func (w *writeBatcher) settlementsGone() bool {
	return w.settlement.failing && w.settles.Len()+len(w.settlement.segments) == 0
}

// forgetFailures ends a streak of failures that no write can end. Otherwise credit would be withheld forever.
func (w *writeBatcher) forgetFailures() {
	w.stopFailing()
	if w.settlement.lone.Len() == 0 { // the error stays visible while a row is isolated
		w.settlement.err = nil
	}
}

// settlementsFailed schedules the retry of a batch of settlements. If that isolates the end of a
// job, it returns the job.
func (w *writeBatcher) settlementsFailed(now Now, b batch, err error) (isolated *job) {
	s := &w.settlement
	s.err = err
	if b.lone {
		w.retryAlone(now, b.settles[0])
		return nil
	}
	s.suspect(now)
	s.tries++
	s.withheld = s.withheld || s.tries >= w.cfg.QueueAttempts
	soon := now + w.cfg.QueueBackoff
	if b.probe || now-s.since >= w.cfg.IsolateConfirmAfter {
		isolated = w.split(now, b.settles)
		w.timers.set(s.retryAt, soon)
		return isolated
	}
	w.putBack(b.settles)
	w.timers.set(s.retryAt, min(now+w.queueBackoff(s.tries), max(soon, s.since+w.cfg.IsolateConfirmAfter)))
	return nil
}

// split halves a segment that failed, or isolates its only settlement.
func (w *writeBatcher) split(now Now, ops []settleOp) (isolated *job) {
	s := &w.settlement
	for _, op := range ops {
		op.renew()
	}
	if half := len(ops) / 2; half > 0 {
		s.segments = append(s.segments, slices.Clone(ops[half:]), slices.Clone(ops[:half]))
		return nil
	}
	w.retryAlone(now, ops[0])
	s.isolated = s.lone.Len()
	if len(s.segments) == 0 {
		w.stopFailing()
	}
	if ops[0].end {
		return ops[0].job
	}
	return nil
}

func (w *writeBatcher) retryAlone(now Now, op settleOp) {
	s := &w.settlement
	s.lone.Push(op)
	s.loneTries++
	w.timers.set(s.loneAt, now+w.queueBackoff(s.loneTries+6))
}
