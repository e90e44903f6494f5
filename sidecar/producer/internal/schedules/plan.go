package schedules

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/runtime/queue"
)

// record is what the queue's metadata keeps of a schedule.
type record struct {
	// Version is that of the whole rule.
	Version string `json:"version"`
	// When describes the rule's times, which apply since Start. No occurrence up to Covered is due.
	When    string    `json:"when"`
	Start   time.Time `json:"start"`
	Covered time.Time `json:"covered"`
	// Pending is the id of the job to store. Manual is that of the latest run on request.
	Pending string  `json:"pending,omitempty"`
	Manual  string  `json:"manual,omitempty"`
	Last    lastJob `json:"last,omitzero"`
	// Rerun is set once an edit has cancelled a job, until the new version has a job in its place.
	Rerun bool `json:"rerun,omitempty"`
}

type lastJob struct {
	ID     string    `json:"id"`
	At     time.Time `json:"at"`
	Status string    `json:"status"`
	// Outdated is set while the job of an earlier version is unfinished.
	Outdated bool `json:"outdated,omitempty"`
}

// state is all that a plan is made from. Its methods are pure.
type state struct {
	rule   rule
	record record
	flow   occurrences.Flow
	// waitedAt is when the newest job was last seen waiting. Its run covers the occurrences until then.
	waitedAt time.Time
	// acknowledged is the id that this process has acknowledged last.
	acknowledged string
}

type action int

const (
	wait action = iota
	save
	store
	cancel
	acknowledge
)

// acknowledgeAfter is below the age at which an unacknowledged job is reported as an orphan.
const acknowledgeAfter = 30 * time.Minute

// plan returns the next step, and the record for save. found is the queue's answer about the pending
// job, or else about the last one.
func (s *state) plan(now time.Time, found occurrences.Job) (action, record) {
	r := s.record
	edited := r.Version != s.rule.version
	unfinished := r.Last.Status == queue.StatusStored
	obsolete := edited || r.Last.Outdated
	mayForgetID := !unfinished || now.Sub(r.Last.At) >= acknowledgeAfter
	switch due := s.next(); {
	case r.Pending != "" && found.Status != "":
		r.Last = lastJob{ID: r.Pending, At: now, Status: queue.StatusStored}
		r.Pending = ""
		r.Covered = latest(r.Covered, s.waitedAt)
	case r.Pending != "" && edited:
		r.Pending = ""
		r.Rerun = true
	case r.Pending != "" && s.flow.Open && s.flow.Unfinished.MessageID == "":
		return store, r
	case r.Pending != "":
		return wait, r
	case found.Status != r.Last.Status:
		r.Last.Status = found.Status
		r.Last.Outdated = false
		if unfinished && obsolete && found.Status == queue.StatusCancelled {
			r.Rerun = true
		}
		if unfinished && !obsolete {
			r.Covered = latest(r.Covered, s.waitedAt, found.StartedAt.UTC())
		}
	case obsolete && s.lastWaits(): // before the edit is saved, which a full queue refuses
		return cancel, r
	case r.Last.ID != s.acknowledged && mayForgetID:
		return acknowledge, r
	case s.rule.removed() && !unfinished && r != (record{}):
		r = record{}
	case edited:
		r.Version = s.rule.version
		if when := s.rule.describe(); when != r.When { // a new payload or type must not skip an occurrence
			r.When = when
			r.Start = now.Truncate(time.Second)
			r.Covered = now
		}
		r.Last.Outdated = unfinished
	case !s.flow.Open || s.blocker() != "":
		return wait, r
	case r.Rerun && s.rule.invalid == nil: // the version keeps its id apart from the cancelled job's
		r.Pending = occurrences.ID(s.rule.Name, now.Format(time.RFC3339)+"-"+s.rule.version)
		r.Covered = latest(r.Covered, now)
		r.Rerun = false
	case due.IsZero() || now.Before(due):
		return wait, r
	default:
		r.Pending = occurrences.ID(s.rule.Name, due.UTC().Format(time.RFC3339))
		r.Covered = now
	}
	return save, r
}

// next returns the first occurrence that no job covers, or zero.
func (s *state) next() time.Time {
	if s.record.Version != s.rule.version {
		return time.Time{}
	}
	return s.rule.next(s.record.Start, s.record.Covered)
}

func (s *state) lastWaits() bool {
	return s.record.Last.ID != "" && s.flow.Unfinished.MessageID == s.record.Last.ID && !s.flow.Running
}

// blocker returns the id of the unfinished job that the next one must wait for, or "".
func (s *state) blocker() string {
	if s.record.Last.Status == queue.StatusStored {
		return s.record.Last.ID
	}
	return s.flow.Unfinished.MessageID
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
