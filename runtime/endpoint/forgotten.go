package endpoint

import (
	"context"

	"github.com/workpulling/workpulling/runtime/queue"
)

// DescribeForgotten returns the summaries of finished jobs that DescribeJobs no longer finds. A job
// without one has an empty MessageID.
func (p *Producer) DescribeForgotten(ctx context.Context, refs []queue.JobRef) ([]JobSummary, error) {
	found, err := p.queue.tasks.summaries.Read(ctx, refs)
	jobs := make([]JobSummary, len(found))
	for i := range found {
		jobs[i].JobInfo = found[i].Info()
		jobs[i].addSummary(&found[i])
	}
	return jobs, queueError("reading the summaries of jobs", err)
}
