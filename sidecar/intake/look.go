package intake

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// jobView is the answer to a look-up.
type jobView struct {
	ID       string `json:"id"`
	Sequence int64  `json:"sequence"`
	// State is stored, confirmed, dead-lettered or dropped.
	State    string `json:"state"`
	Attempts int    `json:"attempts"`
	// Reason is why it is a dead letter.
	Reason string `json:"reason,omitempty"`
	// Worker holds the job at the moment. Running is true once its app has the job.
	Worker      string      `json:"worker,omitempty"`
	Running     bool        `json:"running,omitempty"`
	LastFailure failureView `json:"lastFailure,omitzero"`
	// NextTry is when the job's back-off ends.
	NextTry time.Time `json:"nextTry,omitzero"`
}

// failureView is a failed attempt. Only its reason survives a restart of the producer.
type failureView struct {
	Reason string    `json:"reason"`
	Worker string    `json:"worker,omitempty"`
	At     time.Time `json:"at,omitzero"`
}

// ProgressReporter is an optional capability of a Flow. With it a look-up shows a job's worker, its
// last failure and its next try.
type ProgressReporter interface {
	Progress(ctx context.Context, ref queue.JobRef) (endpoint.JobProgress, error)
}

// look tells the state of a job. With ?wait=confirmed it tells it when the job is over, or when the time is up.
func (i *Intake) look(w http.ResponseWriter, r *http.Request, by transport.Submitter) error {
	wait, err := waitOf(r.URL.Query())
	if err != nil {
		return err
	}
	id, state, err := i.find(r, by)
	if err == nil && wait > 0 && state.Status == queue.StatusStored {
		extendDeadline(w, wait)
		ctx, cancel := context.WithTimeout(r.Context(), wait)
		defer cancel()
		_, _ = i.options.Flow.Wait(ctx, queue.JobRef{MessageID: id, StoreSeq: state.StoreSeq}) // whatever it says: the queue has the last word
		state, err = i.options.Flow.Lookup(r.Context(), id)
	}
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, i.describe(r.Context(), id, state))
	return nil
}

// find returns the job that a look-up names.
func (i *Intake) find(r *http.Request, by transport.Submitter) (string, queue.JobState, error) {
	ids, err := candidateIDs(r.PathValue("id"), r.URL.Query(), by)
	if err != nil {
		return "", queue.JobState{}, err
	}
	for _, id := range ids {
		if err := protocol.CheckID("message id", id); err != nil {
			return "", queue.JobState{}, err
		}
		if state, err := i.options.Flow.Lookup(r.Context(), id); !errors.Is(err, endpoint.ErrNotFound) {
			return id, state, err
		}
	}
	return "", queue.JobState{}, kindNotFound.because(kindNotFound.Help +
		" An Idempotency-Key is found only by the account that submitted it, and the id of a CloudEvent only with ?source=.")
}

// candidateIDs returns the message ids that name can stand for, in the order in which to try them.
func candidateIDs(name string, query url.Values, by transport.Submitter) ([]string, error) {
	switch {
	case query.Has("by") && (query.Get("by") != "key" || query.Has("source")):
		return nil, malformed(`the parameter by can only be "key", and excludes the parameter source`)
	case query.Has("by"):
		return []string{keyID(by.Owner(), name)}, nil
	case query.Has("source"):
		source, ok := reference(query.Get("source"))
		if !ok {
			return nil, malformed("the parameter source %s", coreAttributes[attributeSource].rule)
		}
		return []string{eventID(source, name)}, nil
	}
	return []string{bounded(name), keyID(by.Owner(), name)}, nil
}

// describe adds what the producer knows about a job to what the queue stores.
func (i *Intake) describe(ctx context.Context, id string, state queue.JobState) jobView {
	var progress endpoint.JobProgress
	if reporter, ok := i.options.Flow.(ProgressReporter); ok && state.Status != queue.StatusConfirmed {
		// If the producer has stopped meanwhile, the stored state is still the answer.
		progress, _ = reporter.Progress(ctx, queue.JobRef{MessageID: id, StoreSeq: state.StoreSeq})
	}
	return jobView{
		ID: id, Sequence: state.StoreSeq, State: state.Status, Attempts: state.Attempts, Reason: state.Reason,
		Worker: progress.Worker, Running: progress.Running, NextTry: progress.NextTry.UTC().Round(time.Millisecond),
		LastFailure: failureView{
			Reason: cmp.Or(progress.LastFailure, state.LastReason), Worker: progress.LastWorker, At: progress.FailedAt.UTC().Round(time.Millisecond),
		},
	}
}
