package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
)

func suspendCommand() *cobra.Command {
	var acceptJobs bool
	suspend := func(ctx context.Context, flow *client.Flow) error {
		if acceptJobs {
			return flow.SuspendDispatch(ctx)
		}
		return flow.Suspend(ctx)
	}
	cmd := switchCommand(&cobra.Command{
		Use: "suspend FLOW", Aliases: []string{"pause"}, Short: "Stop a flow from storing and starting jobs",
		Long: `Running jobs finish, stored jobs wait, and submitters receive 503. In a cluster this sets spec.suspend.
With --accept-jobs, new jobs are stored. That sets spec.suspendDispatch, and waits for the producer.
A standalone flow stays suspended until it is resumed or the run ends.`,
		Example: "  workpulling suspend orders -n shop\n  workpulling suspend orders --accept-jobs",
	}, suspend, "suspended%[2]s; `workpulling resume %[1]s` undoes this")
	cmd.Flags().BoolVar(&acceptJobs, "accept-jobs", false, "keep storing new jobs while the backlog has room")
	return cmd
}

func resumeCommand() *cobra.Command {
	return switchCommand(&cobra.Command{
		Use: "resume FLOW", Short: "Let a suspended flow continue",
		Example: "  workpulling resume orders -n shop",
	}, func(ctx context.Context, flow *client.Flow) error { return flow.Resume(ctx) }, "resumed%[2]s")
}

// switchCommand completes a command that calls change. done is a format for the flow's name and
// for how long the change lasts.
func switchCommand(cmd *cobra.Command, change func(context.Context, *client.Flow) error, done string) *cobra.Command {
	target := &targetFlags{}
	target.addForFlows(cmd)
	cmd.Args = usageArgs(cobra.ExactArgs(1))
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
		if err := change(cmd.Context(), flow); err != nil {
			return err
		}
		var until string
		if target.standalone() {
			until = " until the run ends"
		}
		_, err := fmt.Fprintln(cmd.OutOrStdout(), target.hint(cmd, fmt.Sprintf("Flow %[1]s is "+done+".", args[0], until)))
		return err
	})
	return cmd
}
