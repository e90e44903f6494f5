package flowstate

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/jobjson"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

// LimitedTasks describes a report's limited and suspended tasks. The result is never nil.
func LimitedTasks(s *protocolv1.FlowStats) []jobjson.LimitedTask {
	views := make([]jobjson.LimitedTask, len(s.GetLimitedTasks()))
	for i, t := range s.GetLimitedTasks() {
		views[i] = jobjson.LimitedTask{
			Type: t.Name, Suspended: t.Suspended, Concurrency: int(t.Concurrency), Per: t.Per, StartsPerSecond: t.StartsPerSecond,
			PerDiffers: t.PerDiffers, Limits: describeLimits(t), Running: t.Running, WaitsFor: describeWaits(countsOf(t.Waits)),
		}
		for _, n := range t.Waits {
			views[i].Waiting += n
		}
	}
	return views
}

func describeLimits(t *protocolv1.LimitedTask) string {
	var limits []string
	if t.Suspended {
		limits = append(limits, "suspended")
	}
	switch {
	case t.Per != "":
		limits = append(limits, fmt.Sprintf("%d at a time per %.100s", t.Concurrency, t.Per))
	case t.PerDiffers:
		limits = append(limits, fmt.Sprintf("%d at a time in all while the workers' per differ", t.Concurrency))
	case t.Concurrency > 0:
		limits = append(limits, fmt.Sprintf("%d at a time", t.Concurrency))
	}
	if t.StartsPerSecond > 0 {
		limits = append(limits, describeRate(t.StartsPerSecond))
	}
	return strings.Join(limits, ", ")
}

// describeRate uses the shortest unit with a whole count, which is probably how the task declares it.
func describeRate(perSecond float64) string {
	for _, unit := range []struct {
		name    string
		seconds float64
	}{{"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86400}} {
		count := perSecond * unit.seconds
		if whole := math.Round(count); math.Abs(count-whole) < 1e-9*whole {
			return strconv.FormatFloat(whole, 'f', -1, 64) + "/" + unit.name
		}
	}
	return strconv.FormatFloat(perSecond, 'g', 4, 64) + "/s"
}

// AwaitingAnEnd estimates how many blocked jobs the end of a running job can let start. However many jobs
// wait for a task, only its own running ones make room for them, and none does under its rate.
func AwaitingAnEnd(s *protocolv1.FlowStats) int64 {
	all := Waits(s)
	jobs := all.Sum(func(m waits.Meaning) bool { return m.Demand == waits.SlotInTurn })
	jobs -= all[waits.TaskConcurrency] + all[waits.TaskValue] + all[waits.TaskRate]
	for _, t := range s.GetLimitedTasks() {
		own := countsOf(t.Waits)
		jobs += min(t.Running, own[waits.TaskConcurrency]+own[waits.TaskValue])
	}
	return jobs
}

// resumeTask returns the command that resumes a task.
func (f Flow) resumeTask(task string) string {
	return f.Command("workpulling resume " + f.Name + " " + TaskFlag(task))
}

// TaskFlag returns the flag that names a task in a suggested command.
func TaskFlag(task string) string { return "--task " + argument(task, "TASK") }

// SuspendedTasks says that tasks are suspended, and how to resume the first. It returns no problem without names.
func (f Flow) SuspendedTasks(names []string) Problem {
	if len(names) == 0 {
		return Problem{}
	}
	cause := "task " + quote(names[0]) + " is suspended"
	if others := len(names) - 1; others > 0 {
		cause = "task " + quote(names[0]) + " and " + Count(others, "other are", "others are") + " suspended"
	}
	p := Warning(v1alpha1.ReasonTaskSuspended, cause, "resume it with "+f.resumeTask(names[0])).listing("stored")
	p.Action.Type = names[0]
	return p
}

func (f Flow) unknownSuspendedTask(s *protocolv1.FlowStats) Problem {
	for _, t := range s.GetLimitedTasks() {
		if t.Suggestion != "" {
			return Warning(v1alpha1.ReasonSuspendedTaskUnknown, "spec.suspendTasks names the task "+quote(t.Name)+", which no worker has",
				"correct the name ("+t.Suggestion+"), or remove it with "+f.resumeTask(t.Name))
		}
	}
	return Problem{}
}

// SetTaskSuspended returns spec.suspendTasks with or without a name, or an error if that exceeds its bounds.
func SetTaskSuspended(names []string, task string, suspended bool) ([]string, error) {
	switch {
	case !suspended:
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == task }), nil
	case slices.Contains(names, task):
		return names, nil
	case task == "" || !utf8.ValidString(task) || utf8.RuneCountInString(task) > v1alpha1.MaxTaskNameLength:
		return nil, fmt.Errorf("the name of a task to suspend must be text of 1 to %d characters", v1alpha1.MaxTaskNameLength)
	case len(names) >= v1alpha1.MaxSuspendedTasks:
		return nil, fmt.Errorf("a flow can have only %d suspended tasks; resume one, or suspend the whole flow", v1alpha1.MaxSuspendedTasks)
	}
	return append(slices.Clone(names), task), nil
}
