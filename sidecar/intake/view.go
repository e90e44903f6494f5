package intake

import (
	"encoding/base64"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
)

func summaryView(job endpoint.JobSummary) jobjson.Job {
	view := jobjson.Job{
		ID: job.MessageID, Sequence: job.StoreSeq, State: job.Status, Phase: string(job.Phase), BlockedBy: job.BlockedBy, Attempts: job.Attempts,
		Worker: job.Worker, Running: job.Phase == delivery.JobRunning, CancelRequested: job.CancelRequested,
		Key: job.Schedule.Key, Priority: job.Schedule.Priority.String(), NotBefore: job.Schedule.NotBefore.UTC(), Expires: job.Schedule.Expires.UTC(),
		StoredAt: displayTime(job.StoredAt), PayloadBytes: job.PayloadBytes, DelayReason: job.DelayReason, Arguments: job.Arguments,
		Type: job.Type, StartedAt: displayTime(job.StartedAt), EndedAt: displayTime(job.EndedAt),
	}
	if !job.StartedAt.IsZero() {
		view.DurationSeconds = job.EndedAt.Sub(job.StartedAt).Seconds()
	}
	switch job.Status {
	case queue.StatusDeadLettered:
		view.Reason = job.Reason
	case queue.StatusStored:
		view.LastFailure.Reason = job.Reason
	}
	return view
}

// detailView returns the JSON view of a single job, with more fields than summaryView.
func detailView(job jobs.Record) jobjson.Job {
	view := summaryView(jobs.SummaryOf(job.JobDetails))
	view.Kept = job.Kept
	view.RunningSince = displayTime(job.RunningSince)
	view.Running, view.NextTry, view.CheckpointBytes = job.Running, displayTime(job.NextTry), job.CheckpointBytes
	view.RetriesEnd = displayTime(job.RetriesEnd)
	view.LastFailure = jobjson.Failure{Reason: job.LastFailure, Worker: job.LastWorker, At: displayTime(job.FailedAt)}
	view.Progress = jobjson.Progress{Percent: job.Reported.Percent, Message: job.Reported.Message, At: displayTime(job.Reported.At)}
	for i, a := range job.History {
		attempt := jobjson.Attempt{
			Number: a.Number, StartedAt: displayTime(a.StartedAt), DurationSeconds: seconds(a.Duration),
			Worker: a.Worker, Outcome: a.Outcome.String(), Reason: a.Reason, Log: job.Logs[i],
		}
		if body := a.Output.Body; len(body) > 0 {
			attempt.Output = &jobjson.Output{ContentType: a.Output.ContentType, Size: a.Output.Size, Text: string(body)}
			if !utf8.Valid(body) {
				attempt.Output.Base64 = base64.StdEncoding.EncodeToString(body)
			}
		}
		view.History = append(view.History, attempt)
	}
	return view
}

// writePage answers with the view of each item.
func writePage[T, V any](w http.ResponseWriter, items []T, next int64, view func(T) V) {
	writeJSON(w, http.StatusOK, typeJSON, pageView(items, next, view))
}

func pageView[T, V any](items []T, next int64, view func(T) V) jobjson.Page[V] {
	page := jobjson.Page[V]{Items: make([]V, len(items)), Next: next}
	for n, item := range items {
		page.Items[n] = view(item)
	}
	return page
}

func displayTime(at time.Time) time.Time { return at.UTC().Round(time.Millisecond) }
