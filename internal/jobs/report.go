package jobs

import (
	"errors"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
)

// FlowState returns what a producer does as a whole.
func FlowState(s endpoint.ProducerStats) string {
	switch {
	case s.Failure != nil || s.Phase == delivery.PhaseFailed:
		return runtimeconfig.StateFailed
	case s.Phase == delivery.PhaseLoading:
		return runtimeconfig.StateLoading
	case s.Intake.Open:
		return runtimeconfig.StateRunning
	case s.Intake.Dispatch:
		return runtimeconfig.StateDraining
	default:
		return runtimeconfig.StateSuspended
	}
}

// FullCause returns why a running flow's queue is full or was within the last minute. It is nil if
// the queue has another fault now, so that the cause does not hide it.
func FullCause(s endpoint.ProducerStats) error {
	stillFull := s.QueueFull && (s.QueueLacksMemory || !errors.Is(s.RecentlyFull, queue.ErrNoMemory))
	if s.Phase == delivery.PhaseRunning && (s.QueueAvailable || stillFull) {
		return s.RecentlyFull
	}
	return nil
}
