package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/selection"
	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// batchOutage is how long a command that waits for a batch goes on while no producer answers.
const batchOutage = 2 * time.Minute

func batchesCommand() *cobra.Command {
	target := &targetFlags{}
	cmd := group(&cobra.Command{
		Use: "batches", Aliases: []string{"batch"}, Short: "Follow, cancel and retry the jobs of one submission",
		Long: `A BATCH is the name that "submit" prints, or an id as "batches list" prints it; quote an id, because it
contains a "|".`,
	}, listBatchesCommand(target), batchStatusCommand(target), advisingAdmin(batchResultsCommand(target)),
		advisingAdmin(cancelBatchCommand(target)), advisingAdmin(retryBatchCommand(target)), advisingAdmin(closeBatchCommand(target)))
	target.addForFlows(cmd)
	return cmd
}

// withBatch makes a command of a function of the batch that the second argument names.
func withBatch(cmd *cobra.Command, target *targetFlags, run func(*client.Flow, client.Batch) error) *cobra.Command {
	cmd.Args = usageArgs(cobra.ExactArgs(2))
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
		batch, err := flow.Batch(cmd.Context(), args[1])
		if err != nil {
			return err
		}
		return run(flow, batch)
	})
	return cmd
}

func listBatchesCommand(target *targetFlags) *cobra.Command {
	var pages paging
	var out output
	cmd := &cobra.Command{
		Use: "list FLOW", Aliases: []string{"ls"}, Short: "List a flow's batches, newest first", Args: usageArgs(cobra.ExactArgs(1)),
		Example: "  workpulling batches list orders",
	}
	pages.add(cmd)
	out.add(cmd)
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, _ []string) error {
		page, err := collect(cmd.Context(), pages, flow, func(ctx context.Context, flow *client.Flow, after int64, limit int) (client.Page[client.Batch], error) {
			return flow.Batches(ctx, after, limit)
		})
		if err != nil {
			return err
		}
		return printPage(cmd, out, page, "batches", listBatches)
	})
	return cmd
}

func listBatches(all []client.Batch) table {
	t := table{{"ID", "STATE", "JOBS", "COUNTS", "TIME LEFT", "AGE", "FINAL STEP"}}
	for _, b := range all {
		left := timeLeft(b)
		if b.Blocked != "" {
			left = "blocked"
		}
		t.add(b.ID, b.ShownState(), fmt.Sprint(b.Total), b.Counts.String(), left, age(b.CreatedAt), stepState(b.FinalStep))
	}
	return t.compact()
}

func stepState(step client.FinalStep) string {
	if step.HeldBy == "" {
		return jobjson.Word(step.State) + unlessZero(", released without %d of the results", step.ReleasedWithout)
	}
	return fmt.Sprintf("%s by %s (%s)", step.State, step.HeldBy, jobjson.Word(step.HeldByState))
}

func timeLeft(b client.Batch) string {
	if b.SecondsLeft == 0 {
		return ""
	}
	return span(b.SecondsLeft)
}

func describeBatch(b client.Batch) string {
	var t table
	t.addField("Batch", b.ID)
	t.addField("State", b.ShownState())
	t.addField("Jobs", strings.TrimSuffix(fmt.Sprintf("%d: %s", b.Total, b.Counts), ": "))
	t.addField("Final step", b.FinalStep.ID)
	t.addField("Step state", stepState(b.FinalStep))
	t.addField("Blocked", b.Blocked)
	t.addField("Lost results", jobjson.LostResults(b))
	if b.JobsPerSecond >= 1 {
		t.addField("Rate", fmt.Sprintf("%.1f jobs/s", b.JobsPerSecond))
	} else if b.JobsPerSecond > 0 {
		t.addField("Rate", "one job in "+span(1/b.JobsPerSecond))
	}
	t.addField("Time left", timeLeft(b))
	t.addField("Created", moment(b.CreatedAt))
	if b.ShownState() == batches.StateComplete {
		t.addField("Completed", moment(b.CompletedAt))
	}
	return t.String()
}

