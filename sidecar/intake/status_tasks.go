package intake

import (
	"fmt"

	"github.com/workpulling/workpulling/internal/producer/jobjson"
	"github.com/workpulling/workpulling/internal/runtime/tasks"
)

// tasksView returns nil for a flow in which no job with a type has run.
func tasksView(report tasks.Report) *jobjson.Tasks {
	if len(report.Rows) <= 1 {
		return nil
	}
	view := &jobjson.Tasks{Since: displayTime(report.Since)}
	var working []jobjson.Task
	for i := range report.Rows {
		row := &report.Rows[i]
		task := jobjson.Task{
			Type: row.Type, Succeeded: row.Confirmed, FailedAttempts: row.Failed(), Failing: row.Failing(),
			SucceededAt: displayTime(row.SucceededAt), FailedAt: displayTime(row.FailedAt),
			DurationSeconds: seconds(row.Duration.Typical()), WaitSeconds: seconds(row.Wait.Typical()),
		}
		if task.Failing {
			view.Items = append(view.Items, task)
		} else if row.Type != tasks.Other || task.Succeeded+task.FailedAttempts > 0 {
			working = append(working, task)
		}
	}
	view.Items = append(view.Items, working...)
	if name := report.NeedsOwnKey; name != "" {
		view.Advice = fmt.Sprintf("The task %s fails while others succeed. Set spec.keys.defaultKey to Type, so that it does not hold them up.", name)
	}
	return view
}
