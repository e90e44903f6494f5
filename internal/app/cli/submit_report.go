package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/runtime/queue"
)

// maxRowMessages is how many rows are named on standard error.
const maxRowMessages = 100

// submittedJob is what --output prints for a row or file. With Error it is no job, or has no result.
type submittedJob struct {
	File         string `json:"file"`
	Line         int    `json:"line,omitempty"`
	ID           string `json:"id,omitempty"`
	State        string `json:"state,omitempty"`
	New          bool   `json:"new"`
	Reason       string `json:"reason,omitempty"`
	Error        string `json:"error,omitempty"`
	ContentType  string `json:"contentType,omitempty"`
	Result       string `json:"result,omitempty"`
	ResultBase64 []byte `json:"resultBase64,omitempty"`

	ContentUnchecked bool `json:"contentUnchecked,omitempty"`

	batch string
	// resultName is the name of a whole file in its batch, and outputFile that of its result in --output-dir.
	resultName, outputFile string
	// restUnread is set if the input was not read beyond this refused row.
	restUnread bool
	// row counts the rows of all inputs from 0, and sequence is the job's in the flow.
	row      int
	sequence int64
	// refused is set if the row is no job, and retried once an attempt is known to have failed.
	refused, retried bool
}

func (j submittedJob) place() string { return j.File + unlessZero(", line %d", j.Line) }

// submitSummary is what --output prints last.
type submitSummary struct {
	client.SubmitCounts
	// Skipped counts the known jobs of a resumed batch that had succeeded.
	Skipped   int `json:"skipped,omitempty"`
	Succeeded int `json:"succeeded,omitempty"`
	Failed    int `json:"failed,omitempty"`
	// Unread counts the jobs whose outcome or result was gone.
	Unread int `json:"unread,omitempty"`
	// Batch is the id of the batch that was closed.
	Batch string `json:"batch,omitempty"`
	Error string `json:"error,omitempty"`
}

func (s submitSummary) unfinished() int { return s.New + s.Known - s.Succeeded - s.Failed - s.Unread }

// submitReport counts and prints what happens to the rows. It is safe for concurrent use.
type submitReport struct {
	cmd   *cobra.Command
	flags *submitFlags
	// stop ends the command with an error.
	stop context.CancelCauseFunc
	// rerunFlags is what a rerun needs in order to have the same ids.
	rerunFlags string
	// unrepeatable is set if no flag gives a rerun both the same ids and the same batch.
	unrepeatable bool
	bytesRead    byteCounter
	// bytesTotal is 0 if it is unknown.
	bytesTotal int64

	mu      sync.Mutex
	summary submitSummary
	printer *rowPrinter
	files   *resultFiles
	// began is the batch before the first job, or nil if the flow cannot resume it.
	began   *client.Batch
	resumes bool
	// unread is the first row beyond which an input was not read, or nil.
	unread *submittedJob
	// rerunID is a new batch id for the advice about lost results.
	rerunID string
	// batch is the name under which the jobs are submitted, or empty.
	batch string
	// unfinished has the stored jobs that the printer has not received, by their row.
	unfinished map[int]submittedJob
	// retrying counts those of them that have failed an attempt, and retryMessages all that did.
	retrying, retryMessages int
	// pending has the jobs without a receipt by their index, and sent is the next index.
	pending map[int]submittedJob
	sent    int
	// firstNew and lastNew are the range of the sequences of the new jobs.
	firstNew, lastNew int64
	firstID, lastID   string
	rowMessages       int
	// advice is printed at the end, and noted holds what is printed only once.
	advice []string
	noted  map[string]bool
	// unreadSuccesses counts the jobs among summary.Unread that are known to have succeeded.
	unreadSuccesses int
	// forbidden is set if a row was refused for a missing right.
	forbidden bool
	// outputErr is the first failure to write the output.
	outputErr error
	// waitsFor says why no job is stored at the moment.
	waitsFor string
	// running describes the oldest unfinished job while it runs.
	running string
	// delayShown is set once a delayed job has been named.
	delayShown bool
	// progressShown is set while the terminal's last line is the progress, and finished at the end.
	progressShown, finished bool
}

