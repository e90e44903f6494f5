package delivery

import (
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/settings"
)

// This file carries an attempt's log and input from the Consumer to the job's history.

// recording is what a run collects for its settlement.
type recording struct {
	log   *history.Log // nil unless the flow keeps logs
	input history.Part
}

// record begins the run's recording, and returns StartHandler.Log. The worker supplies the input,
// because the producer may have unloaded it. It is copied now, because a handler may change it.
func (r *run) record(d *protocol.Delivery) *history.Log {
	if !d.History.Any() {
		return nil
	}
	r.recording = &recording{}
	if d.History.Logs {
		r.recording.log = &history.Log{}
	}
	if d.History.Inputs {
		r.recording.input = history.InputOf(d.Job.Headers, d.Job.Payload)
	}
	return r.recording.log
}

// addHistory adds the run's recording to its settlement.
func (r *run) addHistory(s *protocol.Settlement) {
	if r.recording == nil {
		return
	}
	s.History = &history.Parts{Log: r.recording.log.Part()}
	if s.Outcome == protocol.Confirmed {
		s.History.Input = r.recording.input
	}
}

// historySettings returns what the flow wants and its queue can keep.
func (e *env) historySettings() history.Settings {
	if !e.hasFeatures {
		return history.Settings{}
	}
	return e.cfg.History
}

// keptParts returns what is stored of a settlement's log and input.
func (s *settler) keptParts(now Now, j *job, m *protocol.Settlement) history.Parts {
	wanted := s.cfg.History
	budget, rate := &s.successAllowance, s.successRate()
	if m.Outcome != protocol.Confirmed {
		wanted.Inputs = false
		budget, rate = &s.failureAllowance, s.failureRate()
	}
	parts := wanted.Select(m.History)
	limit := rate.bytes
	if !j.onFirstTry(m) && !s.endsJob(j, m) {
		limit /= 2 // so that the retries of one task leave room for the failures of others
	}
	switch {
	case parts.Bytes() == 0: // nothing to keep, so nothing to charge
	case !s.writes.hasRoomForLog():
		s.dropHistory(now, &parts, history.NoMemory)
	case !budget.take(now, rate, parts.Bytes(), limit):
		s.dropHistory(now, &parts, history.OverAllowance)
	}
	return parts
}

// onFirstTry reports whether m is the job's first failure or first delay. The attempt's number cannot
// tell, because delays and excused failures do not raise it.
func (j *job) onFirstTry(m *protocol.Settlement) bool {
	failedBefore := j.Attempts+j.Uncounted > 0 || j.history != nil
	delayedAgain := m.Outcome == protocol.Delayed && j.Postponed
	return !failedBefore && !delayedAgain
}

// endsJob reports whether m, which is not applied yet, ends the job if it is counted.
func (s *settler) endsJob(j *job, m *protocol.Settlement) bool {
	if m.Outcome == protocol.Confirmed || m.Outcome == protocol.Rejected || j.cancel != notCancelled {
		return true
	}
	reached := func(limit int) bool { return limit > 0 && j.attempt() >= limit }
	atEarlierLimit := j.history != nil && s.onLastAttempt(j) // a timeout or crash may not repeat the task's limit
	return isFailure(m.Outcome) && (reached(s.cfg.MaxAttempts) || reached(int(m.MaxAttempts)) || atEarlierLimit)
}

// reportLossFor bridges the gaps between drops, so that the warning does not flap.
const reportLossFor = time.Minute

func (s *settler) dropHistory(now Now, parts *history.Parts, cause history.Loss) {
	parts.Drop(cause)
	s.historyLoss = cause
	s.reportLossUntil = now + reportLossFor
}

// allowanceBytes is the least size of an allowance.
const allowanceBytes = 256 << 20

// allowanceRate is the size of an allowance, and the time in which it regains that much.
type allowanceRate struct {
	bytes  float64
	window time.Duration
}

// successRate bounds only the deduplication window, because the oldest successes make room after it.
// A window can take twice the allowance: what was left of it, and what it regains.
func (e *env) successRate() allowanceRate {
	window := settings.PositiveOr(e.cfg.DeduplicationWindow, settings.DefaultDeduplicationWindow)
	return allowanceRate{bytes: float64(max(allowanceBytes, e.cfg.ExtendedWindow.MaxBytes/2)), window: window}
}

// failureRate bounds the longest time that logs may stay, because nothing removes those of unfinished jobs.
func (e *env) failureRate() allowanceRate {
	return allowanceRate{bytes: allowanceBytes, window: max(e.successRate().window, e.cfg.ExtendedWindow.MaxAge)}
}

// allowance is a token bucket for logs and inputs, because a queue on disk has no bound for them.
type allowance struct {
	used float64
	at   Now
}

// take may exceed the limit once, so that short logs cannot crowd out long ones.
func (a *allowance) take(now Now, rate allowanceRate, bytes int, limit float64) bool {
	a.used = max(0, a.used-rate.bytes*float64(now-a.at)/float64(rate.window))
	a.at = now
	if a.used >= limit {
		return false
	}
	a.used += float64(bytes)
	return true
}
