package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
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

	batch string
}

// submitSummary is what --output prints last.
type submitSummary struct {
	client.SubmitCounts
	Succeeded int `json:"succeeded,omitempty"`
	Failed    int `json:"failed,omitempty"`
	// Unread counts the jobs whose outcome or result was gone.
	Unread int    `json:"unread,omitempty"`
	Error  string `json:"error,omitempty"`
}

// submitReport counts and prints what happens to the rows. It is safe for concurrent use.
type submitReport struct {
	cmd   *cobra.Command
	flags *submitFlags
	// stop ends the command with an error.
	stop context.CancelCauseFunc
	// oneJob is set if there can be only one result, which is then printed without a newline.
	oneJob bool
	// rerunFlags is what a rerun needs in order to have the same ids.
	rerunFlags string
	bytesRead  byteCounter
	// bytesTotal is 0 if it is unknown.
	bytesTotal int64

	mu      sync.Mutex
	summary submitSummary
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
	// waitsFor says why no job is stored at the moment.
	waitsFor string
	// progressShown is set while the terminal's last line is the progress, and finished at the end.
	progressShown, finished bool
}

func newSubmitReport(cmd *cobra.Command, flags *submitFlags, inputs []*input, stop context.CancelCauseFunc) *submitReport {
	r := &submitReport{
		cmd: cmd, flags: flags, stop: stop, oneJob: len(inputs) == 1 && !flags.lines && !flags.csv,
		pending: map[int]submittedJob{}, noted: map[string]bool{},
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
		job.Error = cause
		r.sayOf(job, cause)
		r.write(job, client.Content{})
		if job.batch != "" && job.Line > 0 && r.flags.read.IDField == "" {
			r.advise(fmt.Sprintf("To add only the refused rows of %s, correct them without adding or removing a row, and submit it with --batch-id %s", job.File, job.batch))
		}
	})
}

// received counts a receipt, and returns its job and whether the flow has that.
func (r *submitReport) received(receipt client.Receipt) (job submittedJob, stored bool) {
	const idReused = "id-reused"
	r.mu.Lock()
	job, r.waitsFor = r.pending[receipt.Index], ""
	delete(r.pending, receipt.Index)
	job.ID, job.State, job.New = receipt.ID, receipt.State, receipt.New
	var cause string
	switch byField := r.flags.read.IDField != ""; {
	case receipt.Error == nil && receipt.New:
		r.summary.New++
		r.firstNew, r.lastNew = cmp.Or(r.firstNew, receipt.Sequence), max(r.lastNew, receipt.Sequence)
	case receipt.Error == nil:
		r.summary.Known++
		if byField && r.firstNew > 0 && r.firstNew <= receipt.Sequence && receipt.Sequence <= r.lastNew {
			r.sayOf(job, "an earlier row has the same id and content, so both are one job")
		}
	case receipt.Error.Problem != idReused:
		cause = receipt.Error.Message
	case byField:
		cause = "an earlier row or job has the same id, and other content or options"
		r.advise("Each value of --id-field is one job. To submit changed rows as new jobs, add a new --batch-id.")
	default:
		cause, job.batch = "the job that this batch already has at this position has other content or options", ""
		r.advise("The input or the options have changed since this batch was submitted. If rows were inserted, the last ones " +
			"are now stored twice. A new --batch-id submits everything again; --id-field lets rows move.")
	}
	if receipt.Error == nil {
		r.firstID, r.lastID = cmp.Or(r.firstID, receipt.ID), receipt.ID
	}
	r.mu.Unlock()
	if receipt.Error != nil {
		r.refuse(job, cause)
	}
	return job, receipt.Error == nil
}

func (r *submitReport) printJob(job submittedJob) {
	r.locked(func() { r.write(job, client.Content{}) })
}

// ended reports the outcome of a job that was waited for.
func (r *submitReport) ended(o outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	job := *o.job
	refusal, _ := errors.AsType[*client.Error](o.err)
	switch {
	case refusal != nil && refusal.Problem == "results-off":
		r.summary.Succeeded++
		r.sayOnce("The flow keeps no results; spec.results turns them on.")
	case errors.Is(o.err, client.ErrNotFound):
		r.summary.Unread++
		job.Error = o.err.Error()
		r.sayOf(job, job.Error)
	case o.err != nil:
		r.stop(o.err)
		return
	case job.State == stateConfirmed:
		r.summary.Succeeded++
	default:
		r.summary.Failed++
		r.sayOf(job, fmt.Sprintf("job %s is %s%s", job.ID, job.State, unlessZero(": %s", job.Reason)))
	}
	r.write(job, o.result)
}

// finish prints the counts, and returns the command's error. err is why it stopped early, or nil.
func (r *submitReport) finish(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.finished = true
	r.clearProgress()
	s := &r.summary
	if r.rowMessages > maxRowMessages {
		r.say(fmt.Sprintf("%d more messages about rows are left out; -o json lists every row.", r.rowMessages-maxRowMessages))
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
	case err != nil && (s.New+s.Known > 0 || errors.Is(err, context.Canceled)):
		r.advise("Stored jobs still run, and a few may not be counted. To continue, repeat the command within the flow's deduplication window" + cmp.Or(r.rerunFlags, "."))
	case err != nil:
	case s.Refused > 0:
		err = fmt.Errorf("not everything was submitted: %d refused", s.Refused)
	case s.Failed > 0:
		err = fmt.Errorf("%w: %d failed", errJobsFailed, s.Failed)
	case s.Unread > 0:
		err = fmt.Errorf("%s could not be read", plural(s.Unread, "result"))
	case s.New == 0 && s.Known > 0 && r.flags.batchID == "":
		r.advise("The flow has had these jobs before. To run them again, add a new --batch-id.")
	}
	for _, advice := range r.advice {
		r.say(advice)
	}
	if r.flags.output.format == "" {
		return err
	}
	if err != nil {
		s.Error = err.Error()
	}
	return cmp.Or(err, r.flags.output.printNext(r.cmd.OutOrStdout(), map[string]*submitSummary{"summary": s}))
}

// The remaining methods need r.mu.

func (r *submitReport) counts() string {
	s := r.summary
	return fmt.Sprintf("%d new, %d known", s.New, s.Known) + unlessZero(", %d refused", s.Refused) +
		unlessZero("; %d succeeded", s.Succeeded) + unlessZero("; %d failed", s.Failed)
}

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
		r.say(job.File + unlessZero(", line %d", job.Line) + ": " + strings.TrimSpace(text))
	}
}

func (r *submitReport) advise(text string) {
	if !r.noted[text] {
		r.noted[text] = true
		r.advice = append(r.advice, text)
	}
}

// write prints a job in the format of --output, and without that its result.
func (r *submitReport) write(job submittedJob, result client.Content) {
	var err error
	switch {
	case r.flags.output.format != "":
		if job.ContentType = result.ContentType; utf8.Valid(result.Body) {
			job.Result = string(result.Body)
		} else {
			job.ResultBase64 = result.Body
		}
		r.clearProgress()
		err = r.flags.output.printNext(r.cmd.OutOrStdout(), job)
	case len(result.Body) > 0:
		if !r.oneJob && !bytes.HasSuffix(result.Body, []byte("\n")) {
			result.Body = append(result.Body, '\n')
		}
		r.clearProgress()
		err = printContent(r.cmd.OutOrStdout(), result)
	}
	if err != nil {
		r.stop(fmt.Errorf("writing the output: %w", err))
	}
}
