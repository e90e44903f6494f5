package console

import (
	"slices"
	"strings"

	"github.com/workpulling/workpulling/client"
)

// taskLimitsOf returns each task that can be suspended or resumed, with its limits. The limited and
// suspended ones come first.
func taskLimitsOf(live *client.Live) []client.LimitedTask {
	rows := slices.Clone(live.LimitedTasks)
	for _, name := range live.KnownTasks() {
		_, limited := slices.BinarySearchFunc(live.LimitedTasks, name, func(t client.LimitedTask, name string) int { return strings.Compare(t.Type, name) })
		if !limited {
			rows = append(rows, client.LimitedTask{Type: name})
		}
	}
	return rows
}
