package console

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/client"
)

// searchView has no matches, so that a refresh does not search again. The script asks for the steps.
func (s *Server) searchView(r *http.Request) (string, any) {
	page := searchPage{flowPage: s.flowPage(r, "search")}
	page.FirstStep = link(page.Flow, "search-step", "text", page.Sought, "in", r.URL.Query().Get("in"))
	return "search", page
}

type searchPage struct {
	flowPage
	FirstStep string
}

// Trimmed returns the text without the spaces that copying tends to add.
func (p searchPage) Trimmed() string { return strings.TrimSpace(p.Sought) }

// searchProgress is what a search has covered. The address of each step carries it, so that the server
// keeps nothing, and a search ends when its page stops asking.
type searchProgress struct {
	Before            int64
	Matches, Searched int
	Reached           time.Time
	Unsearched        client.Unsearched
}

// room returns how many matches the search may find before it pauses.
func (p searchProgress) room() int { return pageSize - p.Matches%pageSize }

// searchStep is the answer to one step: a job to open, an error, or matches and the progress.
type searchStep struct {
	// jobsPage has the step's matches, and a filter with which no row can be selected.
	jobsPage
	Open     string
	Progress searchProgress
	// NextStep is empty at the end. Paused is set if the reader has to ask for it.
	NextStep string
	Paused   bool
}

// serveSearchStep is no view, because a step takes longer than pageTimeout and is not shared.
func (s *Server) serveSearchStep(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	step := searchStep{Flow: r.PathValue("flow")}
	flow, text := s.client.Flow(step.Flow), query.Get("text")
	var err error
	if query.Has("progress") {
		if json.Unmarshal([]byte(query.Get("progress")), &step.Progress) != nil {
			err = invalid("the address of this step is damaged; search again")
		}
	} else if query.Get("in") != "arguments" {
		step.Open, err = linkToJob(r.Context(), flow, step.Flow, text)
	}
	if err == nil && step.Open == "" {
		var found client.SearchPage
		if found, err = flow.Search(r.Context(), strings.TrimSpace(text), client.JobFilter{}, step.Progress.Before, step.Progress.room()); err == nil {
			step.add(text, found)
		}
	}
	step.Jobs.Err = err
	render(w, "search-step", step)
}

// linkToJob returns the page of the job whose id is the text, with or without the spaces around it, or "".
func linkToJob(ctx context.Context, flow *client.Flow, name, text string) (string, error) {
	for _, id := range slices.Compact([]string{text, strings.TrimSpace(text)}) {
		switch job, err := flow.Job(ctx, id); {
		case err == nil:
			return link(name, "job", "id", job.ID, "text", strings.TrimSpace(text)), nil
		case !errors.Is(err, client.ErrNotFound) && !errors.Is(err, client.ErrInvalid): // not every text can be an id
			return "", err
		}
	}
	return "", nil
}

// add takes the producer's answer, and names the following step.
func (s *searchStep) add(text string, found client.SearchPage) {
	s.Jobs.Value = listing[client.Job]{Items: found.Items, Incomplete: found.Incomplete, arguments: map[rowKey]string{}}
	for _, job := range found.Items {
		s.Jobs.Value.arguments[jobKey(job)] = job.Arguments
	}
	p := &s.Progress
	s.Paused = len(found.Items) >= p.room()
	p.Before = found.Next
	p.Matches += len(found.Items)
	p.Searched += found.Searched
	p.Unsearched.Add(found.Unsearched)
	if !found.Reached.IsZero() {
		p.Reached = found.Reached
	}
	if found.Next != 0 {
		progress, _ := json.Marshal(p) // numbers and a time cannot fail
		s.NextStep = link(s.Flow, "search-step", "text", text, "progress", string(progress))
	}
}
