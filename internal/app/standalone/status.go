package standalone

import (
	"errors"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/jobs"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Status is one flow at one moment, as `-o json` prints it.
type Status struct {
	Time time.Time `json:"time"`
	Flow string    `json:"flow"`
	// State is Loading, Running, Suspended or Failed.
	State string `json:"state"`
	// Stored are jobs that no worker holds, InFlight those that one does.
	Stored   int `json:"stored"`
	InFlight int `json:"inFlight"`
	// Scheduled, Blocked, Runnable and Running count each job of Stored and InFlight once.
	Scheduled int `json:"scheduled"`
	Blocked   int `json:"blocked"`
	Runnable  int `json:"runnable"`
	Running   int `json:"running"`
	// BlockedKeys are the ordered keys whose jobs wait behind a dead letter.
	BlockedKeys int `json:"blockedKeys"`
	// PendingCallbacks are outcomes that the callback has not delivered. CallbackFailure says why not.
	PendingCallbacks int64  `json:"pendingCallbacks"`
	CallbackFailure  string `json:"callbackFailure,omitempty"`
	// Confirmed and Cancelled count from the start of this run.
	Confirmed   uint64 `json:"confirmed"`
	Cancelled   uint64 `json:"cancelled"`
	DeadLetters int64  `json:"deadLetters"`
	// Lost are the jobs that a Memory queue has forgotten at the ends of earlier runs, or that a
	// durable queue lost when it went back to an earlier state.
	Lost int64 `json:"lost"`
	// Redelivered counts the deliveries of this run that were not the first of their job.
	Redelivered uint64 `json:"redelivered"`
	// JobsPerSecond is the pace of confirmations over the last seconds.
	JobsPerSecond float64 `json:"jobsPerSecond"`
	// WorkersReady are those whose app answers, of Workers.
	WorkersReady int `json:"workersReady"`
	Workers      int `json:"workers"`
	// Message is what is wrong with the queue; empty while nothing is.
	Message string `json:"message,omitempty"`
	// Stall says why stored jobs do not move although the flow is running; empty while they do.
	Stall string `json:"stall,omitempty"`
	// QueueFormat is the version of the queue's stored format.
	QueueFormat uint64 `json:"queueFormat,omitempty"`
	// Sources are the flow's JobSources.
	Sources []SourceStatus `json:"sources,omitempty"`

	cursor int64 // of the store: it moves with each new job
	quiet  bool  // nothing is on its way to the queue
	// wantedSlots is above 0 while a job runs, or could start when the limits next allow it.
	wantedSlots int
}

const (
	stateLoading   = "Loading"
	stateRunning   = "Running"
	stateSuspended = "Suspended"
	stateFailed    = "Failed"
)

// statusOf translates the figures of a producer.
func statusOf(flow string, now time.Time, stats endpoint.ProducerStats) Status {
	s := Status{
		Time: now, Flow: flow, State: string(stats.Phase), Message: stats.QueueMessage, QueueFormat: stats.QueueFormat,
		Stored: stats.BacklogJobs + stats.DelayedJobs, InFlight: stats.InFlight,
		Confirmed: stats.Confirmed, DeadLetters: stats.DeadLetters, Lost: stats.LostVolatile, Redelivered: stats.Redelivered,
		Scheduled: stats.Jobs.Scheduled, Blocked: stats.Jobs.Blocked, Runnable: stats.Jobs.Runnable, Running: stats.Jobs.Running,
		BlockedKeys: stats.BlockedKeys, Cancelled: stats.Cancelled,
		cursor: stats.Cursor, quiet: stats.DirtyConfirms == 0, wantedSlots: stats.WantedSlots,
	}
	switch full := jobs.FullCause(stats); {
	case s.State != stateRunning:
	case stats.QueueFull:
		s.Message += "; new jobs are refused until there is room, stored ones go on"
	case full != nil: // a queue with room for small jobs only is rarely full when asked
		s.Message = full.Error() + "; new jobs were refused within the last minute"
	}
	switch {
	case stats.Failure != nil:
		s.State, s.Message = stateFailed, string(stats.Failure.Stage)+": "+stats.Failure.Cause.Error()
		if len(stats.Failures) == 0 {
			s.Message = "an earlier run failed, and the queue was not checked again: " + s.Message
		}
		if regressed, ok := errors.AsType[*queue.RegressedError](stats.Failure.Cause); ok {
			s.Lost += regressed.Lost()
		}
		if !errors.Is(stats.Failure.Cause, queue.ErrUnsupportedFormat) {
			s.Message += "; to load the queue again, change spec.recoverNonce in the manifest and restart"
		}
	case s.State == stateRunning && !stats.Intake.Dispatch:
		s.State = stateSuspended
	case s.State == stateRunning:
		s.Stall = stats.Stall
	}
	return s
}

// done says that nothing is left to do without a person: every job is settled and its callback
// delivered, or it is a dead letter or waits behind one. Scheduled and limited jobs are waited for.
func (s Status) done() bool {
	behindDeadLetters := s.BlockedKeys > 0 && s.Blocked == s.Stored && s.wantedSlots == 0
	return s.State == stateRunning && s.quiet && (s.Stored == 0 || behindDeadLetters) && s.InFlight == 0 && s.PendingCallbacks == 0 &&
		!slices.ContainsFunc(s.Sources, SourceStatus.pending)
}

// pace measures the rate of a counter over the last paceWindow.
type pace struct{ samples []sample }

type sample struct {
	at    time.Time
	count uint64
}

const paceWindow = 5 * time.Second

// add takes the counter in and returns its rate per second. A counter that went back begins anew.
func (p *pace) add(at time.Time, count uint64) float64 {
	if n := len(p.samples); n > 0 && count < p.samples[n-1].count {
		p.samples = nil
	}
	p.samples = append(p.samples, sample{at, count})
	for len(p.samples) > 2 && at.Sub(p.samples[1].at) >= paceWindow {
		p.samples = p.samples[1:]
	}
	first := p.samples[0]
	if elapsed := at.Sub(first.at).Seconds(); elapsed > 0 {
		return float64(count-first.count) / elapsed
	}
	return 0
}

// stillness notes since when nothing has been left to do.
type stillness struct {
	since   time.Time
	cursors map[string]int64
}

// after says whether all flows have been done or halted for patience, without a new job.
func (s *stillness) after(patience time.Duration, now time.Time, statuses []Status) bool {
	cursors, still := map[string]int64{}, true
	for _, status := range statuses {
		cursors[status.Flow] = status.cursor
		known, ok := s.cursors[status.Flow]
		still = still && (status.done() || status.State == stateFailed) && ok && known == status.cursor
	}
	s.cursors = cursors
	if !still {
		s.since = now
		return false
	}
	return now.Sub(s.since) >= patience
}
