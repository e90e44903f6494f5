package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
	"github.com/workpulling/workpulling/sidecar/producer/queuespec"
)

// databaseFlags are the flags of the commands that administer a PostgreSQL queue.
type databaseFlags struct{ file, flow string }

func (f *databaseFlags) register(command *cobra.Command) {
	command.Flags().StringVar(&f.file, "connection-file", "", "file with the connection string (default "+runtimeconfig.QueueDir+"/dsn)")
	command.Flags().StringVar(&f.flow, "flow", "", "NAMESPACE/NAME of the flow that the queue belongs to")
}

func (f *databaseFlags) options(p *place, id string) (postgres.Options, error) {
	namespace, name, _ := strings.Cut(f.flow, "/")
	if f.flow != "" && (namespace == "" || name == "") {
		return postgres.Options{}, fmt.Errorf("--flow %q is not of the form NAMESPACE/NAME", f.flow)
	}
	dsn, err := queuespec.ReadConnString(cmp.Or(f.file, p.Path(runtimeconfig.QueueDir+"/dsn")))
	if err != nil {
		return postgres.Options{}, err
	}
	spec := queuespec.Spec{ConnString: dsn, FlowUID: id, Flow: queue.FlowName{Namespace: namespace, Name: name}}
	return spec.PostgreSQLOptions(), nil
}

// removeQueueCommand is for whoever administers the database: no flow needs it, and nothing else runs it.
func removeQueueCommand(p *place) *cobra.Command {
	var flags databaseFlags
	command := &cobra.Command{
		Use:   "remove-queue QUEUE-ID",
		Short: "Delete all that PostgreSQL holds of a flow that was deleted",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			options, err := flags.options(p, args[0])
			if err != nil {
				return err
			}
			found, err := postgres.Remove(cmd.Context(), options)
			if foreign, ok := errors.AsType[*queue.ForeignError](err); ok {
				return fmt.Errorf("%w and holds %d jobs and %d dead letters; nothing was removed. If that flow no longer uses it, pass --flow %q",
					foreign, foreign.Jobs, foreign.DeadLetters, foreign.Flow)
			}
			if err != nil {
				return err
			}
			if !found {
				return fmt.Errorf("the database holds nothing of a flow with the UID %s", args[0])
			}
			fmt.Fprintln(cmd.OutOrStdout(), "removed")
			return nil
		},
	}
	flags.register(command)
	return command
}

// claimQueueCommand records the flow of a queue whose own flow was lost before it could do so.
func claimQueueCommand(p *place) *cobra.Command {
	var flags databaseFlags
	command := &cobra.Command{
		Use:   "claim-queue QUEUE-ID --flow NAMESPACE/NAME",
		Short: "Let a flow adopt a PostgreSQL queue that has no record of its flow",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.flow == "" {
				return errors.New("--flow is required")
			}
			options, err := flags.options(p, args[0])
			if err != nil {
				return err
			}
			if err := postgres.Claim(cmd.Context(), options); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), "claimed")
			return nil
		},
	}
	flags.register(command)
	return command
}
