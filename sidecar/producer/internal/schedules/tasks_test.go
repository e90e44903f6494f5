package schedules

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestAScheduleIsJudgedByItsTask(t *testing.T) {
	declared := &protocol.TaskTable{Tasks: []protocol.Task{{Name: "send_report"}}}
	heldUp := &protocolv1.ScheduleProblem{Name: "a", HeldUpBy: "j"}
	for name, c := range map[string]struct {
		task         string
		problem      *protocolv1.ScheduleProblem
		flow         delivery.Stats
		want, remedy string
	}{
		"no worker has announced": {task: "report"},
		"other types are handled": {task: "report", flow: delivery.Stats{DeclaredTasks: &protocol.TaskTable{Others: true}}},
		"declared":                {task: "send_report", flow: delivery.Stats{DeclaredTasks: declared}},
		"misspelt": {
			task: "report", problem: heldUp, flow: delivery.Stats{DeclaredTasks: declared},
			want: `no worker has its task "report"`, remedy: `you may mean "send_report"`,
		},
		"without a type": {
			flow: delivery.Stats{DeclaredTasks: declared}, want: `no worker has its task "dev.workpulling.job"`, remedy: `the workers have "send_report"`,
		},
		"a wrong expression": {
			task: "report", problem: &protocolv1.ScheduleProblem{Name: "a", Invalid: "no date"}, flow: delivery.Stats{DeclaredTasks: declared}, want: "no date",
		},
		"suspended": {task: "report", problem: heldUp, flow: delivery.Stats{LimitedTasks: []delivery.LimitedTask{{Name: "report", Suspended: true}}}},
		"limited": {
			task: "report", problem: heldUp, flow: delivery.Stats{LimitedTasks: []delivery.LimitedTask{{Name: "report"}}}, want: `its job "j" is unfinished`,
		},
	} {
		report := Report{Schedules: []jobjson.Schedule{{Name: "a", Type: c.task, Problem: flowstate.ScheduleCause(c.problem)}}}
		if c.problem != nil {
			report.Problems = append(report.Problems, c.problem)
		}
		got := report.ForTasks(c.flow)
		problem := got.problemOf("a")
		if diff := cmp.Diff([]string{c.want, c.want}, []string{got.Schedules[0].Problem, flowstate.ScheduleCause(problem)}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if !strings.Contains(problem.GetRemedy(), c.remedy) {
			t.Errorf("%s: the remedy is %q, without %q", name, problem.GetRemedy(), c.remedy)
		}
		if report.Schedules[0].Problem != flowstate.ScheduleCause(c.problem) {
			t.Errorf("%s: the runner's own report has changed", name)
		}
	}
}
