package intake

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/workpulling/workpulling/internal/producer/jobs"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// ProgressReporter is an optional capability of a Flow. With it a look-up shows a job's worker, its
// last failure and its next try.
type ProgressReporter interface {
	Progress(ctx context.Context, ref queue.JobRef) (endpoint.JobProgress, error)
}

// look tells the state of a job. With ?wait=confirmed it tells it when the job is over, or when the time is up.
func (i *Intake) look(w http.ResponseWriter, r *http.Request, by jobs.Caller) error {
	wait, err := waitOf(r.URL.Query())
	if err != nil {
		return err
	}
	id, state, err := i.find(r, by.Submitter)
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
	writeJSON(w, http.StatusOK, typeJSON, i.describe(r.Context(), by, id, state))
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

// describe adds what the producer knows about a job to its stored state. If the producer has stopped
// meanwhile, that state is still the answer.
func (i *Intake) describe(ctx context.Context, by jobs.Caller, id string, state queue.JobState) jobView {
	var job endpoint.JobDetails
	service, err := i.service(by)
	if err == nil {
		job, err = service.LookUp(ctx, id)
	}
	if err != nil {
		job = endpoint.JobDetails{}
		job.JobRef = queue.JobRef{MessageID: id, StoreSeq: state.StoreSeq}
		job.Status, job.Attempts, job.Reason = state.Status, state.Attempts, state.Reason
	}
	// LookUp has the progress only of a stored job. A dead letter has a last failure too.
	if reporter, ok := i.options.Flow.(ProgressReporter); ok && job.Phase == "" && job.Status != queue.StatusConfirmed {
		job.JobProgress, _ = reporter.Progress(ctx, job.JobRef)
	}
	job.LastFailure = cmp.Or(job.LastFailure, state.LastReason)
	return detail(job)
}
