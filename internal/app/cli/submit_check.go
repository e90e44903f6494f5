package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/cli/rows"
	"github.com/workpulling/workpulling/internal/base/backoff"
)

// probedPositions is how many positions behind a file's last row are asked for. One would not do,
// because a row that was refused in the first run has left no job.
const probedPositions = 100

const explainIDField = "Without --id-field, a row stands for the job at its position, so the input must have all rows of the first run, in the same order. " +
	"Rows can be sorted or left out only if every run of the batch takes their ids from a column, with --id-field"

// checksPositions reports whether rows must be where they were in an earlier run. A digest as the batch
// id proves that by itself.
func (f *submitFlags) checksPositions() bool {
	return (f.replace || f.resume) && f.batchID != "" && f.read.IDField == ""
}

// replacesByDigest reports whether only the inputs' content can name the jobs to replace.
func (f *submitFlags) replacesByDigest() bool {
	return f.replace && f.id == "" && f.batchID == "" && f.read.IDField == ""
}

func nothingToReplace(cmd *cobra.Command) error {
	return usagef("no batch matches these inputs and flags, so --replace needs the --batch-id or --id-field of the jobs to replace. "+
		"A changed file gets new ids; the first run printed its batch id, and `workpulling batches list %s` shows it after the |", cmd.Flags().Arg(0))
}

// checkResultsAreKept refuses to run jobs for an output that would lack their results.
func (f *submitFlags) checkResultsAreKept(ctx context.Context, flow *client.Flow, report *submitReport) error {
	writesResults := f.wait && (f.output.format == outputCSV || f.outputDir != "")
	if !writesResults {
		return nil
	}
	return awaitProducer(ctx, report, func() error {
		// The producer answers this before it looks for the job, so a submitter's rights suffice.
		_, err := flow.Result(ctx, randomBatchID())
		refusal, _ := errors.AsType[*client.Error](err)
		switch {
		case refusal != nil && refusal.Problem == resultsOff:
			return errors.New("nothing was submitted, because the flow keeps no results; set spec.results, or use --wait without -o csv and --output-dir")
		case !errors.Is(err, client.ErrUnavailable):
			return nil // the submission reports any other fault
		}
		return err
	})
}

// awaitProducer repeats a request while the producer is unavailable, as the submission itself would.
func awaitProducer(ctx context.Context, report *submitReport, request func() error) error {
	for start := time.Now(); ; {
		err := request()
		if !errors.Is(err, client.ErrUnavailable) || time.Since(start) >= waitOutageTimeout {
			return err
		}
		report.waiting(err)
		if !backoff.Sleep(ctx, maxIdleInterval) {
			return interruptedError{context.Cause(ctx)}
		}
	}
}

// checkUnchanged returns an error unless the caller has a batch of these inputs, and the flow knows
// their ids. The batch alone proves too little, because its name covers neither --id-field nor --source.
func (r *inputReader) checkUnchanged(ctx context.Context, flow *client.Flow, batch string) error {
	// Unlike a look-up, an empty submission needs no other rights, and outlasts a restart.
	var exists bool
	_, err := flow.Submit(ctx, func(func(client.Submission) bool) {}, client.SubmitOptions{
		Batch: batch, OnWait: r.report.waiting, OnStart: func(b client.Batch, _ bool) { exists = b.ID != "" },
	})
	if err != nil || !exists {
		return cmp.Or(err, nothingToReplace(r.report.cmd))
	}
	positions := 1
	if r.flags.lines || r.flags.csv {
		positions = probedPositions
	}
	known, err := r.firstMatch(ctx, flow, isKnown, func(yield func(client.Submission) bool) {
		for _, in := range r.inputs {
			for n := range positions {
				if in.digest != "" && !yield(client.Submission{ID: fmt.Sprint(in.digest, "-", n+1)}) {
					return
				}
			}
		}
	})
	if known == "" {
		return cmp.Or(err, nothingToReplace(r.report.cmd))
	}
	return nil
}

