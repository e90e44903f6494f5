package cli

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"mime"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/timetext"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// submitFlags are the flags of submit.
type submitFlags struct {
	target                     targetFlags
	output                     output
	lines, csv, wait, quiet    bool
	replace, resume, noBatch   bool
	noCheck                    bool
	batchID, source, outputDir string
	eventType, id              string

	layoutFlags
	notBefore, expires string
	// job has what all jobs share. It is completed by parse.
	job client.Submission
}

func submitCommand() *cobra.Command {
	f := submitFlags{target: targetFlags{submits: true}}
	cmd := &cobra.Command{
		Use:   "submit FLOW [--lines | --csv] [FILE...]",
		Short: "Submit files, lines or CSV rows as jobs",
		Long: `Submit makes a job of each file, or with --lines or --csv of each row. Without a file, or for -, it
reads standard input.

A job's id is the batch id and the row's position. The batch id is the file's digest, or for a pipe a
random value that is printed. Submitting an unfinished batch again resumes it: rows that have succeeded
are skipped. Once a batch is complete or idle, they run again after the flow's deduplication window, unless
you add --resume. A bad row is reported and skipped, and makes the exit code 1.

With --type, columns are matched to the task's parameters, if its workers have announced them. If the
columns of a file do not fit, the command stops before it stores a job.

The jobs form a batch, which "workpulling batches" follows, cancels and retries.`,
		Example: `  workpulling submit orders --csv orders.csv --id-field order --key-field customer -n shop
  workpulling submit orders --csv orders.csv --wait -o csv > results.csv
  workpulling submit orders --csv corrected.csv --batch-id may --replace
  workpulling submit thumbnails photos/*.jpg --priority low --wait --output-dir small
  workpulling submit llm --lines batch.jsonl --batch-id may --id-field custom_id --payload-field body --wait -o json
  echo '{"to": "ana@example.com"}' | workpulling submit shop --type send --wait
  echo '{"order": 17}' | workpulling submit shop --type charge --id charge-17
  echo hello | workpulling submit words --wait --data workpulling-data`,
		Args: usageArgs(cobra.MinimumNArgs(1)),
		RunE: f.target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
			if err := f.parse(cmd); err != nil {
				return err
			}
			if err := cmp.Or(f.checkBatchID(cmd, flow), f.checkBatchNamesItsJobs(cmd.Context(), flow)); err != nil {
				return err
			}
			if _, err := os.Stat(args[0]); err == nil && strings.ContainsAny(args[0], "./") { // no flow has such a name
				return usagef("%s is a file; name the flow first: %s", args[0], cmd.UseLine())
			}
			inputs, err := findInputs(args[1:])
			if err != nil {
				return err
			}
			if f.id != "" && len(inputs) > 1 {
				return usagef("--id names one job, so it takes one file")
			}
			if f.csv && f.output.format == outputCSV && len(inputs) > 1 && hasStream(inputs) {
				return usagef("-o csv needs the columns of all inputs first, and a pipe can be read only once; save it to a file, or submit it alone")
			}
			if f.resume && f.batchID == "" && hasStream(inputs) {
				return usagef("--resume needs the --batch-id of the first run, because a pipe gets a new batch each time")
			}
			if f.replacesByDigest() && (f.noBatch || hasStream(inputs)) {
				return nothingToReplace(cmd)
			}
			return f.submit(cmd, flow, inputs)
		}),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return completeFirst(f.target.flowNames)(cmd, args, prefix)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.lines, "lines", false, "make a job of each line of text or JSON Lines")
	flags.BoolVar(&f.csv, "csv", false, "make a job of each CSV row, as a JSON object of strings")
	flags.StringVar(&f.batchID, "batch-id", "", "the batch's `name`, which starts the jobs' ids (default: the file's digest)")
	flags.StringVar(&f.id, "id", "", "submit one job with this `id`, which the flow's app shares")
	flags.BoolVar(&f.noBatch, "no-batch", false, "let the flow keep no record of the batch, which saves time and space")
	flags.StringVar(&f.read.IDField, "id-field", "", "take each job's id from this `field` instead of the row's position")
	flags.StringVar(&f.read.PayloadField, "payload-field", "", "submit this `field` of each JSON line instead of the line")
	flags.StringVar(&f.eventType, "type", "", "the jobs' event type, such as the `name` of a task")
	flags.BoolVar(&f.noCheck, "no-check", false, "submit jobs that fit no announced task, for a worker that is not deployed yet")
	flags.BoolVar(&f.replace, "replace", false, "replace a job with the same id that waits, was cancelled or is a dead letter")
	flags.BoolVar(&f.resume, "resume", false, "skip the rows that have succeeded, however long ago")
	flags.StringVar(&f.source, "source", "", "the `scope` of the ids, for sharing them with other people (default: your user name)")
	flags.StringVar(&f.read.ContentType, "content-type", "", "the jobs' media `type` (default: detected)")
	f.addLayout(cmd)
	flags.StringVar(&f.job.Key, "key", "", "the `key` of all jobs, for fairness and order")
	flags.StringVar(&f.read.KeyField, "key-field", "", "take each job's key from this `field`")
	flags.StringVar(&f.job.Priority, "priority", "", "high, normal or low")
	durationVar(flags, &f.job.Delay, "delay", 0, "start no job before it has waited this long")
	flags.StringVar(&f.notBefore, "not-before", "", "start no job before this date or `time`")
	flags.StringVar(&f.expires, "expires", "", "make a dead letter of a job that waits to start or retry at this `time`, or after this duration")
	flags.BoolVar(&f.wait, "wait", false, "wait for the jobs, and print their results in the order of the input")
	addOutputDir(cmd, &f.outputDir)
	flags.BoolVarP(&f.quiet, "quiet", "q", false, "show no progress")
	must(cmd.RegisterFlagCompletionFunc("priority", cobra.FixedCompletions([]string{"high", "normal", "low"}, cobra.ShellCompDirectiveNoFileComp)))
	f.target.add(cmd)
	f.output.add(cmd, outputCSV)
	return cmd
}

