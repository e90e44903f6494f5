package ledger

import (
	"fmt"
	"math"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Details are the optional parts of an entry. Entries share them, so
// they are replaced and never changed.
type Details struct {
	Schedule        protocol.Schedule
	Type            string
	Submitter       string
	CancelRequested bool
	// These are as in queue.Row.
	Deaths     int
	Started    bool
	EraseAtEnd bool
	// NameHasKey is as in queue.Record. Read the name with uniqueName.
	NameHasKey bool
}

// NewDetails returns d as an entry holds it: nil if it is empty.
func NewDetails(d Details) *Details {
	if d == (Details{}) {
		return nil
	}
	return new(d)
}

// Value returns a copy of the details, which may be nil.
func (d *Details) Value() Details {
	if d == nil {
		return Details{}
	}
	return *d
}

// Settled returns what remains of the details when the job ends with the status. A cancelled job
// keeps its submitter, who may repeat the request.
func (d *Details) Settled(status Status) *Details {
	if d == nil {
		return nil
	}
	rest := Details{
		Schedule: protocol.Schedule{Key: d.Schedule.Key, Priority: d.Schedule.Priority, Unique: d.Schedule.Unique},
		Type:     d.Type, Deaths: d.Deaths, EraseAtEnd: d.EraseAtEnd, NameHasKey: d.NameHasKey,
	}
	if status == Cancelled {
		rest.Submitter = d.Submitter
	}
	return d.replace(rest)
}

// replace returns d itself if it equals next, so that entries can be compared with ==.
func (d *Details) replace(next Details) *Details {
	if d.Value() == next {
		return d
	}
	return NewDetails(next)
}

// checkSubmission refuses a schedule or a submitter that no store can hold.
func checkSubmission(r *queue.StoreRequest) error {
	if len(r.Submitter) > queue.MaxSubmitterBytes {
		return tooLarge("submitter", r.Job.MessageID, len(r.Submitter), queue.MaxSubmitterBytes)
	}
	switch s := r.Schedule; {
	case s == nil:
	case len(s.Key) > protocol.MaxKeyBytes:
		return tooLarge("key", r.Job.MessageID, len(s.Key), protocol.MaxKeyBytes)
	case s.Priority > protocol.PriorityLow:
		return fmt.Errorf("%w: message %q has the unknown priority %d", protocol.ErrInvalid, r.Job.MessageID, s.Priority)
	}
	return nil
}

func tooLarge(what, id string, size, limit int) error {
	return fmt.Errorf("%w: the %s of message %q has %d bytes, the limit is %d", protocol.ErrInvalid, what, id, size, limit)
}

// scheduleOf returns a schedule as it reads after a restart.
func scheduleOf(s protocol.Schedule) protocol.Schedule {
	s.NotBefore, s.Expires = clamp(s.NotBefore), clamp(s.Expires)
	return s
}

// The lowest number of nanoseconds stands for the zero time in stored data.
var earliest, latest = time.Unix(0, math.MinInt64+1).UTC(), time.Unix(0, math.MaxInt64).UTC()

// clamp is normalizeTime for a caller's time, which may be zero or outside the storable range.
func clamp(t time.Time) time.Time {
	switch {
	case t.IsZero():
		return time.Time{}
	case t.Before(earliest):
		return earliest
	case t.After(latest):
		return latest
	}
	return normalizeTime(t)
}

// sharedDetails has one Details for all jobs without options that have the same type and submitter.
type sharedDetails map[[2]string]*Details

const maxSharedDetails = 256

func (s sharedDetails) of(jobType, submitter string) *Details {
	if jobType == "" && submitter == "" {
		return nil
	}
	key := [...]string{jobType, submitter}
	d := s[key]
	if d == nil {
		if len(s) >= maxSharedDetails {
			clear(s)
		}
		d = &Details{Type: jobType, Submitter: submitter}
		s[key] = d
	}
	return d
}