func newSubmitReport(cmd *cobra.Command, flags *submitFlags, inputs []*input, files *resultFiles, stop context.CancelCauseFunc) *submitReport {
	r := &submitReport{
		cmd: cmd, flags: flags, stop: stop, files: files,
		printer: newRowPrinter(cmd.OutOrStdout(), flags, len(inputs)),
		pending: map[int]submittedJob{}, unfinished: map[int]submittedJob{}, noted: map[string]bool{},
	}
	for _, in := range inputs {
		if r.bytesTotal += in.size; in.stream {
			r.bytesTotal = 0
			break
		}
	}
	return r
}

// locked runs f unless the report is finished, which a reader of standard input can outlive.
func (r *submitReport) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.finished {
		f()
	}
}

func (r *submitReport) notef(format string, args ...any) {
	r.locked(func() { r.say(fmt.Sprintf(format, args...)) })
}

// useColumns announces the columns of the next rows.
func (r *submitReport) useColumns(names []string) {
	r.locked(func() { r.printer.sheet.useColumns(names) })
}

// add gives a row its place in the output. The row must then be passed to expect or refuse.
func (r *submitReport) add(job submittedJob, cells []string) submittedJob {
	r.locked(func() {
		var err error
		job.row, err = r.printer.add(cells)
		r.checkOutput(err)
	})
	return job
}

// expect announces the next job that is submitted.
func (r *submitReport) expect(job submittedJob) {
	r.locked(func() {
		r.pending[r.sent] = job
		r.sent++
	})
}

// refuse reports a row or file that is no job.
func (r *submitReport) refuse(job submittedJob, cause string) {
	r.locked(func() {
		r.summary.Refused++
		job.Error, job.refused = cause, true
		r.sayOf(job, cause)
		r.write(job, client.Content{})
		switch {
		case job.restUnread:
			r.unread = cmp.Or(r.unread, &job)
		case job.batch != "" && job.Line > 0 && r.flags.read.IDField == "":
			r.advise(fmt.Sprintf("To add only the refused rows of %s, correct them without adding or removing a row, and %s", job.File, rerunAdvice(job)))
		}
	})
}

// received counts a receipt, and returns its job and whether the flow has that.
func (r *submitReport) received(receipt client.Receipt) (job submittedJob, stored bool) {
	r.mu.Lock()
	job, r.waitsFor = r.pending[receipt.Index], ""
	delete(r.pending, receipt.Index)
	job.ID, job.State, job.New, job.sequence = receipt.ID, receipt.State, receipt.New, receipt.Sequence
	job.ContentUnchecked = receipt.ContentUnchecked
	var cause string
	switch byField := r.flags.read.IDField != ""; {
	case receipt.Error == nil && receipt.New:
		r.summary.New++
		r.firstNew, r.lastNew = cmp.Or(r.firstNew, receipt.Sequence), max(r.lastNew, receipt.Sequence)
	case receipt.Error == nil:
		r.summary.Known++
		if r.resumes && job.State == queue.StatusConfirmed {
			r.summary.Skipped++
		}
		r.warnIfEnded(job)
		if job.ContentUnchecked {
			r.advise("Warning: some rows succeeded before the flow's deduplication window, so they could not be compared with their jobs. " +
				"If you have edited, added or removed such a row, it has not run, and its result is that of the row that had its id. " +
				"A flow can compare only rows that were submitted in a batch.")
		}
		if byField && r.firstNew > 0 && r.firstNew <= receipt.Sequence && receipt.Sequence <= r.lastNew {
			r.sayOf(job, "an earlier row has the same id and content, so both are one job")
		}
	case errors.Is(receipt.Error, client.ErrForbidden):
		cause, job.batch, r.forbidden = receipt.Error.Message, "", true
	case receipt.Error.Problem != idReused:
		cause = receipt.Error.Message
	case r.flags.replace:
		cause, job.batch, job.State = r.notReplaced(receipt), "", ""
	case r.flags.id != "":
		cause, job.batch = "the flow has this id with other content or options", ""
		r.advise("To correct a job that waits or has failed, add --replace. Otherwise choose another --id.")
	case byField:
		cause = "an earlier row or job has the same id, and other content or options"
		r.advise("Each value of --id-field is one job. To correct jobs that wait or have failed, add --replace. " +
			"To submit all rows as new jobs, add a new --batch-id.")
	default:
		cause, job.batch = "the job that this batch already has at this position has other content or options", ""
		r.advise("The input or the options have changed since this batch was submitted. To correct jobs that wait or have failed, " +
			"add --replace. If rows were inserted, the last ones are now stored twice. A new --batch-id submits everything again; --id-field lets rows move.")
	}
	if receipt.Error == nil {
		r.firstID, r.lastID = cmp.Or(r.firstID, receipt.ID), receipt.ID
		job.outputFile = r.files.reserve(job.resultName, job.ID, func(note string) { r.sayOf(job, note) })
		r.unfinished[job.row] = job
	}
	r.mu.Unlock()
	if receipt.Error != nil {
		r.refuse(job, cause)
	}
	return job, receipt.Error == nil
}

