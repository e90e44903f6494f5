package protocol

import (
	"strings"
	"time"
)

// FinalStepPrefix and the id of a batch make the id of its final step.
const FinalStepPrefix = "|then|"

// Before format 7, a final step had the longest possible delay in place of Schedule.Held. Exports keep that
// form, so that release 0.8 does not start the step when it imports one.

// HoldAsDelay returns the earlier form of the schedule of a job that was stored at a time.
func HoldAsDelay(s Schedule, storedAt time.Time) Schedule {
	if s.Held {
		s.Held = false
		s.NotBefore = storedAt.Add(maxAhead)
	}
	return s
}

// DelayAsHold is the inverse of HoldAsDelay. It leaves the schedules of other jobs as they are.
func DelayAsHold(s Schedule, id string, storedAt time.Time) Schedule {
	if strings.HasPrefix(id, FinalStepPrefix) && s.NotBefore.Sub(storedAt) > maxAhead/2 {
		s.Held = true
		s.NotBefore = time.Time{}
	}
	return s
}
