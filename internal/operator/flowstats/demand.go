package flowstats

import (
	"slices"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// idle reports whether the flow has no use for a worker, although it may hold jobs.
func idle(s *protocolv1.FlowStats) bool { return flowstate.Startable(s) == 0 && s.InFlight == 0 }

// sameDemand reports whether two reports ask every pool for the same number of workers.
func sameDemand(a, b *protocolv1.FlowStats) bool {
	return flowstate.Startable(a) == flowstate.Startable(b) && a.InFlight == b.InFlight && a.Jobs.GetWantedSlots() == b.Jobs.GetWantedSlots() &&
		slices.EqualFunc(a.Workers, b.Workers, func(x, y *protocolv1.BoundWorker) bool {
			return x.InFlight == y.InFlight && x.Draining == y.Draining
		})
}
