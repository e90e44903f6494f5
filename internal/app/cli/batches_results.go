package cli

import (
	"bufio"
	"bytes"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/spreadsheet"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

func batchResultsCommand(target *targetFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "results FLOW BATCH", Short: "Print a batch's results in order",
		Long: `The order is that in which the jobs joined the batch: a row that was refused at first comes last.

The flow needs spec.results. Without --output, each result ends with a newline, and a job without one is
named on standard error. With it, every job has a row. The exit code is 3 if a job did not succeed, and 1
if a job has not finished or its result is gone.`,
		Example: "  workpulling batches results orders may --wait -o csv > results.csv",
	}
	p := resultPrinter{cmd: cmd}
	p.output.add(cmd, outputCSV)
	var outputDir string
	addOutputDir(cmd, &outputDir)
	wait := cmd.Flags().Bool("wait", false, "wait for each job, and for more until the batch is complete")
	return withBatch(cmd, target, func(flow *client.Flow, batch client.Batch) error {
		files, err := openResultFiles(outputDir)
		if err != nil {
			return err
		}
		defer files.close()
		p.files, p.hasFiles = files, batch.HasFiles
		p.start()
		watch := newBatchWatch(cmd, target, flow, batch)
		// While a job is awaited, the pages are small, so that the results behind it are not read again and again.
		for after, limit := int64(0), math.MaxInt; ; {
			page, err := flow.BatchResults(cmd.Context(), batch.ID, after, limit)
			if err != nil {
				return err
			}
			awaited := false
			for _, result := range page.Items {
				awaited = *wait && result.State == queue.StatusStored
				if awaited {
					break
				}
				p.print(result)
				after = result.Position
			}
			if err := p.buffer.Flush(); err != nil {
				return fmt.Errorf("writing the output: %w", err)
			}
			limit = 2*min(limit, len(page.Items)) + 1
			switch {
			case awaited:
				limit = 1
			case page.Next != 0:
				continue
			case !*wait, watch.batch.State == batches.StateComplete && after >= watch.batch.Total:
				return p.finish(batch)
			}
			watch.warn()
			if err := watch.next(cmd.Context()); err != nil {
				return err
			}
		}
	})
}

// resultPrinter prints and counts the outcomes of a batch. Its buffer keeps the first error.
type resultPrinter struct {
	cmd    *cobra.Command
	output output
	buffer *bufio.Writer
	files  *resultFiles
	// hasFiles gives -o csv a last column with the names of the files.
	hasFiles bool

	failed, unfinished, unread, messages int
}

func (p *resultPrinter) start() {
	p.buffer = bufio.NewWriter(p.cmd.OutOrStdout())
	if p.output.format != outputCSV {
		return
	}
	_, _ = p.buffer.WriteString(byteOrderMark(p.cmd.OutOrStdout()))
	p.writeRow((&sheet{columns: []string{"id"}}).header(), "file")
}

// writeRow adds the column for files to a whole row of CSV, if the batch has one.
func (p *resultPrinter) writeRow(row []byte, file string) {
	if p.hasFiles {
		row[len(row)-1] = ','
		row = append(row, spreadsheet.EndRow(spreadsheet.Cells([]string{file}))...)
	}
	p.write(row)
}

func (p *resultPrinter) sayOf(result client.BatchResult, text string) {
	p.messages++
	if p.messages <= maxRowMessages {
		fmt.Fprintln(p.cmd.ErrOrStderr(), terminal.Line("Job "+result.ID+unlessZero(" (%s)", result.File)+text))
	}
}

func (p *resultPrinter) write(text []byte) {
	_, _ = p.buffer.Write(escapedFor(p.cmd.OutOrStdout(), text))
}

func (p *resultPrinter) print(result client.BatchResult) {
	var problem string
	switch {
	case result.State == queue.StatusStored:
		p.unfinished++
	case result.State != queue.StatusConfirmed:
		p.failed++
		problem = "it is " + result.State + unlessZero(": %s", jobtext.Failure(result.Reason))
	case result.Error != "":
		p.unread++
		problem = result.Error
	}
	body := result.Body()
	outputFile := p.files.reserve(result.File, result.ID, func(note string) { p.sayOf(result, ": "+note) })
	if result.State == queue.StatusConfirmed && problem == "" {
		if err := p.files.write(outputFile, body); err != nil {
			p.sayOf(result, ": "+err.Error())
		}
	}
	switch {
	case p.output.format == outputCSV:
		job := submittedJob{State: result.State, Reason: result.Reason, Error: result.Error}
		p.writeRow(append(spreadsheet.Cells([]string{result.ID}), outcomeCells(job, client.Content{Body: body})...), result.File)
	case p.output.format != "":
		_ = p.output.printNext(p.buffer, result)
	case problem != "":
		p.sayOf(result, " has no result: "+problem)
	case len(body) > 0 && outputFile == "":
		p.write(append(bytes.TrimSuffix(body, []byte("\n")), '\n'))
	}
}

func (p *resultPrinter) finish(batch client.Batch) error {
	switch {
	case p.unfinished > 0:
		return fmt.Errorf("the results are incomplete: %d unfinished%s; add --wait to wait for them", p.unfinished, unlessZero(", and %d did not succeed", p.failed))
	case p.failed > 0:
		return fmt.Errorf("%w: %d did not%s", errJobsFailed, p.failed, unlessZero(", and %d more have no result", p.unread))
	case p.unread > 0 && batch.FinalStep.ID != "":
		return fmt.Errorf("%s could not be read. %s", plural(p.unread, "result"), jobjson.LostResultsOfStepAdvice)
	case p.unread > 0:
		return fmt.Errorf("%s could not be read. %s", plural(p.unread, "result"), lostResultAdvice(randomBatchID()))
	}
	return p.files.err()
}