func batchStatusCommand(target *targetFlags) *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "status FLOW BATCH", Short: "Show a batch's counts and final step, its time left or what blocks it, and its lost results",
		Example: "  workpulling batches status orders may --wait",
	}
	out.add(cmd)
	wait := cmd.Flags().Bool("wait", false, "wait until the batch is complete or its final step is held, and exit with 3 unless all jobs and the step succeeded")
	return withBatch(cmd, target, func(flow *client.Flow, batch client.Batch) error {
		watch := newBatchWatch(cmd, target, flow, batch)
		for *wait && jobtext.InProgress(watch.batch) {
			watch.warn()
			if err := watch.next(cmd.Context()); err != nil {
				return err
			}
		}
		batch = watch.batch
		if counted, err := flow.CountLostResults(cmd.Context(), batch.ID); err != nil {
			printWarning(cmd, "the lost results could not be counted: "+err.Error())
		} else {
			batch.Results = counted.Results
		}
		err := out.printOr(cmd.OutOrStdout(), batch, describeBatch(batch))
		if batch.Results.Dropped+batch.Results.Removed > 0 {
			advice := jobjson.LostResultsAdvice
			if batch.FinalStep.ID != "" {
				advice = jobjson.LostResultsOfStepAdvice
			}
			list := fmt.Sprintf("The output of `workpulling batches results %s %s` names the jobs whose result is lost, and why. ", cmd.Flags().Arg(0), quoteIfNeeded(batch.ID))
			fmt.Fprintln(cmd.ErrOrStderr(), target.hint(cmd, list+advice))
		}
		if out.format == "" && !*wait {
			watch.explainOpen()
			watch.blocked = batch.Blocked // the table has it
			watch.warn()
		}
		if *wait && !jobtext.Succeeded(batch) {
			step := unlessZero("; final step: %s", jobjson.Word(batch.FinalStep.State))
			return cmp.Or(err, fmt.Errorf("%w: %s%s", errJobsFailed, cmp.Or(batch.Counts.String(), "no members"), step))
		}
		return err
	})
}

// batchWatch polls a batch, and shows its progress on standard error.
type batchWatch struct {
	cmd    *cobra.Command
	target *targetFlags
	flow   *client.Flow
	batch  client.Batch

	pause     backoff.Exponential
	printed   time.Time
	shown     client.BatchCounts
	explained bool
	blocked   string
	warnings  warningLimiter
}

func newBatchWatch(cmd *cobra.Command, target *targetFlags, flow *client.Flow, batch client.Batch) *batchWatch {
	return &batchWatch{
		cmd: cmd, target: target, flow: flow, batch: batch,
		pause: backoff.Exponential{Initial: 100 * time.Millisecond, Max: time.Second}, printed: time.Now(),
	}
}

// next waits a moment and reads the batch again.
func (w *batchWatch) next(ctx context.Context) error {
	const printEvery = 5 * time.Second
	since := time.Now()
	for w.pause.Wait(ctx) {
		batch, err := w.flow.Batch(ctx, w.batch.ID)
		if errors.Is(err, client.ErrUnavailable) && time.Since(since) < batchOutage {
			continue
		} else if err != nil {
			return err
		}
		w.batch = batch
		if time.Since(w.printed) >= printEvery && (batch.Counts != w.shown || !w.explained && batch.Counts.Stored == 0) {
			w.printed, w.shown = time.Now(), batch.Counts
			fmt.Fprintf(w.cmd.ErrOrStderr(), "%s%s\n", batch.Counts, unlessZero("; about %s left", timeLeft(batch)))
			w.explainOpen()
		}
		return nil
	}
	return interruptedError{ctx.Err()}
}

