package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/selection"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

func retryCommand(target *targetFlags) *cobra.Command {
	var filter client.JobFilter
	var flags bulkFlags
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "retry FLOW [ID...]", Short: "Run jobs now that are delayed, backing off, held or dead letters", Args: usageArgs(cobra.MinimumNArgs(1)),
		Long: `With IDs, retry ends any delay or back-off, or redrives a dead letter. In a paused pool, the job takes the next free slot.
With filters, it retries each job once that is retrying, or with --state failed each dead letter. It then never
starts a job that waits for its own time or for its handler's delay, and a pause still applies. Keys and limits always do.

The ID of a final step releases it, and --state held releases all held steps, after a question. A released step runs
without the results of the members that have not succeeded.`,
		Example: `  workpulling jobs retry orders order-17 order-18

  # After a repair: all failing jobs, or those of one task
  workpulling jobs retry orders --state retrying
  workpulling jobs retry orders --type send_mail

  # Run the final steps whose batches have members that did not succeed
  workpulling jobs retry orders --state held`,
	}
	checkFilter := addJobFilter(cmd, &filter, []string{jobjson.StateRetrying, jobjson.StateHeld, queue.StatusDeadLettered})
	flags.addWithoutAll(cmd)
	confirm.add(cmd)
	cmd.Flags().Lookup("yes").Usage = "do not ask before releasing held steps"
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
		if err := checkFilter(); err != nil {
			return err
		}
		ids := distinct(args[1:])
		switch filtered := filter != (client.JobFilter{}); {
		case filtered == (len(ids) > 0):
			return usagef("select the jobs in one way: by ids, or with %s; --state retrying selects all failing jobs", jobFilterFlags)
		case filtered:
			return retryMatching(cmd, flow, filter, flags, confirm)
		case flags.dryRun:
			return usagef("--dry-run needs filters; to see a job, use `workpulling jobs get`")
		}
		return retryEach(cmd, flow, ids, flags)
	})
	return cmd
}

// bulkRetry is the report of jobs retry with filters.
type bulkRetry struct {
	client.RetryCounts
	DryRun bool `json:"dryRun,omitempty"`
}

func (r bulkRetry) text(state string) string {
	switch {
	case r.Matched == 0 && state == jobjson.StateRetrying:
		return "No retrying job matches. To redrive dead letters, use --state failed.\n"
	case r.Matched == 0:
		return fmt.Sprintf("No %s job matches.\n", state)
	case state == queue.StatusDeadLettered && r.DryRun:
		return fmt.Sprintf("Would redrive %s.\n", plural(r.Matched, "dead letter"))
	case state == queue.StatusDeadLettered:
		return fmt.Sprintf("Redrove %s.\n", plural(r.Retried, "dead letter"))
	case state == jobjson.StateHeld && r.DryRun:
		return fmt.Sprintf("Would release %s. %s\n", plural(r.Matched, "final step"), jobtext.StepReleased)
	case r.DryRun:
		return fmt.Sprintf("Would retry %s, except any that is running or delayed by its handler.\n", plural(r.Matched, "job"))
	}
	return jobtext.RetryOutcome(state, r.RetryCounts) + "\n"
}

func retryMatching(cmd *cobra.Command, flow *client.Flow, filter client.JobFilter, flags bulkFlags, confirm confirmation) error {
	filter.State = cmp.Or(filter.State, jobjson.StateRetrying)
	count, err := countJobs(cmd, flow, filter, selection.Matching)
	if err != nil {
		return err
	}
	matched := count.Jobs
	if matched > 0 && !flags.dryRun && filter.State == jobjson.StateHeld {
		if err := confirm.ask(cmd, fmt.Sprintf("%s Release the held final steps (now %d)?", jobtext.StepReleased, matched)); err != nil {
			return err
		}
	}
	report := bulkRetry{client.RetryCounts{Matched: matched}, flags.dryRun}
	if matched > 0 && !flags.dryRun {
		line := newProgressLine(cmd)
		report.RetryCounts, err = flow.RetryJobs(cmd.Context(), filter, *flags.note, func(done client.RetryCounts) {
			line.show(fmt.Sprintf("Retrying: %d of %d jobs", done.Matched, max(matched, done.Matched)))
		})
		line.clear()
	}
	if err != nil {
		return fmt.Errorf("%s%w", unlessZero("stopped after retrying %d of the jobs: ", report.Retried), err)
	}
	return flags.output.printOr(cmd.OutOrStdout(), report, report.text(filter.State))
}

// retried is one line of the report of jobs retry with ids.
type retried struct {
	ID     string `json:"id"`
	Action string `json:"action"`
}

const actionReleased = "released"

func retryEach(cmd *cobra.Command, flow *client.Flow, ids []string, flags bulkFlags) (err error) {
	report := client.Page[retried]{Items: []retried{}}
	var text table
	for _, id := range ids {
		done, failure := retryJob(cmd.Context(), flow, id, *flags.note)
		if err = errors.Join(err, failure); failure == nil {
			report.Items = append(report.Items, done)
			text.add(done.ID, done.Action)
		}
	}
	if slices.ContainsFunc(report.Items, func(r retried) bool { return r.Action == actionReleased }) {
		defer fmt.Fprintln(cmd.ErrOrStderr(), jobtext.StepReleased)
	}
	return errors.Join(err, flags.output.printOr(cmd.OutOrStdout(), report, text.String()))
}

func retryJob(ctx context.Context, flow *client.Flow, id, note string) (retried, error) {
	job, err := flow.Job(ctx, id)
	switch {
	case err != nil:
		return retried{}, err
	case job.State == queue.StatusDeadLettered:
		_, err = flow.Redrive(ctx, client.DeadLetterFilter{ID: job.ID}, note)
		return retried{job.ID, "redriven"}, err
	case job.State != queue.StatusStored && waits.IsFinalStep(job.ID):
		return retried{}, fmt.Errorf("job %q has finished (%s). %s", job.ID, jobjson.Word(job.State), jobtext.StepNotCopied)
	case job.State != queue.StatusStored:
		how := "with --replace"
		if job.State == queue.StatusConfirmed {
			how = "under a new id"
		} else if fullIDOfTask.MatchString(job.ID) && job.Batch != "" {
			how = "from an SDK, with this id and the option replace"
		}
		return retried{}, fmt.Errorf("job %q has finished (%s), and its payload is gone; only if it must run again, submit it %s", job.ID, jobjson.Word(job.State), how)
	case jobtext.WaitsForBatch(job):
		return retried{job.ID, actionReleased}, flow.RunNow(ctx, job.ID, note)
	case job.Phase == "running":
		return retried{job.ID, "already running"}, nil
	case job.Phase != "scheduled": // it may be waiting for its turn in a pause
		err = flow.RunNow(ctx, job.ID, note)
		if errors.Is(err, client.ErrConflict) { // it has run meanwhile
			err = nil
		}
		return retried{job.ID, "already " + job.Phase}, err
	}
	return retried{job.ID, "due now"}, flow.RunNow(ctx, job.ID, note)
}
