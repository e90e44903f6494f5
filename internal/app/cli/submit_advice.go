package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The producer's problems that submit has its own words for.
const (
	idReused       = "id-reused"
	batchCancelled = "batch-cancelled"
	resultsOff     = "results-off"
)

// started says what becomes of the rows that have succeeded before, ahead of the first job.
func (r *submitReport) started(batch client.Batch, resumes bool) {
	r.locked(func() {
		r.began, r.resumes = &batch, resumes
		switch {
		case batch.ID == "" && r.flags.replace && r.flags.batchID != "":
			r.say(fmt.Sprintf("The flow has no batch %s, so rows whose ids it does not know run as new jobs.", r.batch))
		case r.flags.replace: // which never runs a success again
		case batch.ID == "" && resumes:
			r.say(fmt.Sprintf("The flow has no batch %s to resume. It is new, or was removed with its results. "+
				"Only rows that have succeeded in another batch are skipped.", r.batch))
			r.say(r.correctionAdvice())
		case batch.Counts.Confirmed == 0:
		case resumes:
			r.say(fmt.Sprintf("Resuming batch %s: rows that have succeeded are skipped.", r.batch))
		default:
			r.say(fmt.Sprintf("Batch %s has run before. Rows that ended before the flow's deduplication window will run again; "+
				"--resume skips those that have succeeded.", r.batch))
		}
	})
}

// correctionAdvice is for a user who expects --resume to recognise an edited file.
func (r *submitReport) correctionAdvice() string {
	const advice = "To correct rows of an earlier batch instead, cancel this one, and submit the file with --replace"
	if r.flags.read.IDField != "" {
		return advice + ", and with --batch-id only if the first run had one."
	}
	return fmt.Sprintf("%s --batch-id NAME. The first run printed the name, and `workpulling batches list %s` shows it after the |.", advice, r.cmd.Flags().Arg(0))
}

// warnOfOverwrites says once that jobs have discarded results of other batches since the command began.
func (r *submitReport) warnOfOverwrites(batch client.Batch) {
	r.locked(func() {
		if r.began != nil && isBatchNamed(batch, r.batch) && batch.Overwrites > r.began.Overwrites {
			r.sayOnce("Warning: some rows have the ids of jobs in an earlier batch, and have overwritten the results that it kept. " +
				"To keep the results of both, give each submission its own --batch-id.")
		}
	})
}

// quoteIfNeeded quotes text if a command that is pasted needs that.
func quoteIfNeeded(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return shell.Quote(text)
}

// leavesBatchOpen reports whether an input was not read to its end, and then says how to go on.
func (r *submitReport) leavesBatchOpen() (open bool) {
	r.locked(func() {
		open = r.unread != nil
		if !open || r.summary.New+r.summary.Known == 0 {
			return
		}
		rerun := "repeat the command with --replace"
		if r.flags.read.IDField == "" && r.unread.batch != "" {
			rerun = rerunAdvice(*r.unread)
		}
		r.advise(fmt.Sprintf("%s was not read to its end, so batch %s stays open. To go on, correct the file, and %s. "+
			"If the batch is still open then, or to do without the rest, run `workpulling batches close %s %s`.",
			r.unread.File, r.batch, rerun, r.cmd.Flags().Arg(0), quoteIfNeeded(r.batch)))
	})
	return open
}

// lostResultAdvice needs a batch id that is not in use.
func lostResultAdvice(batchID string) string {
	return "A job that has succeeded keeps its id, so --replace does not run it again. To get its result, check the flow's spec.results, " +
		"and submit only that file or row with a new batch id, such as --batch-id " + batchID
}

// The remaining methods need r.mu.

// notReplaced returns why a changed row was refused, and notes the remedy.
func (r *submitReport) notReplaced(receipt client.Receipt) string {
	switch receipt.State {
	case queue.StatusConfirmed:
		r.advise("To run a row that has succeeded again, submit it alone with a new --batch-id.")
		return "the row has changed, but its job has succeeded, so it is not replaced"
	case queue.StatusStored:
		r.advise("A worker can hold a job before it starts. Cancel such a job, and repeat the command.")
		return "the row has changed, but a worker holds its job, so it is not replaced"
	}
	return receipt.Error.Message
}

// stoppedEarly notes how to go on after an error, and returns it in the command's words.
func (r *submitReport) stoppedEarly(err error) error {
	const stillRun = "Stored jobs still run, and a few may not be counted. To continue, repeat the command "
	refusal, _ := errors.AsType[*client.Error](err)
	switch {
	case refusal != nil && refusal.Problem == batchCancelled:
		r.advise("To run the cancelled and the remaining rows after all, repeat the command with --replace" + r.rerunFlags)
		return fmt.Errorf("batch %s was cancelled while this command ran, so it submits no more rows", r.batch)
	case refusal != nil && refusal.Problem == idReused:
		return errors.New("stopped at a row that differs from the job that has succeeded at its position; the rows before it were submitted. " + explainIDField)
	case r.summary.New+r.summary.Known == 0 && !errors.Is(err, context.Canceled):
	case r.began != nil && !r.unrepeatable:
		r.advise(stillRun + "with --resume" + r.rerunFlags)
	default:
		r.advise(stillRun + "within the flow's deduplication window" + unlessZero(", with%s", r.rerunFlags))
	}
	return err
}

// The remaining methods need r.mu.

func (r *submitReport) say(text string) {
	r.clearProgress()
	fmt.Fprintln(r.cmd.ErrOrStderr(), r.flags.target.hint(r.cmd, text))
}

func (r *submitReport) sayOnce(text string) {
	if !r.noted[text] {
		r.noted[text] = true
		r.say(text)
	}
}

func (r *submitReport) sayOf(job submittedJob, text string) {
	if r.rowMessages++; r.rowMessages <= maxRowMessages {
		r.say(job.place() + ": " + strings.TrimSpace(text))
	}
}

func (r *submitReport) advise(text string) {
	if !r.noted[text] {
		r.noted[text] = true
		r.advice = append(r.advice, text)
	}
}

// warnIfEnded says if a known job has ended without success, because repeating it changes nothing.
func (r *submitReport) warnIfEnded(job submittedJob) {
	if job.State == queue.StatusStored || job.State == queue.StatusConfirmed {
		return
	}
	r.adviseReplace(job)
	if !r.flags.wait { // which names the row with its outcome
		r.sayOf(job, fmt.Sprintf("job %s is known and will not run: it is %s", job.ID, job.State))
	}
}

// adviseReplace says how to run a job again that has ended without success.
func (r *submitReport) adviseReplace(job submittedJob) {
	switch {
	case job.Reason == reasonReplaced:
	case r.flags.read.IDField != "":
		r.advise("To run only the failed and cancelled rows again, correct them, and repeat the command with --replace.")
	case job.State == queue.StatusCancelled && r.began != nil && r.began.ID != "":
		r.advise("To run the cancelled jobs, repeat the command with --replace.")
	case job.Line > 0:
		r.advise(fmt.Sprintf("To run only the failed and cancelled rows of %s again, correct them without adding or removing a row, and %s",
			job.File, rerunAdvice(job)))
	case job.batch != "":
		r.advise(fmt.Sprintf("To run %s again, %s", job.File, rerunAdvice(job)))
	}
}

// rerunAdvice says how to submit a job's file so that only the rows without a success run.
func rerunAdvice(job submittedJob) string {
	return fmt.Sprintf("submit that file alone, whole, with the same flags and --batch-id %s --replace", job.batch)
}