// start shows the progress of a long operation on the batch, until stop is called.
func (w *batchWatch) start() (stop func()) {
	ctx, cancel := context.WithCancel(w.cmd.Context())
	w.explained = true // a redrive keeps the batch open
	var watching sync.WaitGroup
	watching.Go(func() {
		for err := error(nil); err == nil; {
			err = w.next(ctx)
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// warn says what blocks the batch and, once and then rarely, that its jobs keep failing.
func (w *batchWatch) warn() {
	if w.batch.Blocked != "" && w.batch.Blocked != w.blocked {
		w.blocked = w.batch.Blocked
		printWarning(w.cmd, "The batch is blocked. "+w.blocked)
	}
	if w.warnings.admit(w.batch.Warning, time.Now()) {
		printWarning(w.cmd, w.batch.Warning)
	}
}

// explainOpen says once why a batch without unfinished jobs is not complete.
func (w *batchWatch) explainOpen() {
	if w.batch.State == batches.StateOpen && w.batch.Counts.Stored == 0 && w.batch.Blocked == "" && !w.explained {
		w.explained = true
		fmt.Fprintln(w.cmd.ErrOrStderr(), w.target.hint(w.cmd, "The batch is open, so more jobs may follow. If its submitter has stopped, "+
			"run that command or job again, or close the batch with `workpulling batches close`."))
	}
}

func cancelBatchCommand(target *targetFlags) *cobra.Command {
	var out output
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "cancel FLOW BATCH", Short: "Cancel a batch's unfinished jobs and its final step, and close it",
		Long:    "A submit or map that is still adding jobs stops with an error. One that begins later opens the batch again.",
		Example: "  workpulling batches cancel orders may --note 'wrong file'",
	}
	out.add(cmd)
	confirm.add(cmd)
	note := noteFlag(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "count the jobs, and change nothing")
	return withBatch(cmd, target, func(flow *client.Flow, batch client.Batch) (err error) {
		report := beginCancellation(cmd, selection.OfBatch(batch), *dryRun)
		if report.Matched > 0 && !*dryRun {
			if err := confirm.ask(cmd, fmt.Sprintf("Cancel the unfinished jobs (now %d) of batch %s?", report.Matched, batch.ID)); err != nil {
				return err
			}
		}
		// Even without an unfinished job, the request stops the submitters, whose next jobs may be on their way.
		if !*dryRun {
			stop := newBatchWatch(cmd, target, flow, batch).start()
			report.Cancellation, err = flow.CancelJobs(cmd.Context(), client.JobFilter{Batch: batch.ID}, *note)
			stop()
			report.Matched = max(report.Matched, report.Cancelled+report.Requested)
		}
		if err == nil && !*dryRun {
			_, err = flow.CloseBatch(cmd.Context(), batch.ID)
		}
		if err != nil && report.Cancellation == (client.Cancellation{}) {
			return err
		}
		text := report.String()
		if err == nil && !*dryRun && batch.FinalStep.State == jobjson.StepMissing {
			text += "Cancelled the incomplete batch. Its final step will not run.\n"
		}
		return errors.Join(err, out.printOr(cmd.OutOrStdout(), report, text))
	})
}

// batchRetry is the report of batches retry.
type batchRetry struct {
	Redriven int `json:"redriven"`
}

func retryBatchCommand(target *targetFlags) *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "retry FLOW BATCH", Short: "Redrive a batch's dead letters",
		Long:    `The jobs run again unchanged. To correct them, or to run cancelled jobs, use "submit --replace".`,
		Example: "  workpulling batches retry orders may",
	}
	out.add(cmd)
	note := noteFlag(cmd)
	return withBatch(cmd, target, func(flow *client.Flow, batch client.Batch) error {
		stop := newBatchWatch(cmd, target, flow, batch).start()
		n, err := flow.RedriveBatch(cmd.Context(), batch.ID, *note)
		stop()
		if err != nil && n == 0 {
			return err
		}
		if gone := int(batch.Counts.Cancelled + batch.Counts.Dropped); gone > 0 {
			advice := "To run those, submit them again with --replace."
			if batch.FinalStep.ID != "" {
				advice = jobjson.CorrectionAdvice
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "The payloads of %s that were cancelled or dropped are gone. %s\n", plural(gone, "job"), advice)
		}
		if n > 0 && batch.FinalStep.ReleasedWithout > 0 {
			fmt.Fprintln(cmd.ErrOrStderr(), "The final step was already released, and does not run again for these jobs. To include their results, submit the batch again.")
		}
		return errors.Join(err, out.printOr(cmd.OutOrStdout(), batchRetry{n}, fmt.Sprintf("Redrove %s.\n", plural(n, "dead letter"))))
	})
}

func closeBatchCommand(target *targetFlags) *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "close FLOW BATCH", Short: "Say that no more jobs follow, so that a batch can complete",
		Long:    `"submit" closes its batch by itself, unless it is interrupted.`,
		Example: "  workpulling batches close orders may",
	}
	out.add(cmd)
	return withBatch(cmd, target, func(flow *client.Flow, batch client.Batch) error {
		batch, err := flow.CloseBatch(cmd.Context(), batch.ID)
		if err != nil {
			return err
		}
		return out.printOr(cmd.OutOrStdout(), batch, describeBatch(batch))
	})
}
