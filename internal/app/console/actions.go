package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/terminal"
)

// maxPayloadBytes is above the limit of any flow, which gives the more helpful refusal.
const maxPayloadBytes = 64 << 20

// outcome is the answer to an action that succeeded.
type outcome struct {
	Message string `json:"message"`
	// Location is the page to show next, or empty for the same.
	Location string `json:"location,omitempty"`
}

// serveAction takes its parameters from the query, where a browser leaves line breaks alone.
func (s *Server) serveAction(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxPayloadBytes)
	done, err := act(r, s.client.Flow(r.PathValue("flow")))
	s.cache.expire(r.PathValue("flow")) // a bulk action can fail halfway
	respond(w, done, err)
}

// respond sends the script an answer as JSON, or an error as text.
func respond[T outcome | question](w http.ResponseWriter, answer T, err error) {
	if err != nil {
		http.Error(w, terminal.Line(err.Error()), statusOf(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // the tab may be closed
}

func act(r *http.Request, flow *client.Flow) (outcome, error) {
	// Closing the tab must not leave a bulk action half done.
	ctx, query := context.WithoutCancel(r.Context()), r.URL.Query()
	id, reason := query.Get("id"), query.Get("reason")
	switch action := r.PathValue("action"); action {
	case "suspend":
		return outcome{Message: "Suspending the flow. Running jobs finish."}, flow.Suspend(ctx)
	case "suspend-dispatch":
		return outcome{Message: "The flow stores new jobs and starts none. Running jobs finish."}, flow.SuspendDispatch(ctx)
	case "resume":
		return outcome{Message: "Resuming the flow."}, flow.Resume(ctx)
	case "suspend-task":
		return suspendTask(ctx, flow, query.Get("task"))
	case "resume-task":
		return outcome{Message: "Resuming the task."}, flow.ResumeTask(ctx, query.Get("task"))
	case "run":
		return outcome{Message: "The job is due now."}, flow.RunNow(ctx, id, reason)
	case "cancel":
		return cancelled(flow.Cancel(ctx, id, reason))
	case "cancel-matching":
		return cancelled(flow.CancelJobs(ctx, jobFilterOf(r).JobFilter, reason))
	case "cancel-selected":
		return cancelled(cancelSelected(ctx, r, flow))
	case "retry-matching":
		counts, err := flow.RetryJobs(ctx, jobFilterOf(r).JobFilter, reason, nil)
		return retried(r, counts, err)
	case "retry-selected":
		counts, err := retrySelected(ctx, r, flow)
		return retried(r, counts, err)
	case "redrive-selected":
		return decideSelected(ctx, r, flow, "Redrove", flow.Redrive)
	case "drop-selected":
		return decideSelected(ctx, r, flow, "Dropped", flow.Drop)
	case "redrive":
		return decide(ctx, r, "Redrove", flow.Redrive)
	case "drop":
		return decide(ctx, r, "Dropped", flow.Drop)
	case "cancel-batch":
		return cancelBatch(ctx, flow, id, reason)
	case "retry-batch":
		n, err := flow.RedriveBatch(ctx, id, reason)
		return decided("Redrove", n, err)
	case "close-batch":
		_, err := flow.CloseBatch(ctx, id)
		return outcome{Message: "Closed the batch."}, err
	case "resubmit":
		return resubmit(ctx, r, flow)
	case "submit":
		return submit(r, flow)
	default:
		return outcome{}, invalid("there is no action %q", action)
	}
}

func suspendTask(ctx context.Context, flow *client.Flow, task string) (outcome, error) {
	done := outcome{Message: "No job of the task starts. Running jobs finish."}
	known, err := flow.SuspendTask(ctx, task)
	if !known {
		done.Message += " " + jobtext.TaskUnchecked
	}
	return done, err
}

func cancelled(c client.Cancellation, err error) (outcome, error) {
	var sentences []string
	if c.Cancelled > 0 || c.Requested+c.Batches == 0 {
		sentences = append(sentences, "Cancelled "+plural(c.Cancelled, "job")+".")
	}
	if c.Requested > 0 {
		sentences = append(sentences, "Asked "+plural(c.Requested, "running job")+" to stop.")
	}
	if c.Batches > 0 {
		sentences = append(sentences, jobtext.BatchesStopped(c.Batches))
	}
	if c.ForbiddenBatches > 0 {
		sentences = append(sentences, jobtext.BatchesForbidden)
	}
	return counted(strings.Join(sentences, " "), c.Cancelled+c.Requested+c.Batches, err)
}

func retried(r *http.Request, c client.RetryCounts, err error) (outcome, error) {
	if err != nil {
		c.Matched = c.Retried // the others were not left alone on purpose
	}
	return counted(jobtext.RetryOutcome(jobFilterOf(r).State, c), c.Retried, err)
}

// decide redrives or drops one dead letter, or those before a cut-off.
func decide(ctx context.Context, r *http.Request, verb string, apply decision) (outcome, error) {
	query := r.URL.Query()
	filter := client.DeadLetterFilter{ID: query.Get("id"), Group: query.Get("group"), Type: query.Get("type")}
	if filter.ID == "" {
		var err error
		if filter.To, err = time.Parse(time.RFC3339Nano, query.Get("before")); err != nil || filter.To.IsZero() {
			return outcome{}, invalid("name a dead letter, or a time before which to select them")
		}
	}
	n, err := apply(ctx, filter, query.Get("reason"))
	return decided(verb, n, err)
}

func decided(verb string, n int, err error) (outcome, error) {
	return counted(verb+" "+plural(n, "dead letter")+".", n, err)
}

// counted also reports what a bulk action did before it failed.
func counted(message string, n int, err error) (outcome, error) {
	if err != nil && n > 0 {
		err = fmt.Errorf("%s Then it stopped: %w", message, err)
	}
	return outcome{Message: message}, err
}

func invalid(format string, args ...any) error {
	return &client.Error{Kind: client.ErrInvalid, Message: fmt.Sprintf(format, args...)}
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, client.ErrInvalid):
		return http.StatusBadRequest
	case errors.Is(err, client.ErrForbidden):
		return http.StatusForbidden
	case errors.Is(err, client.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, client.ErrConflict):
		return http.StatusConflict
	}
	return http.StatusBadGateway
}
