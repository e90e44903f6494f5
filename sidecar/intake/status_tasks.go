package intake

import (
	"fmt"
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/tasks"
)

// maxNewTasks bounds the rows of tasks that only run, because submitters can make up any number.
const maxNewTasks = 20

// tasksView returns nil for a flow in which no job with a type has started.
func tasksView(report tasks.Report, workers []delivery.WorkerActivity) *jobjson.Tasks {
	running := map[string]int{}
	for _, w := range workers {
		for _, job := range w.Jobs {
			running[job.Type]++
		}
	}
	delete(running, "")
	if len(report.Rows) <= 1 && len(running) == 0 {
		return nil
	}
	view := &jobjson.Tasks{Since: displayTime(report.Since)}
	var working []jobjson.Task
	for i := range report.Rows {
		row := &report.Rows[i]
		task := jobjson.Task{
			Type: row.Type, Succeeded: row.Confirmed, FailedAttempts: row.Failed(), Failing: row.Failing(),
			SucceededAt: displayTime(row.SucceededAt), FailedAt: displayTime(row.FailedAt),
			DurationSeconds: seconds(row.Duration.Typical()), WaitSeconds: seconds(row.Wait.Typical()), Running: running[row.Type],
		}
		delete(running, row.Type)
		if task.Failing {
			view.Items = append(view.Items, task)
		} else if row.Type != tasks.Other || task.Succeeded+task.FailedAttempts > 0 {
			working = append(working, task)
		}
	}
	view.Items = append(view.Items, working...)
	// The report has a task only once one of its attempts has ended.
	for _, name := range slices.Sorted(maps.Keys(running))[:min(len(running), maxNewTasks)] {
		view.Items = append(view.Items, jobjson.Task{Type: name, Running: running[name]})
	}
	if name := report.NeedsOwnKey; name != "" {
		view.Advice = fmt.Sprintf("The task %s fails while others succeed. Set spec.keys.defaultKey to Type, so that it does not hold them up.", name)
	}
	return view
}
