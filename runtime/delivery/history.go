package delivery

import (
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/runtime/settings"
	"github.com/workpulling/workpulling/runtime/protocol"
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
	if !e.capabilities.Has(protocol.CanInspect) {
		return history.Settings{}
	}
	return e.cfg.History
}

// withHistory adds a settlement's log and input to the output that is stored with its attempt.
func (s *settler) withHistory(now Now, answer protocol.Output, m *protocol.Settlement) protocol.Output {
	wanted := s.cfg.History
	budget := &s.successAllowance
	if m.Outcome != protocol.Confirmed {
		wanted.Inputs = false
		budget = &s.failureAllowance
	}
	parts := wanted.Select(m.History)
	window := settings.PositiveOr(s.cfg.DeduplicationWindow, settings.DefaultDeduplicationWindow)
	if !s.writes.hasRoomForLog() {
		parts.Drop(history.NoMemory)
	} else if !budget.take(now, window, parts.Bytes()) {
		parts.Drop(history.OverAllowance)
	}
	return protocol.Output(history.Pack(history.Output(answer), parts))
}

// allowanceBytes is the size of an allowance, and what it regains in one deduplication window.
const allowanceBytes = 256 << 20

// allowance is a token bucket for logs and inputs, because a queue on disk has no bound for them.
type allowance struct {
	used float64
	at   Now
}

// take may overdraw the allowance once, so that short logs cannot crowd out long ones.
func (a *allowance) take(now Now, window time.Duration, bytes int) bool {
	a.used = max(0, a.used-allowanceBytes*float64(now-a.at)/float64(window))
	a.at = now
	if a.used >= allowanceBytes {
		return false
	}
	a.used += float64(bytes)
	return true
}
