package cli

import (
	"context"
	"errors"
	"sync"

	"github.com/workpulling/workpulling/client"
)

const (
	// maxAwaited is how far submitting may get ahead of the printed results. It bounds memory.
	maxAwaited = 50_000
	// parallelWaits is how many jobs are asked for their results at a time.
	parallelWaits = 8

	stateConfirmed = "confirmed"
)

// outcome is how a job ended. With err it is not known, or the result cannot be read.
type outcome struct {
	job    *submittedJob
	result client.Content
	err    error
}

// waitForJobs reports the outcome of each job that is given to add, in that order. It starts at once,
// because results expire while a long batch is submitted. finish returns after the last outcome.
func waitForJobs(ctx context.Context, flow *client.Flow, report *submitReport) (add func(submittedJob), finish func()) {
	jobs, outcomes := make(chan *submittedJob, maxAwaited), make(chan chan outcome, parallelWaits-1)
	var running sync.WaitGroup
	running.Go(func() {
		defer close(outcomes)
		for job := range jobs {
			if ctx.Err() == nil {
				done := make(chan outcome, 1)
				outcomes <- done
				running.Go(func() { done <- awaitOutcome(ctx, flow, job) })
			}
		}
	})
	running.Go(func() {
		for done := range outcomes {
			if ended := <-done; ctx.Err() == nil {
				report.ended(ended)
			}
		}
	})
	return func(job submittedJob) { jobs <- &job }, func() { close(jobs); running.Wait() }
}

func awaitOutcome(ctx context.Context, flow *client.Flow, job *submittedJob) outcome {
	ended := outcome{job: job}
	for range 3 { // Wait outlasts a restart of the producer, and Result does not
		found, err := flow.Wait(ctx, job.ID)
		if err != nil {
			return outcome{job: job, err: err}
		}
		if job.State, job.Reason = found.State, found.Reason; job.State != stateConfirmed {
			return outcome{job: job}
		}
		if ended.result, ended.err = flow.Result(ctx, job.ID); !errors.Is(ended.err, client.ErrUnavailable) {
			break
		}
	}
	return ended
}
