package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

func suspendCommand() *cobra.Command {
	var acceptJobs bool
	cmd := switchCommand(&cobra.Command{
		Use: "suspend FLOW", Aliases: []string{"pause"}, Short: "Stop a flow from storing and starting jobs, or one task from starting them",
		Long: `Running jobs finish, stored jobs wait, and submitters receive 503. In a cluster this sets spec.suspend.
With --accept-jobs, new jobs are stored. That sets spec.suspendDispatch, and waits for the producer.
With --task, only the jobs of that task wait, and new ones are stored. That adds it to spec.suspendTasks, and waits for the producer.
A standalone flow or task stays suspended until it is resumed or the run ends.`,
		Example: "  workpulling suspend orders -n shop\n  workpulling suspend orders --accept-jobs\n  workpulling suspend orders --task send_invoice",
	}, change{
		done: "suspended", undo: "resume",
		ofFlow: func(ctx context.Context, flow *client.Flow) error {
			if acceptJobs {
				return flow.SuspendDispatch(ctx)
			}
			return flow.Suspend(ctx)
		},
		ofTask: func(cmd *cobra.Command, flow *client.Flow, task string) error {
			known, err := flow.SuspendTask(cmd.Context(), task)
			if err == nil && !known {
				fmt.Fprintln(cmd.ErrOrStderr(), jobtext.TaskUnchecked)
			}
			return err
		},
	})
	cmd.Flags().BoolVar(&acceptJobs, "accept-jobs", false, "keep storing new jobs while the backlog has room")
	return cmd
}

func resumeCommand() *cobra.Command {
	return switchCommand(&cobra.Command{
		Use: "resume FLOW", Short: "Let a suspended flow or task continue",
		Long:    "Resuming a flow leaves its suspended tasks as they are. Resume each with --task.",
		Example: "  workpulling resume orders -n shop\n  workpulling resume orders --task send_invoice",
	}, change{
		done:   "resumed",
		ofFlow: func(ctx context.Context, flow *client.Flow) error { return flow.Resume(ctx) },
		ofTask: func(cmd *cobra.Command, flow *client.Flow, task string) error {
			return flow.ResumeTask(cmd.Context(), task)
		},
	})
}

// change suspends or resumes a flow, or one of its tasks.
type change struct {
	// done completes "the flow is". undo is the opposite command, if the output should name it.
	done, undo string
	ofFlow     func(context.Context, *client.Flow) error
	ofTask     func(cmd *cobra.Command, flow *client.Flow, task string) error
}

// switchCommand completes a command that applies c to a flow, or to each --task.
func switchCommand(cmd *cobra.Command, c change) *cobra.Command {
	target := &targetFlags{}
	target.addForFlows(cmd)
	var tasks []string
	cmd.Flags().StringArrayVar(&tasks, "task", nil, "only the task or CloudEvents type of this `name`; repeat it for several")
	cmd.Args = usageArgs(cobra.ExactArgs(1))
	report := func(subject, arguments string) error {
		text := subject + " is " + c.done
		if target.standalone() {
			text += " until the run ends"
		}
		if c.undo != "" {
			text += target.hint(cmd, "; `workpulling "+c.undo+" "+arguments+"` undoes this")
		}
		_, err := fmt.Fprintln(cmd.OutOrStdout(), terminal.Line(text)+".")
		return err
	}
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
		if len(tasks) == 0 {
			if err := c.ofFlow(cmd.Context(), flow); err != nil {
				return err
			}
			return report("Flow "+args[0], args[0])
		}
		for _, task := range tasks {
			if err := c.ofTask(cmd, flow, task); err != nil {
				return err
			}
			if err := report(fmt.Sprintf("Task %q of flow %s", task, args[0]), args[0]+" "+flowstate.TaskFlag(task)); err != nil {
				return err
			}
		}
		return nil
	})
	return cmd
}
