package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/selection"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

var (
	unfinishedStates = []string{queue.StatusStored, "scheduled", "blocked", "runnable", "running", jobjson.StateRetrying, jobjson.StateHeld}
	jobStates        = append(slices.Clone(unfinishedStates), queue.StatusConfirmed, "cancelled", queue.StatusDeadLettered, "dropped")
)

func jobsCommand() *cobra.Command {
	target := &targetFlags{}
	cmd := group(&cobra.Command{
		Use: "jobs", Aliases: []string{"job"}, Short: "List, inspect, cancel, retry and erase jobs",
		Long: `An ID is a job's id as "jobs list" prints it; quote it if it contains a "|". For a job that you
submitted yourself, the part after the last "|" is enough.`,
	}, listJobsCommand(target), getJobCommand(target), payloadCommand(target),
		advisingAdmin(resultCommand(target)), advisingAdmin(cancelCommand(target)), advisingAdmin(retryCommand(target)), eraseCommand(target))
	target.addForFlows(cmd)
	cmd.AddCommand(advisingAdmin(jobLogsCommand()))
	return cmd
}

// jobLogsCommand is `logs --job` with the id as an argument.
func jobLogsCommand() *cobra.Command {
	cmd := logsCommand()
	cmd.Use = "logs FLOW ID"
	cmd.Short = "Print a job's log, like logs --job"
	cmd.Example = "  workpulling jobs logs orders order-17"
	cmd.Args = usageArgs(cobra.ExactArgs(2))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error { return cmd.Flags().Set("job", args[1]) }
	for _, name := range []string{"job", "producer", "sidecar", "previous", "tail"} {
		must(cmd.Flags().MarkHidden(name))
	}
	return cmd
}

const typeUsage = "of this task or CloudEvents type; " + jobjson.DefaultType + " selects those without one"

const jobFilterFlags = "--state, --key, --type, --since, --id-prefix or --batch-id"

// addJobFilter registers the jobFilterFlags. It returns a function that checks them, and turns the word for
// a state into its value in the API.
func addJobFilter(cmd *cobra.Command, filter *client.JobFilter, states []string) (check func() error) {
	words := make([]string, len(states))
	for i, state := range states {
		words[i] = jobtext.State(client.Job{State: state})
	}
	known := strings.Join(words, ", ")
	cmd.Flags().StringVar(&filter.State, "state", "", "only jobs in this state: "+known)
	cmd.Flags().StringVar(&filter.Key, "key", "", "only jobs with this key")
	cmd.Flags().StringVar(&filter.Type, "type", "", "only jobs "+typeUsage)
	cmd.Flags().Var(pastTime{&filter.Since}, "since", "only jobs that were stored or have ended since this time, or within this duration")
	cmd.Flags().StringVar(&filter.IDPrefix, "id-prefix", "", "only jobs whose full id starts with this text")
	cmd.Flags().StringVar(&filter.Batch, "batch-id", "", "only jobs of this `batch`")
	must(cmd.RegisterFlagCompletionFunc("state", cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)))
	return func() error {
		filter.State = jobjson.CanonicalState(filter.State)
		if filter.State != "" && !slices.Contains(states, filter.State) {
			return usagef("--state %s: choose one of %s", filter.State, known)
		}
		return refuseEmpty(cmd, "state", "key", "type", "id-prefix", "batch-id")
	}
}

