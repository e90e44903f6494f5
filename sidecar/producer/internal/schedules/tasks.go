package schedules

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/jobjson"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// ForTasks returns the report with what the flow's tasks add to it. A schedule whose task no worker has is
// invalid. One whose task is suspended is not held up, as in a suspended flow.
func (r Report) ForTasks(flow delivery.Stats) Report {
	out := r
	out.Schedules = slices.Clone(r.Schedules)
	out.Problems = nil
	for i := range out.Schedules {
		view := &out.Schedules[i]
		task := cmp.Or(view.Type, jobjson.DefaultType)
		suspended := slices.ContainsFunc(flow.LimitedTasks, func(t delivery.LimitedTask) bool { return t.Suspended && t.Name == task })
		switch problem := r.problemOf(view.Name); {
		case problem.GetInvalid() == "" && flow.DeclaredTasks.Lacks(task):
			view.Problem = fmt.Sprintf("no worker has its task %q", task)
			out.Problems = append(out.Problems, &protocolv1.ScheduleProblem{
				Name: view.Name, Invalid: view.Problem,
				Remedy: "correct its type in spec.schedules (" + flow.DeclaredTasks.Suggest(task) + "), or add the task to the app",
			})
		case problem.GetHeldUpBy() != "" && suspended:
			view.Problem = ""
		case problem != nil:
			out.Problems = append(out.Problems, problem)
		}
	}
	return out
}

// problemOf returns nil if nothing is wrong with a schedule.
func (r Report) problemOf(schedule string) *protocolv1.ScheduleProblem {
	for _, p := range r.Problems {
		if p.Name == schedule {
			return p
		}
	}
	return nil
}
