package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/selection"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

const (
	// maxCounted bounds the jobs that a question counts, and to which its action is then limited.
	maxCounted = 10_000
	// scanPageSize is the largest page of a producer.
	scanPageSize = 1000
	// cancelsAtOnce lets the producer write several cancellations in one commit.
	cancelsAtOnce = 16
)

// question is what the reader confirms before a bulk action.
type question struct {
	Question    string `json:"question"`
	Subject     string `json:"subject"`
	Consequence string `json:"consequence"`
	// Action is empty if nothing matches. Sequences are the body of its request.
	Action    string  `json:"action,omitempty"`
	Sequences []int64 `json:"sequences,omitempty"`
}

// bulkAction is what a question offers to do with all matching jobs.
type bulkAction struct {
	// name starts the names of the actions. The other fields are for the reader.
	name, participle        string
	Verb, Noun, Consequence string
}

var (
	cancelAll  = bulkAction{"cancel", "cancelled", "Cancel", "job", "A cancelled job never runs again."}
	retryAll   = bulkAction{"retry", "retried", "Retry", "job", "Each job's back-off ends. Keys, limits and a delay that its handler asked for still apply."}
	releaseAll = bulkAction{"retry", "released", "Release", "final step", jobtext.StepReleased}
)

// retryActions have what a retry means for the states that offer one.
var retryActions = map[string]bulkAction{jobjson.StateRetrying: retryAll, jobjson.StateHeld: releaseAll}

func (s *Server) serveCancelQuestion(w http.ResponseWriter, r *http.Request) {
	q, count, err := s.ask(r, cancelAll, selection.ToCancel)
	q.Consequence = strings.TrimSpace(count.CancelWarning() + " " + q.Consequence)
	respond(w, q, err)
}

func (s *Server) serveRetryQuestion(w http.ResponseWriter, r *http.Request) {
	q, _, err := s.ask(r, cmp.Or(retryActions[jobFilterOf(r).State], retryAll), selection.Matching)
	respond(w, q, err)
}

// ask counts the jobs of the request's filter.
func (s *Server) ask(r *http.Request, action bulkAction, counter selection.Counter) (question, selection.Count, error) {
	name, filter := r.PathValue("flow"), jobFilterOf(r)
	var sequences []int64
	count, err := counter(r.Context(), s.client.Flow(name), filter.JobFilter, func(job client.Job) bool {
		sequences = append(sequences, job.Sequence)
		return len(sequences) <= maxCounted
	})
	return action.question(name, filter, sequences), count, err
}

// question offers to act on exactly the counted jobs. If there are too many, it leaves the
// matching to the producer, which cannot leave out later jobs, and says so.
func (a bulkAction) question(flow string, filter jobFilter, sequences []int64) question {
	q := question{Subject: "State: " + terminal.Line(jobjson.Word(filter.State)) + "\nKey: "}
	if filter.Key == "" {
		q.Subject += "any"
	} else {
		q.Subject += `"` + terminal.Line(filter.Key) + `"`
	}
	if filter.Type != "" {
		q.Subject += "\nTask: \"" + terminal.Line(filter.Type) + `"`
	}
	if filter.IDPrefix != "" {
		q.Subject += "\nId starts with: \"" + terminal.Line(filter.IDPrefix) + `"`
	}
	if filter.Batch != "" {
		q.Subject += "\nBatch: \"" + terminal.Line(filter.Batch) + `"`
	}
	switch n := len(sequences); {
	case n > maxCounted:
		q.Question, q.Action = a.Verb+" at least "+plural(maxCounted, a.Noun)+" of "+flow+"?", filter.Link(flow, a.name+"-matching")
		q.Consequence = "Counting stopped there. Every matching job is " + a.participle + ", including those that arrive before this ends."
	case n > 0:
		q.Question, q.Action = a.Verb+" "+plural(n, a.Noun)+" of "+flow+"?", filter.Link(flow, a.name+"-selected")
		q.Consequence, q.Sequences = "This includes the jobs on other pages, but none that arrives from now on.", sequences
	}
	q.Consequence += " " + a.Consequence
	return q
}

