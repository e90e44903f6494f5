package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/app/cli/rollout"
)

const rolloutLong = `Rollout follows and steers the rollouts of a WorkerPool in a cluster, as kubectl rollout does for a Deployment. A rollout replaces
the workers after a change of spec.template or spec.flows; each worker finishes its jobs before it goes.`

// rolloutFlags are those of every command about rollouts.
type rolloutFlags struct {
	cluster clusterFlags
}

func rolloutCommand() *cobra.Command {
	f := &rolloutFlags{}
	cmd := &cobra.Command{
		Use:   "rollout",
		Short: "Follow and steer the rollouts of a WorkerPool in a cluster",
		Long:  rolloutLong,
		Args:  usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return &usageError{fmt.Errorf("say what to do: status, history, undo, pause, resume or restart; see %s --help", cmd.CommandPath())}
		},
	}
	f.cluster.add(cmd)
	f.cluster.set.VisitAll(func(flag *pflag.Flag) { flag.Hidden = false }) // the first release's help lists them all
	cmd.AddCommand(f.statusCommand(), f.historyCommand(), f.undoCommand(), f.restartCommand(),
		f.pauseCommand("pause", "Hold the rollouts of a WorkerPool; scaling and the replacement of lost workers go on", v1alpha1.SwitchEnabled),
		f.pauseCommand("resume", "Let a held rollout go on", v1alpha1.SwitchDisabled))
	cmd.Example = firstExamples(cmd.Commands())
	return cmd
}

// connect makes the cluster that the flags and the kubeconfig name.
func (f *rolloutFlags) connect() (rollout.Cluster, error) {
	config, namespace, err := f.cluster.config()
	if err != nil {
		return rollout.Cluster{}, err
	}
	return rollout.Connect(config, namespace)
}

// about completes a command about one pool.
func (f *rolloutFlags) about(cmd *cobra.Command, do func(ctx context.Context, c rollout.Cluster, pool string) error) {
	cmd.Use += " POOL"
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return &usageError{fmt.Errorf("name one WorkerPool; see %s --help", cmd.CommandPath())}
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		pool, err := poolName(args[0])
		if err != nil {
			return err
		}
		c, err := f.connect()
		if err != nil {
			return err
		}
		return do(cmd.Context(), c, pool)
	}
	cmd.ValidArgsFunction = completeFirst(f.poolNames)
}

func (f *rolloutFlags) poolNames(ctx context.Context) ([]string, error) {
	c, err := f.connect()
	if err != nil {
		return nil, err
	}
	return c.Names(ctx)
}

// poolName takes a name as kubectl writes it, with its kind before a slash or without.
func poolName(text string) (string, error) {
	kind, name, qualified := strings.Cut(text, "/")
	if !qualified {
		return text, nil
	}
	switch strings.ToLower(kind) {
	case "workerpool", "workerpools", "wpool", "workerpool.workpulling.dev", "workerpools.workpulling.dev":
		return name, nil
	}
	return "", &usageError{fmt.Errorf("%q is no WorkerPool: only those have rollouts here; for a Deployment use kubectl rollout", text)}
}

func (f *rolloutFlags) statusCommand() *cobra.Command {
	var how rollout.Following
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show how a rollout goes on, until it is done",
		Long: `Status prints a line for each change in a rollout, and ends when every worker has the newest revision and is
ready. Old workers may still be finishing jobs. It does not wait for the workers that an autoscaler adds after the rollout.

It fails if the pool needs an edit: it is paused, or no worker can be made from its
template. Other obstacles, such as an image that cannot be pulled or a node that is missing, are shown and waited for, for as long as
--blocked-for says.`,
		Example: `  # Wait for a rollout in a pipeline, for ten minutes at most
  workpulling rollout status packers --timeout 10m

  # Print the status once
  workpulling rollout status packers --watch=false`,
	}
	f.about(cmd, func(ctx context.Context, c rollout.Cluster, pool string) error {
		if how.Revision < 0 {
			return &usageError{fmt.Errorf("--revision %d: a number of the history, or 0 for the newest", how.Revision)}
		}
		return c.Follow(ctx, pool, how, cmd.OutOrStdout())
	})
	flags := cmd.Flags()
	flags.BoolVarP(&how.Watch, "watch", "w", true, "go on until the rollout is done; false prints one line")
	durationVar(flags, &how.Timeout, "timeout", 0, "how long to wait before failing; 0 means for ever")
	flags.Int64Var(&how.Revision, "revision", 0, "fail unless this revision is the newest; 0 accepts any")
	durationVar(flags, &how.BlockedFor, "blocked-for", 10*time.Minute, "how long the rollout may be blocked before this fails; 0 means for ever")
	return cmd
}

