package jobs

import (
	"context"
	"slices"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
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
	if q.State != jobjson.StateRetrying {
		return s.Producer.ListJobs(ctx, q)
	}
	limit := pageLimit(q.Limit)
	q.State = queue.StatusStored
	q.Limit = MaxPage // few of them may match
	page, err := s.Producer.ListJobs(ctx, q)
	page.Jobs = slices.DeleteFunc(page.Jobs, func(job endpoint.JobSummary) bool { return !retrying(job) })
	if len(page.Jobs) > limit {
		page = endpoint.JobPage{Jobs: page.Jobs[:limit], Next: page.Jobs[limit-1].StoreSeq}
	}
	return page, err
}

// retrying reports whether a job is unfinished and has failed, even if that used no attempt.
func retrying(job endpoint.JobSummary) bool {
	return job.Status == queue.StatusStored && (job.Attempts > 0 || job.Reason != "")
}
