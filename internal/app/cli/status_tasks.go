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
	t := table{{"TASK", "STATE", "SUCCEEDED", "FAILED ATTEMPTS", "LAST FAILURE", "TYPICAL DURATION", "TYPICAL WAIT"}}
	for _, task := range tasks.Items {
		state := ""
		if task.Failing {
			state = "failing"
		}
		t.add(task.Type, state, fmt.Sprint(task.Succeeded), fmt.Sprint(task.FailedAttempts), unlessZero("%s ago", age(task.FailedAt)),
			span(task.DurationSeconds), span(task.WaitSeconds))
	}
	var notes table
	notes.addField("Counted since", moment(tasks.Since))
	notes.addField("Advice", tasks.Advice)
	return t.compact().String() + notes.String()
}
