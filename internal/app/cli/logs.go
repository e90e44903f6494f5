package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
)

// logsFlags select whose output to print, and how much of it.
type logsFlags struct {
	target                              targetFlags
	pool, jobID                         string
	producer, sidecar, follow, previous bool
	tail                                int64
	since                               time.Duration
	// job is what jobID selects.
	job jobLines
}

func logsCommand() *cobra.Command {
	f := &logsFlags{}
	cmd := &cobra.Command{
		Use: "logs FLOW", Short: "Print the output of a flow's workers or producer", Args: usageArgs(cobra.ExactArgs(1)),
		Long: "Each line starts with the name of its worker. Control characters are escaped.",
		Example: `  # Follow all workers, including those that start later
  workpulling logs orders --follow

  # The lines of one job, with its traceback
  workpulling logs orders --job order-17

  # What the producer logged about failed attempts
  workpulling logs orders --producer --since 1h

  # Why an app crashed
  workpulling logs orders --pool packers --previous`,
	}
	f.target.addForFlows(cmd)
	flags := cmd.Flags()
	flags.BoolVarP(&f.follow, "follow", "f", false, "print new lines until Ctrl-C")
	flags.Int64Var(&f.tail, "tail", 100, "start with this many recent lines of each container; -1, the default with --since, means all")
	flags.Var(ageFlag{durationFlag{&f.since}}, "since", "only lines newer than this duration or time (clusters only)")
	flags.BoolVarP(&f.previous, "previous", "p", false, "the output of restarted containers before their last restart (clusters only)")
	flags.StringVar(&f.pool, "pool", "", "only the workers of this pool")
	flags.StringVar(&f.jobID, "job", "", "all lines of the job with this `id`, and no others")
	flags.BoolVar(&f.producer, "producer", false, "the producer instead of the workers")
	flags.BoolVar(&f.sidecar, "sidecar", false, "the workers' sidecars instead of their apps")
	must(cmd.RegisterFlagCompletionFunc("pool", completeNames(f.target.poolNames)))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case f.producer && (f.pool != "" || f.sidecar):
			return usagef("--pool and --sidecar select workers, so they exclude --producer")
		case f.follow && f.previous:
			return usagef("--previous prints output that has ended, so it excludes --follow")
		case f.target.standalone() && (f.since != 0 || f.previous):
			return usagef("--since and --previous need a cluster; use --tail")
		case flags.Changed("job") && f.jobID == "":
			return usagef("--job is empty")
		case f.jobID != "" && (f.producer || f.sidecar || f.previous || flags.Changed("tail")):
			return usagef("--job prints all of a job's lines in the apps' output, so it excludes --producer, --sidecar, --previous and --tail")
		case f.jobID != "" || f.since != 0 && !flags.Changed("tail"):
			f.tail = -1
		}
		pools, err := f.findPools(cmd, args[0])
		if err == nil && f.jobID != "" {
			f.job, err = f.findJob(cmd, args[0])
		}
		if err != nil {
			return err
		}
		if f.target.standalone() {
			return f.printRunLog(cmd, args[0], pools)
		}
		return f.printPodLogs(cmd, args[0], pools)
	}
	return cmd
}

// findPools checks that the flow and --pool exist, and returns the selected pools.
func (f *logsFlags) findPools(cmd *cobra.Command, flow string) (pools []client.Pool, err error) {
	flows, err := f.target.flows(cmd.Context())
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(flows, func(s client.Status) bool { return s.Name == flow })
	if at < 0 {
		return nil, notFoundf("there is no flow %q; %s", flow, f.target.hint(cmd, "`workpulling status` lists the flows"))
	}
	for _, pool := range flows[at].Pools {
		if f.pool == "" || f.pool == pool.Name {
			pools = append(pools, pool)
		}
	}
	if f.pool != "" && len(pools) == 0 {
		return nil, notFoundf("no pool %q pulls from flow %s", f.pool, flow)
	}
	return pools, nil
}

// notef writes a line to standard error. Each `command` in it reaches the same target as cmd.
func (f *logsFlags) notef(cmd *cobra.Command, format string, args ...any) {
	fmt.Fprintln(cmd.ErrOrStderr(), f.target.hint(cmd, fmt.Sprintf(format, args...)))
}

func notFoundf(format string, args ...any) error {
	return &client.Error{Kind: client.ErrNotFound, Message: fmt.Sprintf(format, args...)}
}
