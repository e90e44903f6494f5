package jobs

import (
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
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
