package jobs

import (
	"context"
	"slices"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// splitHistory takes the logs and the input out of the attempts.
func (job *Record) splitHistory() {
	job.History = slices.Clone(job.History)
	job.Logs = make([]*jobjson.Log, len(job.History))
	for i := range job.History {
		kept := job.History[i].Parts
		job.History[i].Parts = history.Parts{}
		if kept.Log.Exists() {
			text, cut := kept.Log.Text()
			job.Logs[i] = &jobjson.Log{Text: text, Size: kept.Log.Size, Cut: cut, NotKept: kept.Log.Loss.String()}
		}
		if kept.Input.Exists() {
			job.input = kept.Input
		}
	}
}

// confidential reports whether the record has something that needs the right to read payloads.
func (job *Record) confidential() bool {
	return job.input.Exists() ||
		slices.ContainsFunc(job.Logs, func(log *jobjson.Log) bool { return log != nil }) ||
		slices.ContainsFunc(job.History, func(a queue.Attempt) bool { return len(a.Output.Body) > 0 })
}

// keptInput returns a finished job as it was submitted, or says why that is gone.
func (s Service) keptInput(ctx context.Context, job Record) (protocol.Job, error) {
	if job.Status == queue.StatusStored { // it has finished since it was read
		if again, err := s.readDetails(ctx, job.MessageID); err == nil && again.JobRef == job.JobRef {
			job = again
		}
	}
	text := "the job has finished, and its payload is no longer stored"
	switch {
	case len(job.input.Data) > 0:
		headers, payload := job.input.Job()
		return protocol.Job{MessageID: job.MessageID, Headers: headers, Payload: payload}, nil
	case job.Status != queue.StatusConfirmed:
		// Only a success keeps its input, so no setting would have helped.
	case job.input.Loss != 0:
		text = "the job has finished, and its input was not kept: " + job.input.Loss.String()
	case !s.Producer.History().Inputs:
		text += "; to keep small inputs, set spec.history.inputs to Enabled"
	case job.forgotten:
		text = "the job has finished, and its input has expired; to keep inputs as long as results, remove spec.deduplicationWindowSeconds"
	default:
		text = "the job has finished, and its input was erased, or was not kept: spec.history.inputs was off at the time, or the queue had no room"
	}
	return protocol.Job{}, &Error{AlreadyFinished, text, job.JobRef}
}