// parse checks the flags, so that a mistake is reported once and not for each row.
func (f *submitFlags) parse(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	for _, name := range []string{"id", "batch-id", "id-field", "key", "key-field", "payload-field", "type", "source", "output-dir"} {
		if given(name) && cmd.Flag(name).Value.String() == "" { // an unset variable in a script
			return usagef("--%s is empty", name)
		}
	}
	switch {
	case given("id") && slices.ContainsFunc([]string{"lines", "csv", "batch-id", "source", "resume"}, given):
		return usagef("--id names one job, so it excludes --lines, --csv, --batch-id, --source and --resume")
	case f.lines && f.csv:
		return usagef("--lines and --csv exclude each other")
	case f.resume && f.noBatch:
		return usagef("--resume and --no-batch exclude each other")
	case given("output-dir") && !f.wait:
		return usagef("--output-dir needs --wait")
	case f.noCheck && !given("type"):
		return usagef("--no-check needs --type")
	case given("key") && given("key-field"):
		return usagef("--key and --key-field exclude each other")
	case !f.lines && !f.csv && (given("id-field") || given("key-field") || given("encoding")):
		return usagef("--id-field, --key-field and --encoding need --lines or --csv")
	case !f.lines && given("payload-field"):
		return usagef("--payload-field needs --lines, and a JSON object on each line")
	case given("type") && (strings.TrimSpace(f.eventType) != f.eventType || terminal.Line(f.eventType) != f.eventType):
		return usagef("--type %q: give UTF-8 text without control characters, and without spaces around it", f.eventType)
	case !f.csv && (given("delimiter") || given("header-line")):
		return usagef("--delimiter and --header-line need --csv")
	case !f.csv && (f.read.NoHeader || given("quotes")):
		return usagef("--no-header and --quotes need --csv")
	}
	f.noBatch = f.noBatch || given("id")
	f.read.Scalars = given("type") // the input of a task can be any JSON value
	if given("content-type") {
		if _, _, err := mime.ParseMediaType(f.read.ContentType); err != nil {
			return usagef("--content-type %q: %w", f.read.ContentType, err)
		}
	}
	if err := f.parseLayout(cmd); err != nil {
		return err
	}
	return f.parseSchedule(cmd)
}