func (f *rolloutFlags) historyCommand() *cobra.Command {
	var number int64
	output := &output{}
	cmd := &cobra.Command{
		Use:   "history",
		Short: "Show the revisions of a WorkerPool",
		Example: `  # Which revisions there are
  workpulling rollout history packers

  # What one of them holds
  workpulling rollout history packers --revision 3`,
	}
	f.about(cmd, func(ctx context.Context, c rollout.Cluster, name string) error {
		pool, err := c.Pool(ctx, name)
		if err != nil {
			return err
		}
		history, err := c.History(ctx, pool)
		if err != nil {
			return err
		}
		if number != 0 {
			revision, err := history.Find(number)
			if err != nil {
				return err
			}
			return output.revision(cmd.OutOrStdout(), revision)
		}
		return output.history(cmd.OutOrStdout(), history)
	})
	cmd.Flags().Int64Var(&number, "revision", 0, "show what this revision holds")
	output.add(cmd)
	return cmd
}

func (f *rolloutFlags) undoCommand() *cobra.Command {
	var number int64
	var dryRun bool
	output := &output{}
	cmd := &cobra.Command{
		Use:   "undo",
		Short: "Go back to an earlier revision",
		Long: `Undo returns a WorkerPool to an earlier revision. It restores the template, the flows, jobsMaySubmit, and the handler's command, port and path.
It does not restore settings that need no rollout, such as the handler's timeout or spec.concurrency.
This is a rollout like any other. A pool that is paused is changed too, and its workers are replaced when it is resumed.`,
		Example: `  # Back to the revision before, or to the last good one if the newest never started
  workpulling rollout undo packers

  # Back to a specific revision
  workpulling rollout undo packers --to-revision 3`,
	}
	f.about(cmd, func(ctx context.Context, c rollout.Cluster, pool string) error {
		if number < 0 {
			return &usageError{fmt.Errorf("--to-revision %d: a number of the history, or 0 for the one before the newest", number)}
		}
		change, err := c.Undo(ctx, pool, number, dryRun)
		if err == nil && dryRun {
			change.Did += " (dry run)"
		}
		return output.change(cmd, change, err)
	})
	cmd.Flags().Int64Var(&number, "to-revision", 0, "the revision to go back to; 0 means the previous one, or the last good one")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "let the API server check the change, and store nothing")
	output.add(cmd)
	return cmd
}

func (f *rolloutFlags) restartCommand() *cobra.Command {
	output := &output{}
	cmd := &cobra.Command{Use: "restart", Short: "Replace every worker of a WorkerPool, each after its jobs, at the pace of spec.update"}
	cmd.Example = "  workpulling rollout restart packers"
	f.about(cmd, func(ctx context.Context, c rollout.Cluster, pool string) error {
		change, err := c.Restart(ctx, pool)
		return output.change(cmd, change, err)
	})
	output.add(cmd)
	return cmd
}

func (f *rolloutFlags) pauseCommand(verb, short string, paused v1alpha1.Switch) *cobra.Command {
	output := &output{}
	cmd := &cobra.Command{Use: verb, Short: short, Example: "  workpulling rollout " + verb + " packers"}
	f.about(cmd, func(ctx context.Context, c rollout.Cluster, pool string) error {
		change, err := c.Pause(ctx, pool, paused)
		return output.change(cmd, change, err)
	})
	output.add(cmd)
	return cmd
}
