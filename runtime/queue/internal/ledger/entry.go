package ledger

import (
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Status says where a job stands. The values are part of the on-disk format of queue/local: never renumber them.
type Status uint8

// An entry starts as Stored, and may move to DeadLettered and back by a redrive. Confirmed, Dropped
// and Cancelled are final.
const (
	Stored       Status = 1
	DeadLettered Status = 2
	Confirmed    Status = 3
	Dropped      Status = 4
	Cancelled    Status = 5
)

// String is the value of queue.JobState.Status.
func (s Status) String() string {
	switch s {
	case Stored:
		return queue.StatusStored
	case DeadLettered:
		return queue.StatusDeadLettered
	case Confirmed:
		return queue.StatusConfirmed
	case Dropped:
		return queue.StatusDropped
	case Cancelled:
		return queue.StatusCancelled
	}
	return "unknown"
}

// StatusOf is the inverse of String. It returns 0 for an unknown name.
func StatusOf(name string) Status {
	for status := Stored; status <= Cancelled; status++ {
		if status.String() == name {
			return status
		}
	}
	return 0
}

// Entry is all that a store knows about one id except the job's bytes.
type Entry struct {
	queue.JobRef
	Digest       queue.Digest
	Status       Status
	Accepted     bool
	Attempts     int
	Uncounted    int
	PayloadBytes int
	// Reason is the last attempt's reason, or why the job is among the dead letters; at most protocol.MaxReasonBytes.
	Reason   string
	StoredAt time.Time
	// Since is when a dead letter became one, or when the deduplication window of a tombstone started. It is zero otherwise,
	// also for a tombstone that still waits for its Accept.
	Since time.Time
	// Details is nil if the job has none.
	Details *Details
	// Outcome is nil unless the job is settled, and kept more than its id.
	Outcome *Outcome
}

// Settled reports whether the job has a final status, and so is a tombstone without payload.
func (e Entry) Settled() bool { return e.Status >= Confirmed }

// Aging tells whether the deduplication window of the entry runs, so that Compact will remove it one day.
func (e Entry) Aging() bool { return e.Settled() && e.Accepted && !e.keptForResult() }

// Forgotten reports whether the entry's id counts as new.
func (e *Entry) Forgotten() bool { return e.Outcome != nil && e.Outcome.Forgotten }

// erasedAtEnd reports whether the job is to keep no history and no result.
func (e *Entry) erasedAtEnd() bool { return e.Details != nil && e.Details.EraseAtEnd }

// keptForResult is false for a forgotten entry whose result was not imported. That one ages.
func (e *Entry) keptForResult() bool { return e.Forgotten() && e.Outcome.HasResult() }

// Expired tells whether an aging entry has outlived the deduplication window.
func (e Entry) Expired(now time.Time, window time.Duration) bool {
	return e.Aging() && !now.Before(e.Since.Add(window))
}

// Row is the entry as Load reports it.
func (e Entry) Row() queue.Row {
	d := e.Details.Value()
	schedule := protocol.DelayAsHold(d.Schedule, e.MessageID, e.StoredAt)
	schedule.Unique = d.uniqueName()
	return queue.Row{
		JobRef: e.JobRef, Type: d.Type, PayloadBytes: e.PayloadBytes, Accepted: e.Accepted,
		Attempts: e.Attempts, Uncounted: e.Uncounted, StoredAt: e.StoredAt,
		Schedule: schedule, CancelRequested: d.CancelRequested, Deaths: d.Deaths, Started: d.Started, EraseAtEnd: d.EraseAtEnd,
		LegacyName: d.hasLegacyName(),
	}
}

// Info is the entry as a queue.FeatureQueue reports it.
func (e Entry) Info() queue.JobInfo {
	return queue.JobInfo{
		Row: e.Row(), Digest: e.Digest, Status: e.Status.String(), Reason: e.Reason, Since: e.Since,
		Completion: e.Outcome.completion(), Forgotten: e.Forgotten(),
	}
}

// Matches reports whether the entry has the status, the key and the type that a scan asks for.
func (e *Entry) Matches(scan queue.JobScan) bool {
	details := e.Details.Value()
	hasStatus := scan.Status == "" || scan.Status == e.Status.String()
	hasKey := scan.Key == "" || scan.Key == details.Schedule.Key
	return hasStatus && hasKey && cloudevents.Selects(scan.Type, details.Type)
}

// DeadLetter is the entry as ListDeadLetters reports it.
func (e Entry) DeadLetter() queue.DeadLetter {
	return queue.DeadLetter{
		JobRef: e.JobRef, PayloadBytes: e.PayloadBytes, Attempts: e.Attempts, Reason: e.Reason, Since: e.Since,
		Key: e.Details.Value().Schedule.Key,
	}
}

// State is the entry as Lookup reports it.
func (e Entry) State() queue.JobState {
	state := queue.JobState{
		StoreSeq: e.StoreSeq, Status: e.Status.String(), Attempts: e.Attempts, Accepted: e.Accepted, Digest: e.Digest,
	}
	if e.Status == DeadLettered {
		state.Reason = e.Reason
	} else {
		state.LastReason = e.Reason
	}
	return state
}

// verdict answers a repeated submission of the entry's id.
func (e Entry) verdict(digest queue.Digest) protocol.StoreVerdict {
	switch {
	case e.Digest != digest:
		return protocol.BodyMismatch
	case e.Status == Confirmed:
		return protocol.AlreadyConfirmed
	case e.Status == Stored:
		return protocol.AlreadyStored
	}
	return protocol.AlreadyDeadLettered
}

// accept records the submitter's acknowledgement, and reports whether the entry changed.
func (e *Entry) accept(now time.Time) bool {
	if e.Accepted {
		return false
	}
	e.Accepted = true
	if e.Settled() {
		e.Since = now
	}
	return true
}

// settle turns the entry into a tombstone, and reports whether it changed.
func (e *Entry) settle(as Status, now time.Time) bool {
	if e.Settled() {
		return false
	}
	e.Status, e.PayloadBytes, e.Reason, e.Since = as, 0, "", time.Time{}
	e.Details = e.Details.Settled(as)
	if e.Accepted {
		e.Since = now
	}
	return true
}

// attempt raises the counters; it reports whether one rose.
func (e *Entry) attempt(r queue.AttemptRecord) bool {
	if e.Status != Stored || (r.Attempts <= e.Attempts && r.Uncounted <= e.Uncounted) {
		return false
	}
	e.Attempts, e.Uncounted = max(e.Attempts, r.Attempts), max(e.Uncounted, r.Uncounted)
	e.Reason = CutText(r.LastReason)
	if r.Started {
		details := e.Details.Value()
		details.Schedule.Expires = time.Time{}
		e.Details = e.Details.replace(details)
	}
	return true
}

// markDeadLetter turns a stored entry into a dead letter, and reports whether it changed.
func (e *Entry) markDeadLetter(r queue.DeadLetterRequest, now time.Time) bool {
	if e.Status != Stored {
		return false
	}
	e.Status, e.Since, e.Attempts = DeadLettered, now, max(e.Attempts, r.Attempts)
	if r.Reason != "" {
		e.Reason = CutText(r.Reason)
	}
	d := e.Details.Value()
	d.CancelRequested = false
	d.Started = false
	d.Deaths++
	e.Details = e.Details.replace(d)
	return true
}

// reschedule sets the earliest start of a stored entry and ends its hold. It reports whether that changed it.
func (e *Entry) reschedule(notBefore time.Time) bool {
	d := e.Details.Value()
	unchanged := d.Schedule.NotBefore.Equal(notBefore) && !d.Schedule.Held
	if e.Status != Stored || unchanged {
		return false
	}
	d.Schedule.NotBefore = notBefore
	d.Schedule.Held = false
	e.Details = NewDetails(d)
	return true
}

// setStarted records or withdraws the start of a stored entry, and reports whether that changed it.
func (e *Entry) setStarted(started bool) bool {
	d := e.Details.Value()
	if e.Status != Stored || d.Started == started {
		return false
	}
	d.Started = started
	e.Details = NewDetails(d)
	return true
}

// requestCancel marks a stored entry, and reports whether this is the first request.
func (e *Entry) requestCancel() bool {
	d := e.Details.Value()
	if e.Status != Stored || d.CancelRequested {
		return false
	}
	d.CancelRequested = true
	e.Details = NewDetails(d)
	return true
}
