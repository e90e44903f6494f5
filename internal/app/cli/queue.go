package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/runtime/backup"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
)

const queueLong = `An export holds a queue's pending jobs with their attempts, its dead letters, the ids that it
remembers and its audit trail. It can be imported into a Local or a PostgreSQL queue.

FLOW is a flow in the cluster, or with --data one of an active run on this machine. If the run is
stopped, pass the same -f, --data and --dsn as to "workpulling run".`

const queueExample = `  # Back up a running flow in the cluster, and verify the file
  workpulling queue export orders -n shop -o orders.ndjson
  workpulling queue check orders.ndjson

  # Restore it into a new, suspended flow
  workpulling queue import orders orders.ndjson -n shop

  # Back up a flow on this machine
  workpulling queue export orders -f flows/ | gzip > orders.ndjson.gz

  # Read what is left of a damaged Local queue
  workpulling queue salvage workpulling-data/flows/default/orders/queue -o rescued.ndjson`

// errDataLost ends a salvage that wrote a valid export but could not read everything.
var errDataLost = errors.New("the export is valid, but data may be missing from it, as listed above")

// streamingHeapBytes is a soft limit that keeps the garbage of large payloads from piling up.
const streamingHeapBytes = 160 << 20

func queueCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "queue", Short: "Back up, restore, verify and salvage queues", Long: queueLong, Example: queueExample,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRun: func(cmd *cobra.Command, _ []string) {
			if cmd.Name() != "salvage" && os.Getenv("GOMEMLIMIT") == "" { // a salvage holds an index
				debug.SetMemoryLimit(streamingHeapBytes)
			}
		},
	}
	cmd.PersistentFlags().BoolP("quiet", "q", false, "print no progress")
	cmd.AddCommand(exportCommand(), importCommand(), checkCommand(), salvageCommand())
	return cmd
}

func exportCommand() *cobra.Command {
	var target queueFlags
	cmd := &cobra.Command{Use: "export FLOW", Short: "Write a snapshot of a flow's queue", Long: queueLong, Args: usageArgs(cobra.ExactArgs(1))}
	cmd.Example = "  workpulling queue export orders -n shop -o orders.ndjson"
	cmd.ValidArgsFunction = completeFirst(target.flowNames)
	target.add(cmd)
	file := outputFileFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		progress := newProgress(cmd, "Exporting")
		return progress.finish("Exported", writeOutput(cmd, *file, func(out io.Writer) error {
			return target.with(cmd, args[0], func(ctx context.Context, q flowQueue) error {
				return q.Export(ctx, func(s queue.Snapshot) error {
					return backup.Write(out, backup.Origin{Flow: args[0], CreatedAt: time.Now()}, progress.track(s))
				})
			})
		}))
	}
	return cmd
}

func importCommand() *cobra.Command {
	var target queueFlags
	cmd := &cobra.Command{
		Use: "import FLOW FILE|-", Short: "Fill a flow's empty queue from an export", Args: usageArgs(cobra.ExactArgs(2)),
		Long: queueLong + "\n\nThe queue must never have stored a job. Suspend the flow in a cluster; stop the run on this machine.",
		Example: `  workpulling suspend orders -n shop
  workpulling queue import orders orders.ndjson -n shop
  workpulling resume orders -n shop`,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return completeNames(target.flowNames)(cmd, args, prefix)
		},
	}
	target.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(target.manifests) == 0 && target.standalone() {
			return usagef("an import on this machine needs a stopped run and the flow's manifest: add -f")
		}
		file, err := openVerified(cmd, args[1])
		if err != nil {
			return fmt.Errorf("nothing was imported: %w", err)
		}
		defer file.Close()
		_, snapshot, err := backup.Read(file)
		if err != nil {
			return err
		}
		progress := newProgress(cmd, "Importing")
		err = target.with(cmd, args[0], func(ctx context.Context, q flowQueue) error {
			return q.Import(ctx, progress.track(snapshot))
		})
		if err != nil && cmd.Context().Err() != nil {
			err = fmt.Errorf("interrupted, so all jobs or none were imported; repeat the command, which is refused if all were: %w", err)
		}
		return progress.finish("Imported", err)
	}
	return cmd
}

