package jobs

import (
	"context"
	"slices"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Search runs one step of a search. The caller must have been admitted with ToReadPayload, because
// even a count tells what the payloads contain. batch is empty, or the id of the batch whose jobs match.
func (s Service) Search(ctx context.Context, search endpoint.JobSearch, batch string) (endpoint.SearchPage, error) {
	if err := s.Caller.check(ctx, transport.VerbBrowse); err != nil {
		return endpoint.SearchPage{}, err
	}
	onlyHeld := search.State == jobjson.StateHeld
	if onlyHeld {
		search.State = queue.StatusStored
	}
	page, err := s.Producer.SearchJobs(ctx, search)
	if err != nil {
		return endpoint.SearchPage{}, err
	}
	// The log leaves the text out, because it is often a person's name or address.
	s.Log.Info("Jobs' arguments were searched", "by", s.Caller.Subject, "searched", page.Searched, "matches", len(page.Matches))
	page.Matches = slices.DeleteFunc(page.Matches, func(job endpoint.JobSummary) bool {
		if onlyHeld && !s.isHeld(job) {
			return true
		}
		return batch != "" && s.BatchOf(ctx, job.JobRef) != batch
	})
	return page, nil
}

// Arguments returns the start of the jobs' data. It adds to a list, so a caller who may not read
// payloads gets nothing instead of a refusal.
func (s Service) Arguments(ctx context.Context, sequences []int64) ([]jobjson.Arguments, error) {
	reviewing, cancel := context.WithTimeout(ctx, textReviewTimeout)
	defer cancel()
	if mayRead := s.Caller.check(reviewing, transport.VerbReadPayload) == nil; !mayRead {
		return nil, nil
	}
	excerpts, err := s.Producer.Arguments(ctx, sequences)
	if len(excerpts) > 0 {
		s.Log.Info("Jobs' arguments were listed", "by", s.Caller.Subject, "jobs", len(excerpts),
			"fromSequence", excerpts[len(excerpts)-1].Sequence, "toSequence", excerpts[0].Sequence)
	}
	return excerpts, err
}
