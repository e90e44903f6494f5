package intake

import (
	"context"
	"errors"
	"fmt"

	"github.com/workpulling/workpulling/internal/kube/flowreport"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
)

// ProgressReporter is an optional capability of a Flow. With it a look-up shows a job's worker, its
// last failure and its next try.
type ProgressReporter interface {
	Progress(ctx context.Context, ref queue.JobRef) (endpoint.JobProgress, error)
}

// adapt returns what the job service calls for a flow. producer is nil if the flow has none.
func adapt(flow Flow, producer *endpoint.Producer) jobs.Flow {
	_, isSidecar := flow.(flowreport.Reporter)
	if producer != nil && (isSidecar || flow == producer) {
		return producer
	}
	return releasedFlow{flow, producer}
}

// releasedFlow adapts a user's own Flow, as the release f4f183ce defines it, to jobs.Flow.
type releasedFlow struct {
	Flow
	producer *endpoint.Producer // may be nil
}

// Inspect lets the user's Lookup decide which jobs exist.
func (f releasedFlow) Inspect(ctx context.Context, id string) (endpoint.JobDetails, error) {
	if f.producer != nil {
		if _, err := f.Lookup(ctx, id); err != nil {
			return endpoint.JobDetails{}, err
		}
		if job, err := f.producer.Inspect(ctx, id); err == nil {
			return job, nil
		}
	}
	return endpoint.JobDetails{}, endpoint.ErrUnavailable // the service then answers from Lookup
}

func (f releasedFlow) JobTypes(ctx context.Context, refs []queue.JobRef) ([]string, error) {
	if f.producer == nil {
		return nil, fmt.Errorf("%w: to select by type, the intake's Flow must implement ProducerSource", errors.ErrUnsupported)
	}
	return f.producer.JobTypes(ctx, refs)
}

func (f releasedFlow) Progress(ctx context.Context, ref queue.JobRef) (endpoint.JobProgress, error) {
	if reporter, ok := f.Flow.(ProgressReporter); ok {
		return reporter.Progress(ctx, ref)
	}
	return endpoint.JobProgress{}, nil
}