func (f *submitFlags) parseSchedule(cmd *cobra.Command) (err error) {
	const prefix = "workpulling-"
	headers := map[string]string{}
	for _, name := range []string{"not-before", "delay", "expires", "priority", "key"} {
		if flag := cmd.Flag(name); flag.Changed {
			headers[prefix+name] = flag.Value.String()
		}
	}
	if f.notBefore != "" {
		if f.job.NotBefore, err = timetext.Time(f.notBefore, time.Local); err != nil {
			return usagef("--not-before %q: %w; for a duration, use --delay", f.notBefore, err)
		}
		headers[prefix+"not-before"] = f.job.NotBefore.Format(time.RFC3339Nano)
	}
	if f.job.ExpiresIn, err = timetext.Duration(f.expires); err == nil {
		headers[prefix+"expires"] = f.job.ExpiresIn.String()
	} else if f.expires != "" {
		if f.job.Expires, err = timetext.Time(f.expires, time.Local); err != nil {
			return usagef("--expires %q: %w, or else a duration such as 90s or 2d", f.expires, err)
		}
		headers[prefix+"expires"] = f.job.Expires.Format(time.RFC3339Nano)
	}
	if _, err := protocol.ParseSchedule(headers, time.Now()); err != nil {
		return usagef("%s", strings.NewReplacer(prefix, "--", "invalid message: the option ", "").Replace(err.Error()))
	}
	return nil
}

// longSubmission is after how many rows the batch is named, in case the command is killed later.
const longSubmission = 1000

// submit stores the jobs, with --wait waits for them at the same time, and always prints the counts.
func (f *submitFlags) submit(cmd *cobra.Command, flow *client.Flow, inputs []*input) error {
	ctx, stop := context.WithCancelCause(cmd.Context())
	defer stop(nil)
	files, err := openResultFiles(f.outputDir)
	if err != nil {
		return err
	}
	defer files.close()
	report := newSubmitReport(cmd, f, inputs, files, stop)
	if !f.job.Expires.IsZero() && f.job.Expires.Before(time.Now()) { // no error, so that a rerun can fetch results
		report.notef("--expires %s has passed, so each new job becomes a dead letter.", f.expires)
	}
	if err := f.checkResultsAreKept(ctx, flow, report); err != nil {
		return err
	}
	task, err := f.findTask(ctx, flow, report)
	if err != nil {
		return err
	}
	reader := newInputReader(f, cmd.InOrStdin(), inputs, report, task)
	batch := reader.batchName(ctx)
	report.batch = batch
	if f.replacesByDigest() {
		if err := reader.checkUnchanged(ctx, flow, batch); err != nil {
			return err
		}
	}
	stopProgress := report.showProgress(ctx, flow)

	onStored, finishWaiting := report.printJob, func() {}
	if f.wait {
		onStored, finishWaiting = waitForJobs(ctx, flow, report)
	}
	jobs := reader.jobs(ctx)
	if f.checksPositions() {
		jobs = reader.checkedJobs(ctx, flow)
	}
	_, err = flow.Submit(ctx, jobs, client.SubmitOptions{
		Source: f.source, AppIDs: f.id != "", Type: f.eventType, Batch: batch, Replace: f.replace, Resume: f.resume,
		StopAtChange: f.checksPositions() && hasStream(inputs), OnWait: report.waiting,
		OnStart: func(before client.Batch, resumes bool) {
			report.started(before, resumes)
			if before.HasFiles {
				keepResultNames(ctx, flow, before, inputs)
			}
		},
		OnReceipt: func(receipt client.Receipt) {
			if receipt.Index == longSubmission && batch != "" {
				report.notef("Submitting batch %s.", batch)
				checkOverwrites(ctx, flow, batch, report) // while an interruption can save the other results
			}
			if job, stored := report.received(receipt); stored {
				onStored(job)
			}
		},
	})
	if err == nil && batch != "" && !report.leavesBatchOpen() {
		err = closeBatch(ctx, flow, batch, report)
	} else if err == nil && batch != "" {
		checkOverwrites(ctx, flow, batch, report)
	}
	if err != nil {
		stop(err)
	}
	finishWaiting()
	stopProgress()
	if err = context.Cause(ctx); errors.Is(err, context.Canceled) {
		err = interruptedError{err}
	}
	return report.finish(err)
}