// closed names the batch that was closed, or the zero value, and says if it lacks some of the rows.
// It returns an error if the batch was cancelled after the last row.
func (r *submitReport) closed(name string, batch client.Batch) (err error) {
	r.locked(func() {
		if r.began != nil && batch.Cancellations > r.began.Cancellations && isBatchNamed(batch, name) {
			err = &client.Error{Kind: client.ErrConflict, Problem: batchCancelled, Message: "the batch was cancelled"}
		}
		r.summary.Batch = batch.ID
		rows := r.summary.New + r.summary.Known
		if !isBatchNamed(batch, name) {
			name = batch.Name // the replaced jobs have stayed in their batch
		}
		switch {
		case batch.ID == "" && rows > 0:
			r.say("No batch was made, because the known jobs stay in their earlier batches.")
		case batch.ID == "" && r.flags.batchID != "":
			r.say("No batch was made, because there is no job.")
		case int(batch.Total) < rows:
			r.say(fmt.Sprintf("Batch %s has %s. The other rows are known jobs of earlier batches, or repeat a row.", name, plural(int(batch.Total), "job")))
		case batch.Total > 1 || r.flags.batchID != "":
			r.say(fmt.Sprintf("Batch %s has %s.", name, plural(int(batch.Total), "job")))
		}
	})
	return err
}

func isBatchNamed(batch client.Batch, name string) bool {
	return batch.Name == name || strings.HasSuffix(batch.Name, "/"+name)
}

func (r *submitReport) printJob(job submittedJob) {
	r.locked(func() { r.write(job, client.Content{}) })
}

// retries names a row whose job has failed an attempt, which can be long before it ends.
func (r *submitReport) retries(row int, reason string) {
	r.locked(func() {
		job := r.unfinished[row]
		if job.retried {
			return
		}
		job.retried = true
		r.unfinished[row] = job
		r.retrying++
		r.retryMessages++
		if r.retryMessages <= maxRowMessages {
			r.say(fmt.Sprintf("%s: job %s failed, and is tried again%s", job.place(), job.ID, unlessZero(": %s", jobtext.Failure(reason))))
		}
	})
}

// delayed names the first row whose handler put it off, as for a task that no worker has.
func (r *submitReport) delayed(row int, reason string) {
	r.locked(func() {
		if job := r.unfinished[row]; !r.delayShown {
			r.delayShown = true
			r.say(fmt.Sprintf("%s: job %s is delayed: %s", job.place(), job.ID, jobtext.Failure(reason)))
		}
	})
}

