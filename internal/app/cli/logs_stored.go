package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// printStored prints the job's stored logs from the selected workers, each at most once, and reports
// whether there was a line. Callers prefer a worker's own output, which is not cut.
func (f *logsFlags) printStored(cmd *cobra.Command, selected func(worker string) bool) (printed bool) {
	printLines := func(worker, text string) {
		for line := range strings.Lines(text) {
			fmt.Fprintln(cmd.OutOrStdout(), terminal.Text("["+worker+"] "+strings.TrimRight(line, "\r\n")))
			printed = true
		}
	}
	for _, a := range f.job.stored {
		inPool := f.pool == "" || strings.HasPrefix(a.Worker, f.pool+"-")
		if !selected(a.Worker) || !inPool {
			continue
		}
		f.notef(cmd, "Stored log of attempt %d%s:", a.Number, unlessZero(" (%s)", jobtext.LogGap(a.Log)))
		printLines(a.Worker, a.Log.Text)
		if a.Output != nil && a.Output.Text != "" { // such as a traceback for which the log had no room
			f.notef(cmd, "Output of attempt %d:", a.Number)
			printLines(a.Worker, jobjson.Readable(a.Output))
		}
	}
	f.job.stored = slices.DeleteFunc(f.job.stored, func(a client.Attempt) bool { return selected(a.Worker) })
	return printed
}