// closeBatch closes the batch after its last row.
func closeBatch(ctx context.Context, flow *client.Flow, name string, report *submitReport) error {
	batch, err := flow.CloseBatch(ctx, name)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return fmt.Errorf("closing the batch: %w", err)
	}
	report.warnOfOverwrites(batch)
	return report.closed(name, batch)
}

// checkOverwrites leaves errors to the requests that submit.
func checkOverwrites(ctx context.Context, flow *client.Flow, name string, report *submitReport) {
	if batch, err := flow.Batch(ctx, name); err == nil {
		report.warnOfOverwrites(batch)
	}
}

// checkBatchID refuses a batch's full id, and its displayed name in a cluster, which has its user's
// name in front. As a batch id, either would give every row a new id, and run it again.
func (f *submitFlags) checkBatchID(cmd *cobra.Command, flow *client.Flow) error {
	_, afterOwner, full := strings.Cut(f.batchID, "|")
	shown := cmp.Or(afterOwner, f.batchID)
	user, name, scoped := strings.Cut(shown, "/")
	scoped = scoped && !cmd.Flag("data").Changed
	if !full && !scoped {
		return nil
	}
	batch, err := flow.Batch(cmd.Context(), f.batchID)
	exists := err == nil && batch.Name == shown
	unanswered := errors.Is(err, client.ErrForbidden) || errors.Is(err, client.ErrUnavailable)
	if full && unanswered { // this request needs only an owner's rights, and outlasts a restart
		_, err = flow.BatchResults(cmd.Context(), f.batchID, 0, 1)
		exists = err == nil
	}
	switch {
	case !exists:
		return nil
	case scoped:
		return usagef("--batch-id takes a batch's name without its user; give --batch-id %s, and for another person's batch also --source %s",
			quoteIfNeeded(name), quoteIfNeeded(user))
	}
	return usagef("--batch-id takes a batch's name; under its full id, every row would run again. Give --batch-id %s", quoteIfNeeded(shown))
}

// checkBatchNamesItsJobs refuses the digest that named a batch of several files, or one with
// --id-field. The ids of such a batch's jobs do not start with it, so every row would run again.
func (f *submitFlags) checkBatchNamesItsJobs(ctx context.Context, flow *client.Flow) error {
	if _, err := hex.DecodeString(f.batchID); err != nil || len(f.batchID) != batchIDLength {
		return nil //nolint:nilerr // it is no digest
	}
	page, err := flow.BatchResults(ctx, f.batchID, 0, 1)
	switch {
	case errors.Is(err, client.ErrNotFound), errors.Is(err, client.ErrForbidden):
		return nil // the batch is new, or the caller may only submit
	case err != nil:
		return fmt.Errorf("checking whether batch %s has run before: %w", f.batchID, err)
	case len(page.Items) == 0 || strings.Contains(page.Items[0].ID, "|"+f.batchID):
		return nil
	}
	first, remedy := page.Items[0].ID, "If the first run had --id-field, leave out --batch-id"
	if match := fileBatchID.FindStringSubmatch(first); match != nil {
		remedy = fmt.Sprintf("To correct a file, submit it alone with its own batch id: --batch-id %s for the file of that job. "+
			"If no file has changed, leave out --batch-id", match[1])
	}
	return usagef("the ids of the jobs in batch %s, such as %q, do not start with its name, so every row would run again. %s", f.batchID, first, remedy)
}

// fileBatchID finds a file's digest in the id of one of its jobs.
var fileBatchID = regexp.MustCompile(`\|([0-9a-f]{16}(?:\.\d+)?)-\d+$`)

// interruptedError words the end of a context for people.
type interruptedError struct{ error }

func (interruptedError) Error() string   { return "interrupted" }
func (e interruptedError) Unwrap() error { return e.error }