// ended reports the outcome of a job that was waited for.
func (r *submitReport) ended(o outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	job := r.unfinished[o.row]
	job.State, job.Reason, r.waitsFor = cmp.Or(o.state, job.State), o.reason, ""
	r.running = ""
	refusal, _ := errors.AsType[*client.Error](o.err)
	switch {
	case refusal != nil && refusal.Problem == resultsOff:
		r.summary.Succeeded++
		r.sayOnce("The flow keeps no results; spec.results turns them on.")
		r.files.skip()
	case errors.Is(o.err, client.ErrNotFound), refusal != nil && o.state == queue.StatusConfirmed && errors.Is(refusal, client.ErrForbidden):
		r.summary.Unread++
		if job.State == queue.StatusConfirmed {
			r.unreadSuccesses++
		}
		if job.State == queue.StatusConfirmed && errors.Is(o.err, client.ErrNotFound) {
			r.rerunID = cmp.Or(r.rerunID, randomBatchID())
			r.advise(lostResultAdvice(r.rerunID))
		}
		job.Error = o.err.Error()
		r.sayOf(job, job.Error)
	case o.err != nil:
		r.stop(o.err)
		return
	case job.State == queue.StatusConfirmed:
		r.summary.Succeeded++
		if err := r.files.write(job.outputFile, o.result.Body); err != nil {
			job.Error = err.Error()
			r.sayOf(job, job.Error)
		}
	default:
		r.summary.Failed++
		r.sayOf(job, fmt.Sprintf("job %s is %s%s", job.ID, job.State, unlessZero(": %s", jobtext.Failure(job.Reason))))
		r.adviseReplace(job)
	}
	if job.retried {
		r.retrying--
	}
	r.write(job, o.result)
}

// finish prints the counts, and returns the command's error. err is why it stopped early, or nil.
func (r *submitReport) finish(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.finished = true
	r.clearProgress()
	r.writeRest()
	err = cmp.Or(err, r.outputErr)
	s := &r.summary
	if r.rowMessages > maxRowMessages {
		r.say(fmt.Sprintf("%d more messages about rows are left out; -o csv and -o json list every row.", r.rowMessages-maxRowMessages))
	}
	if s.Skipped > 0 {
		r.say(fmt.Sprintf("Skipped %s that had succeeded.", plural(s.Skipped, "row")))
	}
	counts := r.counts() + "."
	if r.firstID != r.lastID {
		counts += fmt.Sprintf(" The first id is %s, and the last %s", r.firstID, r.lastID)
	} else {
		counts += unlessZero(" The id is %s", r.firstID)
	}
	if r.flags.wait || r.flags.output.format != "" {
		r.say(counts)
	} else {
		fmt.Fprintln(r.cmd.OutOrStdout(), r.flags.target.hint(r.cmd, counts))
	}
	switch {
	case err != nil:
		err = r.stoppedEarly(err)
	case r.forbidden:
		err = fmt.Errorf("not everything was submitted: %d refused; replacing was %w", s.Refused, client.ErrForbidden)
	case s.Refused > 0:
		err = fmt.Errorf("not everything was submitted: %d refused", s.Refused)
	case s.Failed > 0:
		err = fmt.Errorf("%w: %d failed", errJobsFailed, s.Failed)
	case s.Unread > 0:
		err = fmt.Errorf("%s could not be read", plural(s.Unread, "result"))
	case r.files.err() != nil:
		err = r.files.err()
	case s.Known > 0 && r.flags.id != "":
		r.advise("The flow has had this job before. To run it again, choose another --id.")
	case s.New == 0 && s.Known > 0 && r.flags.batchID == "" && !r.resumes:
		r.advise("The flow has had these jobs before. To run them again, add a new --batch-id.")
	}
	if s.Refused > 0 && s.New+s.Known > 0 && len(r.advice) > 0 {
		r.advise("Correct the refused rows before the flow forgets the rows that have succeeded, or those run again. " +
			"It remembers them for spec.deduplicationWindowSeconds or spec.results.retentionSeconds, whichever is longer.")
	}
	for _, advice := range r.advice {
		r.say(advice)
	}
	if r.flags.output.format == "" || r.flags.output.format == outputCSV {
		return err
	}
	if err != nil {
		s.Error = err.Error()
	}
	return cmp.Or(err, r.flags.output.printNext(r.cmd.OutOrStdout(), map[string]*submitSummary{"summary": s}))
}

// counts needs r.mu.
func (r *submitReport) counts() string {
	s := r.summary
	return fmt.Sprintf("%d new, %d known", s.New, s.Known) + unlessZero(", %d refused", s.Refused) +
		unlessZero("; %d succeeded", s.Succeeded+r.unreadSuccesses) + unlessZero(", %d of them without a result", r.unreadSuccesses) +
		unlessZero("; %d failed", s.Failed) + unlessZero("; %d with an unknown outcome", s.Unread-r.unreadSuccesses)
}
