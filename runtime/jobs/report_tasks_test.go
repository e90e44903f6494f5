package jobs

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestAReportNamesASuspendedTaskThatNoWorkerHas(t *testing.T) {
	for name, c := range map[string]struct {
		declared *protocol.TaskTable
		want     string
	}{
		"none announced": {},
		"declared":       {declared: &protocol.TaskTable{Tasks: []protocol.Task{{Name: "mail"}}}},
		"misspelt":       {declared: &protocol.TaskTable{Tasks: []protocol.Task{{Name: "mails"}}}, want: `you may mean "mails"`},
		"other types":    {declared: &protocol.TaskTable{Others: true}},
	} {
		var report protocolv1.FlowStats
		reportTasks(&report, delivery.Stats{DeclaredTasks: c.declared, LimitedTasks: []delivery.LimitedTask{{Name: "mail", Suspended: true}}})
		if diff := cmp.Diff(c.want, report.LimitedTasks[0].Suggestion); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