// walk visits the items of a list after a sequence, until visit returns false.
func walk[T any](after int64, list func(after int64) (client.Page[T], error), visit func(T) bool) error {
	for {
		page, err := list(after)
		if err != nil {
			return err
		}
		for _, item := range page.Items {
			if !visit(item) {
				return nil
			}
		}
		if page.Next == 0 {
			return nil
		}
		after = page.Next
	}
}

// selectedSequences reads the request's body. The browser sends sequences, because a later job can have
// the id of one that the reader saw.
func selectedSequences(r *http.Request) ([]int64, error) {
	var sequences []int64
	if err := json.NewDecoder(r.Body).Decode(&sequences); err != nil || len(sequences) == 0 {
		return nil, invalid("select at least one job")
	}
	slices.Sort(sequences)
	return sequences, nil
}

// selectedIDs returns the ids for the selected sequences that are still in a list.
func selectedIDs[T any](r *http.Request, list func(after int64) (client.Page[T], error), identify func(T) (int64, string)) ([]string, error) {
	sequences, err := selectedSequences(r)
	if err != nil {
		return nil, err
	}
	var ids []string
	err = walk(sequences[0]-1, list, func(item T) bool {
		sequence, id := identify(item)
		if _, selected := slices.BinarySearch(sequences, sequence); selected {
			ids = append(ids, id)
		}
		return sequence < sequences[len(sequences)-1]
	})
	return ids, err
}

// unlessGone ignores that a job has finished, or that somebody else has acted on it.
func unlessGone(err error) error {
	if errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrConflict) {
		return nil
	}
	return err
}

func cancelSelected(ctx context.Context, r *http.Request, flow *client.Flow) (client.Cancellation, error) {
	var (
		mu    sync.Mutex
		total client.Cancellation
	)
	// The list of a batch is not ordered by sequence. The sequences alone keep other batches out.
	filter := jobFilterOf(r).JobFilter
	filter.Batch = ""
	ids, err := selectedIDs(r, func(after int64) (client.Page[client.Job], error) {
		return flow.Jobs(ctx, filter, after, scanPageSize)
	}, func(job client.Job) (int64, string) { return job.Sequence, job.ID })
	if err != nil {
		return total, err
	}
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(cancelsAtOnce)
	// Newest first, because cancelling the oldest job of a key lets the next one start.
	for _, id := range slices.Backward(ids) {
		if failed.Err() != nil {
			break
		}
		group.Go(func() error {
			c, err := flow.Cancel(ctx, id, r.URL.Query().Get("reason"))
			mu.Lock()
			defer mu.Unlock()
			total.Cancelled += c.Cancelled
			total.Requested += c.Requested
			total.Batches += c.Batches
			total.ForbiddenBatches += c.ForbiddenBatches
			return unlessGone(err)
		})
	}
	err = group.Wait()
	return total, err
}

func retrySelected(ctx context.Context, r *http.Request, flow *client.Flow) (client.RetryCounts, error) {
	sequences, err := selectedSequences(r)
	if err != nil {
		return client.RetryCounts{}, err
	}
	n, err := flow.Retry(ctx, sequences, r.URL.Query().Get("reason"))
	return client.RetryCounts{Matched: len(sequences), Retried: n}, err
}

// decision redrives or drops the matching dead letters, and returns how many.
type decision func(ctx context.Context, filter client.DeadLetterFilter, reason string) (int, error)

func decideSelected(ctx context.Context, r *http.Request, flow *client.Flow, verb string, apply decision) (outcome, error) {
	ids, err := selectedIDs(r, func(after int64) (client.Page[client.DeadLetter], error) {
		return flow.DeadLetters(ctx, client.DeadLetterFilter{}, after, scanPageSize)
	}, func(letter client.DeadLetter) (int64, string) { return letter.Sequence, letter.ID })
	done := 0
	for _, id := range ids {
		if err != nil {
			break
		}
		n, applyErr := apply(ctx, client.DeadLetterFilter{ID: id}, r.URL.Query().Get("reason"))
		done, err = done+n, unlessGone(applyErr)
	}
	return decided(verb, done, err)
}
