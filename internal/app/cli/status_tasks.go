package cli

import (
	"fmt"

	"github.com/workpulling/workpulling/client"
)

// describeTasks returns the table of a flow's tasks, or "" for nil.
func describeTasks(tasks *client.Tasks) string {
	if tasks == nil {
		return ""
	}
	t := table{{"TASK", "STATE", "SUCCEEDED", "FAILED ATTEMPTS", "LAST FAILURE", "TYPICAL DURATION", "TYPICAL WAIT", "RUNNING"}}
	for _, task := range tasks.Items {
		state := ""
		if task.Failing {
			state = "failing"
		}
		var took, waited string
		if task.Succeeded+task.FailedAttempts > 0 {
			took = span(task.DurationSeconds)
			waited = span(task.WaitSeconds)
		}
		t.add(task.Type, state, fmt.Sprint(task.Succeeded), fmt.Sprint(task.FailedAttempts), unlessZero("%s ago", age(task.FailedAt)),
			took, waited, unlessZero("%d", task.Running))
	}
	var notes table
	notes.addField("Counted since", moment(tasks.Since))
	notes.addField("Advice", tasks.Advice)
	return t.compact().String() + notes.String()
}

func listLimitedTasks(tasks []client.LimitedTask) table {
	t := table{{"LIMITED TASK", "LIMITS", "RUNNING", "WAITING"}}
	for _, task := range tasks {
		t.add(task.Type, task.Limits, fmt.Sprint(task.Running), task.WaitsFor)
	}
	return t.compact()
}
