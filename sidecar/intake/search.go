package intake

import (
	"net/http"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// maxArguments bounds the jobs of one request for their arguments.
const maxArguments = 200

func (i *Intake) searchJobs(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	filter, err := filterOf(r, jobs.DefaultPage, jobs.MaxPage, "contains", "state", "key", "id", "type", "since", "batch", "before", "limit")
	if err != nil {
		return err
	}
	query := r.URL.Query()
	before, err := parseNumber("before", query.Get("before"), 0, protocol.MaxSequence)
	if err != nil {
		return err
	}
	extendDeadline(w, i.options.StoreTimeout)
	found, err := s.Search(r.Context(), endpoint.JobSearch{JobQuery: filter, Text: query.Get("contains"), Before: before}, query.Get("batch"))
	if err != nil {
		return err
	}
	page := found.SearchPage
	page.Items = pageView(found.Matches, 0, summaryView).Items
	page.Reached = displayTime(page.Reached)
	w.Header().Set("Cache-Control", "no-store")
	writeJSON(w, http.StatusOK, typeJSON, page)
	return nil
}

func listArguments(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	sequences, err := sequencesOf(r)
	if err != nil {
		return err
	}
	if len(sequences) > maxArguments {
		return malformed("ask for the arguments of at most %d jobs at a time", maxArguments)
	}
	excerpts, err := s.Arguments(r.Context(), sequences)
	if err != nil {
		return err
	}
	w.Header().Set("Cache-Control", "no-store")
	writePage(w, excerpts, 0, func(a jobjson.Arguments) jobjson.Arguments { return a })
	return nil
}