func listJobsCommand(target *targetFlags) *cobra.Command {
	var filter client.JobFilter
	var pages paging
	var out output
	cmd := &cobra.Command{
		Use: "list FLOW", Aliases: []string{"ls"}, Short: "List a flow's jobs, oldest first", Args: usageArgs(cobra.ExactArgs(1)),
		Long: `--contains searches the arguments of unfinished jobs, dead letters, and succeeded jobs whose input is kept, and lists
the newest first. It needs the right to read payloads. With that right, a table also shows the start of each job's arguments.`,
		Example: `  # What happened to the mail for this address
  workpulling jobs list orders --contains ana@example.com

  # What is running now
  workpulling jobs list orders --state running

  # The jobs that have failed and will run again, with the reason
  workpulling jobs list orders --state retrying

  # The final steps that wait for a person, with the member that holds each
  workpulling jobs list orders --state held

  # What one task has done in the last hour
  workpulling jobs list orders --type send_mail --since 1h

  # Every unfinished job of one customer
  workpulling jobs list orders --state unfinished --key acme --limit 0`,
	}
	checkFilter := addJobFilter(cmd, &filter, jobStates)
	contains := cmd.Flags().String("contains", "", "only jobs whose arguments contain this `text`, in any letter case")
	pages.add(cmd)
	out.add(cmd)
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, _ []string) error {
		if err := cmp.Or(checkFilter(), refuseEmpty(cmd, "contains")); err != nil {
			return err
		}
		if *contains != "" {
			return searchJobs(cmd, flow, *contains, filter, pages, out)
		}
		page, texts, err := collectWithArguments(cmd.Context(), flow, out, pages, filter, flow.Jobs, func(job client.Job) int64 { return job.Sequence })
		if err != nil {
			return err
		}
		err = printPage(cmd, out, page, "jobs", func(jobs []client.Job) table {
			for i := range jobs {
				jobs[i].Arguments = texts[jobs[i].Sequence]
			}
			return listJobs(jobs)
		})
		if page.Next != 0 && out.format == "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "The oldest jobs come first. For newer ones, use --since, as in --since 10m, or select by --state or --type.")
		}
		return err
	})
	return cmd
}

func getJobCommand(target *targetFlags) *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "get FLOW ID", Short: "Show a job's state, input, attempts and logs", Args: usageArgs(cobra.ExactArgs(2)),
		Example: `  # Why does this job fail?
  workpulling jobs get orders order-17

  # Wait until it has finished, however it ends
  workpulling jobs get orders order-17 --wait -o json`,
	}
	out.add(cmd)
	wait := cmd.Flags().Bool("wait", false, "wait until the job has finished")
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
		if *wait {
			if _, err := waitForJob(cmd, flow, args[1]); err != nil {
				return err
			}
		}
		job, err := flow.Job(cmd.Context(), args[1])
		if err != nil {
			return err
		}
		var text string
		if out.format == "" {
			text = describeJob(job, target.hint(cmd, waitsFor(cmd.Context(), flow, job)), describeInput(cmd.Context(), flow, job))
		}
		return out.printOr(cmd.OutOrStdout(), job, text)
	})
	return cmd
}

const contentLong = "A file or pipe receives the exact bytes. On a terminal, control characters are escaped."

func payloadCommand(target *targetFlags) *cobra.Command {
	return &cobra.Command{
		Use: "payload FLOW ID", Short: "Print a job's payload, if the flow still has it", Long: contentLong,
		Example: "  workpulling jobs payload orders order-17 > order.json",
		Args:    usageArgs(cobra.ExactArgs(2)),
		RunE: target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
			content, err := flow.Payload(cmd.Context(), args[1])
			if err != nil {
				return err
			}
			return printContent(cmd.OutOrStdout(), content)
		}),
	}
}

func resultCommand(target *targetFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "result FLOW ID", Short: "Print a job's result", Long: "The flow needs spec.results. " + contentLong,
		Example: "  workpulling jobs result orders order-17 --wait > invoice.pdf",
		Args:    usageArgs(cobra.ExactArgs(2)),
	}
	wait := cmd.Flags().Bool("wait", false, "wait until the job has finished")
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
		if *wait {
			// A result can outlive its job's record, so Result reports a job that is not found.
			job, err := waitForJob(cmd, flow, args[1])
			if err != nil && !errors.Is(err, client.ErrNotFound) {
				return err
			} else if err == nil && job.State != queue.StatusConfirmed {
				return fmt.Errorf("%w: job %q is %s%s", errJobsFailed, job.ID, job.State, unlessZero(": %q", jobtext.Failure(job.Reason)))
			}
		}
		content, err := flow.Result(cmd.Context(), args[1])
		if err != nil {
			return err
		}
		return printContent(cmd.OutOrStdout(), content)
	})
	return cmd
}

