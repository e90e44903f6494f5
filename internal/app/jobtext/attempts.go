package jobtext

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Attempts returns a job's history as it is displayed.
func Attempts(job client.Job) []client.Attempt {
	attempts := slices.Clone(job.History)
	for i := range attempts {
		a := &attempts[i]
		a.Reason = Failure(a.Reason)
		if i == len(attempts)-1 && endedByCancellation(job, *a) {
			a.Outcome = queue.StatusCancelled
			a.Reason = ""
		}
		removeColor(a)
		if a.Output != nil && a.Log != nil && repeats(a.Output.Text, a.Log.Text) {
			a.Output = nil
		}
	}
	return attempts
}

// cutColor matches the rest of a color code at the start of a cut log.
var cutColor = regexp.MustCompile(`^\[?[0-9;:]*m`)

// removeColor works on copies, so that JSON output stays as stored.
func removeColor(a *client.Attempt) {
	if a.Log != nil {
		log := *a.Log
		log.Text = textenc.WithoutColor(log.Text)
		if hadColor := log.Text != a.Log.Text; hadColor && log.Cut {
			log.Text = cutColor.ReplaceAllLiteralString(log.Text, "")
		}
		a.Log = &log
	}
	if a.Output != nil { // a command's answer is the end of its standard error
		output := *a.Output
		output.Text = textenc.WithoutColor(output.Text)
		a.Output = &output
	}
}

// endedByCancellation recognises the answer of a handler that was told to stop. It is stored as a
// failure, but uses no attempt and ends the job.
func endedByCancellation(job client.Job, last client.Attempt) bool {
	uncounted := last.Outcome == "nacked" && last.Number > job.Attempts
	end := last.StartedAt.Add(time.Duration(last.DurationSeconds * float64(time.Second)))
	return job.State == queue.StatusCancelled && uncounted && job.EndedAt.Sub(end).Abs() < time.Second
}

// repeats reports whether an answer, such as a traceback, is also in the log. An SDK marks with dots
// where it has shortened one.
func repeats(answer, log string) bool {
	return !slices.ContainsFunc(strings.Split(answer, "\n"), func(line string) bool { return !strings.Contains(log, strings.Trim(line, " .…")) })
}

// LogGap says what a stored log lacks, or returns "".
func LogGap(log *jobjson.Log) string {
	switch {
	case log.NotKept != "":
		return "not kept: " + log.NotKept
	case log.Cut:
		return fmt.Sprintf("cut to the end of its %d bytes", log.Size)
	}
	return ""
}

// MissingLogs says why a job that has run lacks stored logs, or returns "".
func MissingLogs(job client.Job) string {
	hasRun := len(job.History) > 0 || job.Attempts > 0 || job.State == queue.StatusConfirmed
	someLogged := slices.ContainsFunc(job.History, func(a client.Attempt) bool { return a.Log != nil })
	someMissing := slices.ContainsFunc(job.History, func(a client.Attempt) bool { return a.Log == nil })
	switch {
	case job.Phase == "running" && job.Kept.Logs:
		return "pending until the attempt ends; workpulling logs --job shows its lines so far"
	case !hasRun, someLogged && !someMissing:
		return ""
	case someLogged:
		return "missing for some attempts, which logged nothing or lost their last second in a crash"
	case !job.Kept.Logs:
		return "off; set the flow's spec.history.logs to Enabled"
	case job.Kept.Withheld:
		return "hidden; they need the right read-payload, which the role " + access.Admin.Name() + " has"
	case job.StoredAt.IsZero():
		return "expired; the flow keeps them for spec.deduplicationWindowSeconds; remove that field to keep them with the result"
	}
	return "none; the job logged nothing, a crash lost its last second, or its lines were erased or not kept"
}