// checkedJobs is jobs, but stops the command before the first job if the rows of a file have moved.
// The check is a part of the sequence, so that the submission notices a cancellation during it.
func (r *inputReader) checkedJobs(ctx context.Context, flow *client.Flow) iter.Seq[client.Submission] {
	return func(yield func(client.Submission) bool) {
		for i, in := range r.inputs {
			if in.stream || r.isWholeAndTooLarge(in) {
				continue
			}
			if err := r.checkPositions(ctx, flow, in, numberedBatch(r.batchID, i+1)); err != nil {
				r.report.stop(err)
				return
			}
		}
		r.jobs(ctx)(yield)
		if r.flags.replace {
			r.warnOfShortPipes(ctx, flow)
		}
	}
}

// warnOfShortPipes can only warn, because the length of a pipe is known too late.
func (r *inputReader) warnOfShortPipes(ctx context.Context, flow *client.Flow) {
	for i, in := range r.inputs {
		if !in.stream {
			continue
		}
		if behind, _ := r.jobBehind(ctx, flow, in, numberedBatch(r.batchID, i+1), in.positions); behind != "" {
			r.report.notef("Warning: %s had fewer rows than before, when it also had job %s, so its rows may have replaced the wrong jobs. %s",
				in.name(), behind, explainIDField)
		}
	}
}

// checkPositions returns an error if a row differs from the job that has succeeded at its position,
// or if a replacement has jobs behind its last row.
func (r *inputReader) checkPositions(ctx context.Context, flow *client.Flow, in *input, batch string) error {
	file, err := os.Open(in.path)
	if err != nil {
		return nil // read reports it
	}
	defer file.Close()
	var last rows.Row
	var positions int
	changed, err := r.firstMatch(ctx, flow, isMismatch, func(yield func(client.Submission) bool) {
		for last = range r.split(in, file, func(string, ...any) {}) {
			positions = max(positions, last.Position)
			if last.Err == nil && !yield(r.submission(in, batch, last)) {
				return
			}
		}
	})
	nothing := "nothing was submitted"
	if r.flags.replace {
		nothing = "nothing was replaced"
	}
	switch {
	case changed != "" && !r.flags.lines && !r.flags.csv:
		return fmt.Errorf("%s: %s is at the position of job %s, which is of a file with another name, or has succeeded with other content. "+
			"Name the files that had this --batch-id, under their old names, in the same order and with the same flags, "+
			"and new files after them", nothing, in.name(), changed)
	case changed != "":
		return fmt.Errorf("%s: the row of %s at the position of job %s differs from that job, which has succeeded, "+
			"or the flags differ. %s", nothing, in.name(), changed, explainIDField)
	case err != nil || !r.flags.replace:
		return err
	}
	behind, err := r.jobBehind(ctx, flow, in, batch, positions)
	switch {
	case behind != "" && last.RestUnread:
		return fmt.Errorf("nothing was replaced: %s: %w", submittedJob{File: in.name(), Line: last.Line}.place(), last.Err)
	case behind != "":
		return fmt.Errorf("nothing was replaced: %s has %s, fewer than before, when it also had job %s. %s",
			in.name(), plural(positions, "row"), behind, explainIDField)
	}
	return err
}

// jobBehind returns the id of a known job behind an input's last position, or "".
func (r *inputReader) jobBehind(ctx context.Context, flow *client.Flow, in *input, batch string, last int) (string, error) {
	if !r.flags.lines && !r.flags.csv {
		return "", nil
	}
	return r.firstMatch(ctx, flow, isKnown, func(yield func(client.Submission) bool) {
		for n := range probedPositions {
			if !yield(r.submission(in, batch, rows.Row{Position: last + n + 1})) {
				return
			}
		}
	})
}

func isKnown(receipt client.Receipt) bool { return receipt.Sequence != 0 }

func isMismatch(receipt client.Receipt) bool {
	return receipt.Error != nil && receipt.Error.Problem == idReused
}

// firstMatch compares jobs with the flow's, and returns the id of the first whose receipt matches.
func (r *inputReader) firstMatch(ctx context.Context, flow *client.Flow, matches func(client.Receipt) bool, jobs iter.Seq[client.Submission]) (id string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, err = flow.Submit(ctx, jobs, client.SubmitOptions{
		Source: r.flags.source, Type: r.flags.eventType, CompareOnly: true, OnWait: r.report.waiting,
		OnReceipt: func(receipt client.Receipt) {
			if id == "" && matches(receipt) {
				id = receipt.ID
				cancel()
			}
		},
	})
	if id != "" {
		return id, nil
	}
	return "", err
}