func checkCommand() *cobra.Command {
	var target queueFlags
	cmd := &cobra.Command{
		Use: "check FILE|-|DIR|--flow FLOW", Args: usageArgs(cobra.MaximumNArgs(1)),
		Short: "Verify an export, a Local queue's directory or a flow's queue without changing it",
		Example: `  workpulling queue check orders.ndjson
  workpulling queue check --flow orders -n shop`,
	}
	target.add(cmd)
	flow := cmd.Flags().String("flow", "", "check the queue of this flow")
	must(cmd.RegisterFlagCompletionFunc("flow", completeNames(target.flowNames)))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if (*flow == "") == (len(args) == 0) {
			return &usageError{errors.New("name one thing to check: an export, a directory, or --flow FLOW")}
		}
		progress := newProgress(cmd, "Checking")
		verify := func(s queue.Snapshot) error {
			if err := backup.Verify(progress.track(s)); err != nil {
				return err
			}
			switch {
			case progress.counts.Damaged > 0:
				return fmt.Errorf("the queue has damaged jobs: %s; drop them and submit them again under new ids", progress.counts)
			case progress.counts.DamagedMetadata > 0:
				return fmt.Errorf("the queue has damaged records: %s; start or restart the flow's producer, which repairs what it can, and then read its status", progress.counts)
			case progress.counts.DamagedResults > 0:
				return fmt.Errorf("the queue has damaged results, which go when their retention ends: %s", progress.counts)
			}
			return nil
		}
		if *flow != "" {
			return progress.finish("The queue is intact", target.with(cmd, *flow, func(ctx context.Context, q flowQueue) error {
				return q.Export(ctx, verify)
			}))
		}
		if info, err := os.Stat(args[0]); err == nil && info.IsDir() {
			if err = local.Export(cmd.Context(), local.Options{Dir: args[0]}, verify); errors.Is(err, local.ErrLocked) {
				err = fmt.Errorf("%w; check a running flow with --flow FLOW -f MANIFEST", err)
			}
			return progress.finish("The queue is intact", err)
		}
		file, err := openInput(args[0])
		if err != nil {
			return err
		}
		defer file.Close()
		return verifyExport(cmd, file)
	}
	return cmd
}

func salvageCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "salvage DIR", Short: "Export what can be read of a damaged Local queue", Args: usageArgs(cobra.ExactArgs(1)),
		Long: "It reads queue.db and queue.log in DIR, changes neither, and lists what is lost.\n" +
			"Exit code 4 means that the export is valid, but data may be missing from it.",
		Example: "  workpulling queue salvage workpulling-data/flows/default/orders/queue -o rescued.ndjson",
	}
	file := outputFileFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		dir, err := os.Stat(args[0])
		if err != nil {
			return err
		}
		if parent, err := os.Stat(filepath.Dir(*file)); *file != stdio && err == nil && os.SameFile(dir, parent) {
			return &usageError{errors.New("write the export outside the damaged directory")}
		}
		progress, lost := newProgress(cmd, "Salvaging"), false
		progress.nameDamaged = 0 // Salvage reports them
		options := local.SalvageOptions{Dir: args[0], Digest: endpoint.Digest, Report: func(loss string) {
			lost = true
			progress.println(loss)
		}}
		err = progress.finish("Salvaged", writeOutput(cmd, *file, func(out io.Writer) error {
			return local.Salvage(cmd.Context(), options, func(s queue.Snapshot) error {
				return backup.Write(out, backup.Origin{CreatedAt: time.Now()}, progress.track(s))
			})
		}))
		if err == nil && lost {
			return errDataLost
		}
		return err
	}
	return cmd
}
