package cli

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/internal/scaling/sizing"
)

func simulateCommand() *cobra.Command {
	var (
		out      output
		trace    string
		layout   layoutFlags
		start    time.Duration
		settings sizing.Settings
	)
	cmd := &cobra.Command{
		Use:   "simulate --trace FILE",
		Short: "Estimate a pool's cost and waits from a trace of jobs",
		Long: "Simulate runs the operator's autoscaling rule on a trace, in simulated time and without a cluster.\n" +
			"The trace is a CSV file with the columns arrival and duration, both in seconds. With --no-header,\n" +
			"they are the first two.",
		Example: `  workpulling simulate --trace jobs.csv --start-time 30s --target-wait 60s
  workpulling simulate --trace jobs.csv --max-replicas 8 -o json`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if trace == "" {
				return usagef("--trace is required: a CSV file with the columns arrival and duration")
			}
			if err := cmp.Or(checkSimulation(settings, start), layout.parseLayout(cmd)); err != nil {
				return err
			}
			jobs, err := loadTrace(trace, cmd.InOrStdin(), layout.read)
			if err != nil {
				return err
			}
			settings.Max = cmp.Or(settings.Max, math.MaxInt32)
			if !cmd.Flags().Changed("scale-down-delay") {
				settings = settings.WithDefaultDelay()
			}
			result, err := sizing.Simulate(cmd.Context(), jobs, settings, start)
			if err != nil {
				return err
			}
			return out.printOr(cmd.OutOrStdout(), result, simulationText(result))
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&trace, "trace", "", "the CSV `file`, or - for standard input")
	durationVar(flags, &start, "start-time", 30*time.Second, "how long a worker takes from its pod's creation to readiness")
	durationVar(flags, &settings.TargetWait, "target-wait", 0, "autoscaling.targetWaitSeconds (default: no target)")
	durationVar(flags, &settings.ScaleDownDelay, "scale-down-delay", 0, "autoscaling.scaleDownDelaySeconds (default: idle workers leave as the load falls, within 5m)")
	flags.IntVar(&settings.Min, "min-replicas", 0, "autoscaling.minReplicas")
	flags.IntVar(&settings.Max, "max-replicas", 0, "autoscaling.maxReplicas (default: no maximum)")
	flags.IntVar(&settings.SpareSlots, "spare-slots", 0, "autoscaling.spareSlots")
	flags.IntVar(&settings.Concurrency, "concurrency", 1, "how many jobs a worker runs at once")
	flags.IntVar(&settings.MaxJobsPerWorker, "max-jobs-per-worker", 0, "how many jobs a worker runs before it is replaced (default: no limit)")
	layout.addLayout(cmd)
	out.add(cmd)
	return cmd
}

// checkSimulation applies the limits of a WorkerPool's fields.
func checkSimulation(s sizing.Settings, start time.Duration) error {
	const day, maxWorkers = 24 * time.Hour, 10000
	return cmp.Or(
		inRange("start-time", start, 0, day),
		inRange("target-wait", cmp.Or(s.TargetWait, day), time.Second, day),
		inRange("scale-down-delay", s.ScaleDownDelay, 0, day),
		inRange("min-replicas", s.Min, 0, maxWorkers),
		inRange("max-replicas", cmp.Or(s.Max, maxWorkers), max(s.Min, 1), maxWorkers),
		inRange("spare-slots", s.SpareSlots, 0, maxWorkers),
		inRange("concurrency", s.Concurrency, 1, 1000),
		inRange("max-jobs-per-worker", s.MaxJobsPerWorker, 0, math.MaxInt32),
	)
}

func inRange[T int | time.Duration](flag string, value, low, high T) error {
	if value < low || value > high {
		return usagef("--%s %v: give a value from %v to %v", flag, value, low, high)
	}
	return nil
}

func simulationText(r sizing.Result) string {
	cost, w := fmt.Sprintf("%.0f pod seconds", r.PodSeconds), r.WaitSeconds
	if r.WorkSeconds > 0 {
		cost += fmt.Sprintf(", %.2f for each second of work", r.PodSeconds/r.WorkSeconds)
	}
	var t table
	t.addField("Jobs", strconv.Itoa(r.Jobs))
	t.addField("Work", fmt.Sprintf("%.0f seconds", r.WorkSeconds))
	t.addField("Cost", cost)
	t.addField("Wait", fmt.Sprintf("p50 %.1fs, p95 %.1fs, p99 %.1fs, longest %.1fs", w.P50, w.P95, w.P99, w.Max))
	t.addField("Workers", fmt.Sprintf("%d started, at most %d at once", r.PodsStarted, r.PeakWorkers))
	t.addField("Missed", r.Unmet.Cause)
	t.addField("Remedy", r.Unmet.Remedy)
	return t.String()
}
