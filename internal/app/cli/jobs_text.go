package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

// listJobs gets new columns at the end, because scripts count the released ones.
func listJobs(jobs []client.Job) table {
	t := table{{"ID", "STATE", "KEY", "PRIORITY", "AGE", "FAILURES", "WORKER", "REASON", "TYPE", "TOOK", "ARGUMENTS"}}
	for _, job := range jobs {
		reason := cmp.Or(jobtext.Failure(job.Reason), job.BlockedBy, unlessZero("delayed: %s", jobtext.Failure(job.DelayReason)),
			jobtext.Failure(job.LastFailure.Reason))
		t.add(job.ID, jobtext.State(job), job.Key, unusualPriority(job), age(job.StoredAt), unlessZero("%d", job.Attempts), job.Worker,
			reason, job.Type, jobDuration(job), job.Arguments)
	}
	return t.compact()
}

func jobDuration(job client.Job) string {
	if job.StartedAt.IsZero() {
		return ""
	}
	return span(job.DurationSeconds)
}

func unusualPriority(job client.Job) string {
	if job.Priority == "normal" {
		return ""
	}
	return job.Priority
}

func retriesEndText(job client.Job) string {
	if job.RetriesEnd.IsZero() {
		return ""
	}
	left := "in " + flowstate.Roughly(time.Until(job.RetriesEnd))
	if n := len(job.History); n > 0 && job.History[n-1].Number > job.Attempts && job.History[n-1].Reason == job.LastFailure.Reason {
		return left + " if other jobs succeed; its last failure used no attempt, because they fail too"
	}
	return left + ", or later if a pause or full slots delay them"
}

func runningText(job client.Job) string {
	if job.Phase != "running" {
		return ""
	}
	return "running" + unlessZero(" for %s", age(job.RunningSince)) + unlessZero(": %s", progressText(job.Progress))
}

// waitsFor says what holds a job. Each `command` in it still needs the target's flags.
func waitsFor(ctx context.Context, flow *client.Flow, job client.Job) string {
	if !jobtext.Waits(job) {
		return ""
	}
	status, _ := flow.Status(ctx) // without it, the job's own causes are still known
	return jobtext.WaitsFor(job, status)
}

// maxShownInput is the size of the largest input that a success keeps.
const maxShownInput = 4 << 10

// describeInput reads a payload only if the flow keeps inputs, because the producer logs each read.
func describeInput(ctx context.Context, flow *client.Flow, job client.Job) string {
	const elsewhere = "Input: too large or not text; `workpulling jobs payload` prints it\n"
	succeeded := job.State == queue.StatusConfirmed
	switch {
	case !job.Kept.Inputs && succeeded:
		return "Input: not kept; set the flow's spec.history.inputs to Enabled\n"
	case !job.Kept.Inputs:
		return ""
	case job.PayloadBytes > maxShownInput && !succeeded:
		return elsewhere
	}
	input, err := flow.Payload(ctx, job.ID)
	switch {
	case err != nil:
		return "Input: " + terminal.Line(err.Error()) + "\n"
	case len(input.Body) > maxShownInput || !utf8.Valid(input.Body):
		return elsewhere
	}
	return indented("Input", string(input.Body))
}

// indented escapes a job's text, and sets it off so that it cannot pass for ours.
func indented(title, text string) string {
	block := strings.TrimRight(terminal.Line(title)+":\n"+terminal.Text(text), "\n")
	return strings.ReplaceAll(block, "\n", "\n  ") + "\n"
}

func describeJob(job client.Job, awaited, input string) string {
	state := jobtext.State(job) + unlessZero(" (%s)", job.BlockedBy)
	if job.CancelRequested {
		state += ", asked to cancel"
	}
	var t table
	t.addField("ID", job.ID)
	t.addField("Type", job.Type)
	t.addField("State", state)
	t.addField("Waits for", awaited)
	t.addField("Reason", jobtext.Failure(job.Reason))
	t.addField("Worker", job.Worker)
	t.addField("Progress", progressText(job.Progress))
	t.addField("Batch", job.Batch)
	t.addField("Failure job", job.FailureJob)
	t.addField("Failure job of", job.FailedJob)
	t.addField("Key", job.Key)
	t.addField("Priority", unusualPriority(job))
	t.addField("Stored", moment(job.StoredAt))
	t.addField("Started", moment(cmp.Or(job.RunningSince, job.StartedAt)))
	t.addField("Ended", moment(job.EndedAt))
	t.addField("Took", jobDuration(job))
	if job.Phase == "scheduled" && job.BlockedBy == "" && job.NextTry.IsZero() {
		t.addField("Not before", moment(job.NotBefore))
	}
	t.addField("Expires", moment(job.Expires))
	t.addField("Next try", moment(job.NextTry))
	t.addField("Retries end", retriesEndText(job))
	t.addField("Failures", unlessZero("%d", job.Attempts))
	if len(job.History) == 0 && job.LastFailure.Reason != job.Reason {
		t.addField("Last failure", jobtext.Failure(job.LastFailure.Reason))
	}
	t.addField("Payload", unlessZero("%d bytes", job.PayloadBytes))
	t.addField("Checkpoint", unlessZero("%d bytes", job.CheckpointBytes))
	t.addField("Logs", jobtext.MissingLogs(job))

	attempts := table{{"ATTEMPT", "STARTED", "TOOK", "WORKER", "OUTCOME", "REASON"}}
	var texts []string
	history := jobtext.Attempts(job)
	for i, a := range history {
		attempts.add(fmt.Sprint(a.Number), age(a.StartedAt)+" ago", span(a.DurationSeconds), a.Worker, jobjson.Word(a.Outcome), a.Reason)
		if a.Log != nil {
			texts = append(texts, indented(fmt.Sprint("Log of attempt ", a.Number, unlessZero(" (%s)", jobtext.LogGap(a.Log))), a.Log.Text))
		}
		sameOutput := func(later client.Attempt) bool { return later.Output != nil && later.Output.Text == a.Output.Text }
		if a.Output != nil && a.Output.Text != "" && !slices.ContainsFunc(history[i+1:], sameOutput) {
			texts = append(texts, indented(fmt.Sprintf("Output of attempt %d (%d bytes)", a.Number, a.Output.Size), jobjson.Readable(a.Output)))
		}
	}
	return paragraphs(t.String(), input, attempts.compact().String(), paragraphs(texts...))
}
