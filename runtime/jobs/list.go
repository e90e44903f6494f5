package jobs

import (
	"context"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// Jobs returns one page of the flow's jobs. Besides a state or a phase, it takes jobjson.StateRetrying and StateHeld.
func (s Service) Jobs(ctx context.Context, q endpoint.JobQuery) (endpoint.JobPage, error) {
	page, err := s.readJobs(ctx, q)
	texts := make([]jobText, len(page.Jobs))
	for i := range page.Jobs {
		texts[i] = textOfSummary(&page.Jobs[i], "")
	}
	_ = s.hideText(ctx, texts...)
	return page, err
}

func (s Service) readJobs(ctx context.Context, q endpoint.JobQuery) (endpoint.JobPage, error) {
	if q.State == jobjson.StateHeld {
		return s.heldSteps(ctx, q)
	}
	return s.Producer.ListJobs(ctx, q)
}
