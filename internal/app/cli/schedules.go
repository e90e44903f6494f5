package cli

import (
	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

func triggerCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "trigger FLOW SCHEDULE", Short: "Run one of a flow's schedules now", Args: usageArgs(cobra.ExactArgs(2)),
		Long:    "Trigger adds one run to a schedule, and prints the id of its job. It is refused while the schedule has an unfinished job.",
		Example: "  workpulling trigger orders nightly -n shop",
	}
	target := &targetFlags{}
	target.addForFlows(cmd)
	var out output
	out.add(cmd)
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
		id, err := flow.RunSchedule(cmd.Context(), args[1], "")
		if err != nil {
			return err
		}
		return out.printOr(cmd.OutOrStdout(), jobjson.ScheduleRun{ID: id}, table{{id}}.String())
	})
	return cmd
}

func listSchedules(schedules []client.Schedule) table {
	t := table{{"SCHEDULE", "TASK", "WHEN", "NEXT", "LAST", "OUTCOME", "PROBLEM"}}
	for _, s := range schedules {
		t.add(s.Name, s.Type, s.When, moment(s.Next), unlessZero("%s ago", age(s.LastAt)), jobjson.Word(s.LastState), s.Problem)
	}
	return t.compact()
}
