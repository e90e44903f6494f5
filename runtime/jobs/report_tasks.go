package jobs

import (
	"github.com/workpulling/workpulling/runtime/delivery"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// reportTasks adds to a report what the workers declare of their tasks, and which are suspended.
func reportTasks(out *protocolv1.FlowStats, s delivery.Stats) {
	declared := s.DeclaredTasks
	for _, t := range s.LimitedTasks {
		task := &protocolv1.LimitedTask{
			Name: t.Name, Concurrency: int32(t.Concurrency), Per: t.Per, StartsPerSecond: t.StartsPerSecond,
			Suspended: t.Suspended, Running: int64(t.Running), Waits: t.Waits[:], PerDiffers: t.PerDiffers,
		}
		if t.Suspended && declared.Lacks(t.Name) {
			task.Suggestion = declared.Suggest(t.Name)
		}
		out.LimitedTasks = append(out.LimitedTasks, task)
	}
}