// cancellation is the report of jobs cancel.
type cancellation struct {
	client.Cancellation
	// Matched includes the FinalSteps.
	Matched    int  `json:"matched"`
	FinalSteps int  `json:"finalSteps,omitempty"`
	DryRun     bool `json:"dryRun,omitempty"`
}

// beginCancellation prints the warning that precedes the question and the report of a dry run.
func beginCancellation(cmd *cobra.Command, count selection.Count, dryRun bool) cancellation {
	if warning := count.CancelWarning(); warning != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), warning)
	}
	return cancellation{Matched: count.Jobs, FinalSteps: count.FinalSteps, DryRun: dryRun}
}

func (c cancellation) String() string {
	text := c.counts()
	if c.Restarted > 0 {
		text += fmt.Sprintf("Forced %s: a worker restarts once its other jobs have finished.\n", plural(c.Restarted, "job"))
	}
	if c.Disconnected > 0 {
		text += fmt.Sprintf("Forced %s by disconnecting: a handler that ignores this may still run.\n", plural(c.Disconnected, "job"))
	}
	if c.Batches > 0 {
		text += jobtext.BatchesStopped(c.Batches) + "\n"
	}
	if c.ForbiddenBatches > 0 {
		text += jobtext.BatchesForbidden + "\n"
	}
	return text
}

func (c cancellation) counts() string {
	switch {
	case c.Matched == 0:
		return "No unfinished job matches.\n"
	case c.DryRun:
		return fmt.Sprintf("Would cancel %s.\n", plural(c.Matched, "job"))
	case c.Batches > 0 && c.Cancelled+c.Requested == 0: // their jobs had ended
		return ""
	case c.Requested == 0:
		return fmt.Sprintf("Cancelled %s.\n", plural(c.Cancelled, "job"))
	}
	text := unlessZero("Cancelled %d. ", c.Cancelled)
	if asked := c.Requested - c.Restarted - c.Disconnected; asked > 0 {
		text += fmt.Sprintf("Asked workers to stop %s; one that finishes first still succeeds.\n", plural(asked, "job"))
	}
	return text
}

