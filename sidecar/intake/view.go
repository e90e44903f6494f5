package intake

import (
	"cmp"
	"time"
	"unicode/utf8"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
)

// jobView is a job in a list or a look-up.
type jobView struct {
	ID       string `json:"id"`
	Sequence int64  `json:"sequence"`
	// State is one of the queue's Status constants, and Phase refines the state stored.
	State     string            `json:"state"`
	Phase     delivery.JobPhase `json:"phase,omitempty"`
	BlockedBy string            `json:"blockedBy,omitempty"`
	Attempts  int               `json:"attempts"`
	// Reason is why it is a dead letter.
	Reason string `json:"reason,omitempty"`
	// Worker holds the job at the moment. Running is true once its app has the job.
	Worker          string      `json:"worker,omitempty"`
	Running         bool        `json:"running,omitempty"`
	CancelRequested bool        `json:"cancelRequested,omitempty"`
	Key             string      `json:"key,omitempty"`
	Priority        string      `json:"priority"`
	NotBefore       time.Time   `json:"notBefore,omitzero"`
	Expires         time.Time   `json:"expires,omitzero"`
	StoredAt        time.Time   `json:"storedAt,omitzero"`
	PayloadBytes    int         `json:"payloadBytes,omitempty"`
	LastFailure     failureView `json:"lastFailure,omitzero"`

	// The other fields are set only in a look-up. NextTry is when the job's back-off ends.
	NextTry         time.Time     `json:"nextTry,omitzero"`
	Progress        progressView  `json:"progress,omitzero"`
	CheckpointBytes int           `json:"checkpointBytes,omitempty"`
	History         []attemptView `json:"history,omitempty"`
}

// failureView is a failed attempt. Only its reason survives a restart of the producer.
type failureView struct {
	Reason string    `json:"reason"`
	Worker string    `json:"worker,omitempty"`
	At     time.Time `json:"at,omitzero"`
}

type progressView struct {
	Percent float64   `json:"percent"`
	Message string    `json:"message,omitempty"`
	At      time.Time `json:"at,omitzero"`
}

type attemptView struct {
	Number          int         `json:"number"`
	StartedAt       time.Time   `json:"startedAt"`
	DurationSeconds float64     `json:"durationSeconds"`
	Worker          string      `json:"worker,omitempty"`
	Outcome         string      `json:"outcome"`
	Reason          string      `json:"reason,omitempty"`
	Output          *outputView `json:"output,omitempty"`
}

// outputView is the start of a failed attempt's answer.
type outputView struct {
	ContentType string `json:"contentType,omitempty"`
	// Size is the length of the whole answer.
	Size int64 `json:"size"`
	// Text replaces bytes that are not UTF-8. Base64 then has them unchanged.
	Text   string `json:"text"`
	Base64 []byte `json:"base64,omitempty"`
}

func summarize(job endpoint.JobSummary) jobView {
	view := jobView{
		ID: job.MessageID, Sequence: job.StoreSeq, State: job.Status, Phase: job.Phase, BlockedBy: job.BlockedBy, Attempts: job.Attempts,
		Worker: job.Worker, Running: job.Phase == delivery.JobRunning, CancelRequested: job.CancelRequested,
		Key: job.Schedule.Key, Priority: job.Schedule.Priority.String(), NotBefore: job.Schedule.NotBefore.UTC(), Expires: job.Schedule.Expires.UTC(),
		StoredAt: shown(job.StoredAt), PayloadBytes: job.PayloadBytes,
	}
	switch job.Status {
	case queue.StatusDeadLettered:
		view.Reason = job.Reason
	case queue.StatusStored:
		view.LastFailure.Reason = job.Reason
	}
	return view
}

// detail is the view of a look-up.
func detail(job endpoint.JobDetails) jobView {
	view := summarize(endpoint.JobSummary{JobInfo: job.JobInfo, Phase: job.Phase, BlockedBy: job.BlockedBy, Worker: job.Worker})
	view.Running, view.NextTry, view.CheckpointBytes = job.Running, shown(job.NextTry), job.CheckpointBytes
	view.LastFailure = failureView{Reason: cmp.Or(job.LastFailure, view.LastFailure.Reason), Worker: job.LastWorker, At: shown(job.FailedAt)}
	view.Progress = progressView{job.Reported.Percent, job.Reported.Message, shown(job.Reported.At)}
	for _, a := range job.History {
		attempt := attemptView{
			Number: a.Number, StartedAt: shown(a.StartedAt), DurationSeconds: a.Duration.Round(time.Millisecond).Seconds(),
			Worker: a.Worker, Outcome: a.Outcome.String(), Reason: a.Reason,
		}
		if body := a.Output.Body; len(body) > 0 {
			attempt.Output = &outputView{ContentType: a.Output.ContentType, Size: a.Output.Size, Text: string(body)}
			if !utf8.Valid(body) {
				attempt.Output.Base64 = body
			}
		}
		view.History = append(view.History, attempt)
	}
	return view
}

func shown(at time.Time) time.Time { return at.UTC().Round(time.Millisecond) }
