package cli

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

// clockSkew is how far the clock of a worker's node may be behind the producer's.
const clockSkew = 5 * time.Minute

// jobLines selects the lines of one job. The zero value selects every line.
type jobLines struct {
	id      string
	pattern *regexp.Regexp
	// lookUpErr says why nothing but the id is known.
	lookUpErr error
	// workers have had the job, in that order. If complete is set, no other worker has.
	workers  []string
	complete bool
	// since, unless it is zero, precedes the job's first line by the producer's clock.
	since time.Time
	// stored has the attempts whose stored log has not been printed. missing says why the job has none.
	stored  []client.Attempt
	missing string
}

// findJob resolves --job. A job's lines can outlast its record, and reading them needs other rights
// than a look-up, so they are searched for even if that fails.
func (f *logsFlags) findJob(cmd *cobra.Command, flow string) (jobLines, error) {
	c, err := f.target.connect()
	if err != nil {
		return jobLines{}, err
	}
	defer c.Close()
	job, err := c.Flow(flow).Job(cmd.Context(), f.jobID)
	switch {
	case errors.Is(err, client.ErrInvalid) || cmd.Context().Err() != nil:
		return jobLines{}, cmp.Or(cmd.Context().Err(), err)
	case errors.Is(err, client.ErrNotFound):
		f.notef(cmd, "The flow does not know the job, so the lines of any submitter's job with this id are shown.")
	case err != nil:
		f.notef(cmd, "The lines of any submitter's job with this id are shown, because the look-up failed: %s", err)
	default:
		if f.follow && job.State != queue.StatusStored {
			f.notef(cmd, "The job has ended (%s), so it writes no more lines unless it runs again.", jobjson.Word(job.State))
		}
		return linesOf(job), nil
	}
	return jobLines{id: f.jobID, pattern: linePattern(`([^] ]*\|)?`, f.jobID), lookUpErr: err}, nil
}

func linesOf(job client.Job) jobLines {
	lines := jobLines{id: job.ID, pattern: linePattern("", job.ID), since: job.StoredAt, missing: jobtext.MissingLogs(job)}
	for _, attempt := range jobtext.Attempts(job) {
		lines.workers = append(lines.workers, attempt.Worker)
		if attempt.Log != nil {
			lines.stored = append(lines.stored, attempt)
		}
	}
	// The history drops old attempts, and can lack the one that was cancelled or succeeded.
	if n := len(job.History); n > 0 && n < queue.MaxHistory && !slices.Contains(lines.workers, "") {
		lines.complete = job.State == queue.StatusStored || job.State == queue.StatusDeadLettered || job.History[n-1].Outcome == queue.StatusConfirmed
		lines.since = job.History[0].StartedAt
	}
	lines.workers = slices.DeleteFunc(append(lines.workers, job.Worker), func(name string) bool { return name == "" })
	return lines
}

// linePattern matches the marks of an id that follows the expression scope. The SDKs put "[job ID] "
// within the app's own log format. The launcher of a command starts each line with "[ID] ", and
// writes a space for what is not printable.
func linePattern(scope, id string) *regexp.Regexp {
	id = strings.ToValidUTF8(id, "\ufffd")
	return regexp.MustCompile(`\[job ` + scope + regexp.QuoteMeta(id) + `\] |^\[` + scope + regexp.QuoteMeta(textenc.Printable(id)) + `\] `)
}

// has takes a line as the app wrote it.
func (j jobLines) has(line string) bool { return j.pattern == nil || j.pattern.MatchString(line) }

// storedOutput says where the end of a traceback outlasts a log.
func (j jobLines) storedOutput(flow string) string {
	id := "ID"
	if j.id != "" && !strings.Contains(j.id, "`") { // which would end the command
		id = shell.Quote(j.id)
	}
	return fmt.Sprintf("The end of a failed attempt's output, such as a traceback, is stored with its job: `workpulling jobs get %s %s`.", flow, id)
}

// noLine reports that the job has no line. That is an error if the job is unknown too.
func (j jobLines) noLine(cmd *cobra.Command) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "No line carries the id %s. The job has not logged anything, or its lines are no longer kept. "+
		"Only the SDKs' lines and a command's standard error get the id.%s\n", terminal.Line(j.id), unlessZero(" Stored logs: %s.", j.missing))
	if errors.Is(j.lookUpErr, client.ErrNotFound) {
		return j.lookUpErr
	}
	return nil
}
