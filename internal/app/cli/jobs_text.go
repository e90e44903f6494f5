package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/producer/jobjson"
)

// listJobs gets new columns at the end, because scripts count the released ones.
func listJobs(jobs []client.Job) table {
	t := table{{"ID", "STATE", "KEY", "PRIORITY", "AGE", "FAILURES", "WORKER", "REASON", "TYPE", "TOOK"}}
	for _, job := range jobs {
		t.add(job.ID, jobjson.Word(cmp.Or(job.Phase, job.State)), job.Key, unusualPriority(job), age(job.StoredAt), unlessZero("%d", job.Attempts), job.Worker,
			cmp.Or(job.Reason, job.BlockedBy, unlessZero("delayed: %s", job.DelayReason), job.LastFailure.Reason), job.Type, jobDuration(job))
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

func describeJob(job client.Job) string {
	state := jobjson.Word(cmp.Or(job.Phase, job.State)) + unlessZero(" (%s)", job.BlockedBy)
	if job.CancelRequested {
		state += ", asked to cancel"
	}
	var t table
	t.addField("ID", job.ID)
	t.addField("Type", job.Type)
	t.addField("State", state)
	t.addField("Reason", job.Reason)
	t.addField("Worker", job.Worker)
	t.addField("Progress", progressText(job.Progress))
	t.addField("Batch", job.Batch)
	t.addField("Key", job.Key)
	t.addField("Priority", unusualPriority(job))
	t.addField("Stored", moment(job.StoredAt))
	t.addField("Started", moment(job.StartedAt))
	t.addField("Ended", moment(job.EndedAt))
	t.addField("Took", jobDuration(job))
	if job.Phase == "scheduled" && job.NextTry.IsZero() {
		t.addField("Not before", moment(job.NotBefore))
	}
	t.addField("Expires", moment(job.Expires))
	t.addField("Next try", moment(job.NextTry))
	t.addField("Retries end", retriesEndText(job))
	t.addField("Failures", unlessZero("%d", job.Attempts))
	if len(job.History) == 0 && job.LastFailure.Reason != job.Reason {
		t.addField("Last failure", job.LastFailure.Reason)
	}
	t.addField("Payload", unlessZero("%d bytes", job.PayloadBytes))
	t.addField("Checkpoint", unlessZero("%d bytes", job.CheckpointBytes))

	attempts, output := table{{"ATTEMPT", "STARTED", "TOOK", "WORKER", "OUTCOME", "REASON"}}, ""
	for _, a := range job.History {
		attempts.add(fmt.Sprint(a.Number), age(a.StartedAt)+" ago", span(a.DurationSeconds), a.Worker, jobjson.Word(a.Outcome), a.Reason)
		if a.Output != nil && a.Output.Text != "" {
			text := strings.TrimRight(terminal.Text(jobjson.Readable(a.Output)), "\n")
			output = fmt.Sprintf("Output of attempt %d (%d bytes):\n  %s\n", a.Number, a.Output.Size, strings.ReplaceAll(text, "\n", "\n  "))
		}
	}
	return paragraphs(t.String(), attempts.compact().String(), output)
}