func cancelCommand(target *targetFlags) *cobra.Command {
	var filter client.JobFilter
	var flags bulkFlags
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "cancel FLOW [ID...]", Short: "Cancel unfinished jobs", Args: usageArgs(cobra.MinimumNArgs(1)),
		Long: `A waiting job never runs. The handler of a running job is told to stop, and the job is not retried.
The batches that a job has submitted are cancelled with it, also if the job itself has ended.

--all, and --batch-id without another filter, also cancel final steps. Cancelling only members of a batch leaves its step held.`,
		Example: `  workpulling jobs cancel orders order-17

  # Stop a handler that does not react, by the pool's hangPolicy
  workpulling jobs cancel orders order-17 --force

  # Give up the jobs of one task that keep failing
  workpulling jobs cancel orders --state retrying --type send_mail

  # Count a customer's jobs, then cancel them
  workpulling jobs cancel orders --key acme --dry-run
  workpulling jobs cancel orders --key acme --note 'account closed'`,
	}
	checkFilter := addJobFilter(cmd, &filter, unfinishedStates)
	flags.add(cmd, "unfinished jobs")
	confirm.add(cmd)
	force := cmd.Flags().Bool("force", false, "apply the pool's hangPolicy to running handlers at once, which can restart workers; needs IDs")
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) (err error) {
		ctx, ids := cmd.Context(), distinct(args[1:])
		if err := cmp.Or(checkFilter(), flags.checkSelection(ids, filter != client.JobFilter{}, jobFilterFlags)); err != nil {
			return err
		}
		verb, cancelOne := "Cancel", flow.Cancel
		if *force {
			if len(ids) == 0 {
				return usagef("--force can restart workers, so it needs IDs; cancel without it, and then force the jobs that still run")
			}
			verb, cancelOne = "Force the cancellation of", flow.ForceCancel
		}
		filter.State = cmp.Or(filter.State, queue.StatusStored)
		count, err := countCancellable(cmd, flow, ids, filter)
		if err != nil {
			return err
		}
		report := beginCancellation(cmd, count, flags.dryRun)
		if report.Matched > 0 && !flags.dryRun {
			what := plural(report.Matched, "job")
			if len(ids) == 0 {
				what = fmt.Sprintf("all matching jobs (now %d)", report.Matched)
			}
			if err := confirm.ask(cmd, fmt.Sprintf("%s %s of flow %s?", verb, what, args[0])); err != nil {
				return err
			}
			if len(ids) == 0 {
				line := newProgressLine(cmd)
				report.Cancellation, err = flow.CancelJobsWithProgress(ctx, filter, *flags.note, func(c client.Cancellation) {
					line.show(fmt.Sprintf("Cancelling: %d of %d jobs", c.Cancelled+c.Requested, report.Matched))
				})
				line.clear()
			} else {
				report.Cancellation, err = cancelEach(ids, func(id string) (client.Cancellation, error) { return cancelOne(ctx, id, *flags.note) })
			}
		}
		return errors.Join(err, flags.output.printOr(cmd.OutOrStdout(), report, report.String()))
	})
	return cmd
}

// countJobs shows the progress of a count.
func countJobs(cmd *cobra.Command, flow *client.Flow, filter client.JobFilter, count selection.Counter) (selection.Count, error) {
	line := newProgressLine(cmd)
	seen := 0
	n, err := count(cmd.Context(), flow, filter, func(client.Job) bool {
		seen++
		line.show("Counting: " + plural(seen, "job"))
		return true
	})
	line.clear()
	lacksSource := filter.IDPrefix != "" && !strings.Contains(filter.IDPrefix, "|")
	if err == nil && n.Jobs == 0 && lacksSource {
		fmt.Fprintln(cmd.ErrOrStderr(), "If `jobs list` shows a | in the ids, --id-prefix must include the source before it.")
	}
	return n, err
}

// countCancellable counts the jobs that match the filter, or checks that those with ids can be cancelled.
func countCancellable(cmd *cobra.Command, flow *client.Flow, ids []string, filter client.JobFilter) (selection.Count, error) {
	if len(ids) == 0 {
		return countJobs(cmd, flow, filter, selection.ToCancel)
	}
	var jobs []client.Job
	for _, id := range ids {
		job, err := flow.Job(cmd.Context(), id)
		if err != nil {
			return selection.Count{}, err
		} else if job.State != queue.StatusStored && job.State != "cancelled" && job.UnfinishedBatches == 0 {
			return selection.Count{}, fmt.Errorf("nothing was cancelled: job %q has already finished (%s)", job.ID, jobjson.Word(job.State))
		}
		jobs = append(jobs, job)
	}
	return selection.OfJobs(cmd.Context(), flow, jobs), nil
}

func cancelEach(ids []string, cancel func(id string) (client.Cancellation, error)) (total client.Cancellation, err error) {
	for _, id := range ids {
		one, failure := cancel(id)
		total.Cancelled, total.Requested, err = total.Cancelled+one.Cancelled, total.Requested+one.Requested, errors.Join(err, failure)
		total.Restarted, total.Disconnected = total.Restarted+one.Restarted, total.Disconnected+one.Disconnected
		total.Batches += one.Batches
		total.ForbiddenBatches += one.ForbiddenBatches
	}
	return total, err
}
