package flowstats

import (
	"slices"

	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Startable returns how many of the jobs that no worker holds could start now or shortly. It leaves
// out the jobs that are scheduled for later, and those that keys or limits hold back. A producer of
// the first release reports no wanted slots, and its whole backlog counts.
func Startable(s *protocolv1.FlowStats) int64 {
	if s.GetJobs() == nil {
		return s.GetBacklogJobs()
	}
	return max(s.Jobs.WantedSlots-s.InFlight, 0)
}

// idle reports whether the flow has no use for a worker, although it may hold jobs.
func idle(s *protocolv1.FlowStats) bool { return Startable(s) == 0 && s.InFlight == 0 }

// sameDemand reports whether two reports ask every pool for the same number of workers.
func sameDemand(a, b *protocolv1.FlowStats) bool {
	return Startable(a) == Startable(b) && a.InFlight == b.InFlight && a.Jobs.GetWantedSlots() == b.Jobs.GetWantedSlots() &&
		slices.EqualFunc(a.Workers, b.Workers, func(x, y *protocolv1.BoundWorker) bool {
			return x.InFlight == y.InFlight && x.Draining == y.Draining
		})
}
