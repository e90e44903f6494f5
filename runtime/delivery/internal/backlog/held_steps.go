package backlog

import (
	"cmp"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// heldUntil is the start of a job with protocol.Schedule.Held. It is never stored, and its distance from
// any clock still fits a time.Duration.
var heldUntil = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)

// StartOf returns the time that SetNotBefore and IndexedRows.Add take for a schedule.
func StartOf(s *protocol.Schedule) time.Time {
	if s.Held {
		return heldUntil
	}
	return s.NotBefore
}

// hold makes a final step wait for its batch. Meanwhile, one that has inherited its key stands behind all other
// jobs of that key, because a strict key would otherwise stop with the step.
func (m *Meta) hold(s *protocol.Schedule) {
	m.Wait = waits.Batch
	if s.KeyInherited {
		m.Place = schedule.Behind + cmp.Or(s.Place, m.Seq)
	}
}

// EndHold gives a final step that is released its place in the order of its key. The job must not be Queued.
func (m *Meta) EndHold() {
	if m.Wait == waits.Batch && m.Place > schedule.Behind {
		m.Place -= schedule.Behind
	}
}
