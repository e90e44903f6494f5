package endpoint

import (
	"context"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Capabilities returns all capabilities, or none for a plain queue, or ErrUnavailable until the queue
// has been loaded.
func (p *Producer) Capabilities(context.Context) (protocol.Capabilities, error) {
	switch {
	case p.queue.currentEpoch() == 0:
		return 0, errUnloaded
	case p.queue.HasFeatures():
		return protocol.AllCapabilities, nil
	}
	return 0, nil
}

// Now returns the time by which the producer reads the options of jobs.
func (p *Producer) Now() time.Time { return p.options.Clock.Now() }

// Lookup finds a job by its id, settled ones within the deduplication window included; ErrNotFound otherwise.
// It costs one read, and so leaves out the size, the options and the times, which Inspect has.
func (p *Producer) Lookup(ctx context.Context, messageID string) (queue.JobInfo, error) {
	return p.queue.findJob(ctx, messageID)
}

// KnowsIDs reports for each id whether Lookup finds it, with one read for all.
func (p *Producer) KnowsIDs(ctx context.Context, ids []string) ([]bool, error) {
	known, err := p.queue.KnowsIDs(ctx, ids)
	if err != nil {
		return nil, fmt.Errorf("%w: looking up jobs: %w", ErrUnavailable, err)
	}
	return known, nil
}

// Progress returns the state of a job, or the zero value if nothing is known about it. It returns
// ErrUnavailable after Run has ended.
func (p *Producer) Progress(ctx context.Context, ref queue.JobRef) (JobProgress, error) {
	return p.queries.progress(ctx, ref)
}

// Cancel cancels a stored job, and returns when the request is durable. It can be repeated. audit says
// who and why. ErrNotFound if the job is not known.
func (p *Producer) Cancel(ctx context.Context, ref queue.JobRef, audit string) (Cancellation, error) {
	return p.requests.cancel(ctx, ref, audit)
}

// ForceCancel is Cancel, and makes the job's worker apply its hang policy at once. If the worker
// cannot, nothing changes and the error wraps ErrCannotForce.
func (p *Producer) ForceCancel(ctx context.Context, ref queue.JobRef, audit string) (Cancellation, error) {
	return p.requests.forceCancel(ctx, ref, audit)
}

// JobsToCancel returns one page of stored jobs for CancelEach, at most 10,000. A state of finished jobs is an
// error that wraps protocol.ErrInvalid.
func (p *Producer) JobsToCancel(ctx context.Context, q JobQuery) (JobPage, error) {
	return p.requests.pageToCancel(ctx, q)
}

// CancelEach cancels those of the jobs that have not finished, and returns when that is durable. The audit line counts them.
func (p *Producer) CancelEach(ctx context.Context, refs []queue.JobRef, audit string) (BulkCancellation, error) {
	return p.requests.cancelEach(ctx, refs, audit)
}

// RunNow ends the delay or back-off of a stored job, and returns when that is durable. Keys and limits
// still apply. audit says who and why. ErrNotFound unless the job is stored.
func (p *Producer) RunNow(ctx context.Context, ref queue.JobRef, audit string) error {
	return p.requests.runNow(ctx, ref, audit)
}

// RetryEach makes those of the jobs due that wait, unless their handler has delayed them since the queue
// was loaded, and returns how many. Unlike after RunNow, they wait for their turn in a pause.
func (p *Producer) RetryEach(ctx context.Context, refs []queue.JobRef, audit string) (int, error) {
	return p.requests.retryEach(ctx, refs, audit)
}

// Inspect returns all that is known about a job; ErrNotFound as for Lookup. For a plain queue,
// it returns what Lookup knows.
func (p *Producer) Inspect(ctx context.Context, messageID string) (JobDetails, error) {
	return p.queries.inspect(ctx, messageID)
}

// JobTypes returns the queue.Row.Type of each job.
func (p *Producer) JobTypes(ctx context.Context, refs []queue.JobRef) ([]string, error) {
	types, err := p.queue.ReadTypes(ctx, sequences(refs))
	return types, queueError("reading the types of jobs", err)
}

// ListJobs returns one page of jobs in store order, 100 by default and at most 1,000. An unknown
// state is an error that wraps protocol.ErrInvalid.
func (p *Producer) ListJobs(ctx context.Context, q JobQuery) (JobPage, error) {
	return p.queries.list(ctx, q)
}

// CountJobs counts the unfinished jobs and the dead letters of a type, or of all types if it is empty.
func (p *Producer) CountJobs(ctx context.Context, jobType string) (jobjson.Counts, error) {
	return p.queries.count(ctx, jobType)
}

// DescribeJobs returns the jobs of the given sequences in that order. An unknown one has no MessageID.
func (p *Producer) DescribeJobs(ctx context.Context, seqs []int64) ([]JobSummary, error) {
	infos, err := describeEach(ctx, p.queue, seqs, func(seq int64) int64 { return seq })
	if err != nil {
		return nil, err
	}
	return p.queries.summarize(ctx, infos)
}

// Batches returns the flow's named groups of jobs, for this module's job service.
func (p *Producer) Batches() *batches.Tracker { return p.queue.batches }

// BusiestKeys returns the keys that a dead letter blocks, and then those with the most stored jobs:
// 100 by default and at most 1,000.
func (p *Producer) BusiestKeys(ctx context.Context, limit int) ([]KeySummary, error) {
	return p.queries.busiestKeys(ctx, limit)
}

// OrdersKeys reports whether the jobs of a key run in strict order.
func (p *Producer) OrdersKeys(ctx context.Context) (bool, error) {
	var strict bool
	if err := p.loop.call(ctx, func() { strict = p.config.StrictKeys }); err != nil {
		return false, err
	}
	return strict, nil
}

// ReadJob returns the job of a sequence that is stored or a dead letter; ErrNotFound if it is settled or was never issued.
func (p *Producer) ReadJob(ctx context.Context, seq int64) (protocol.Job, error) {
	jobs, err := p.queue.ReadJobs(ctx, []int64{seq})
	switch {
	case err != nil:
		return protocol.Job{}, queueError("reading a job", err)
	case jobs[0].MessageID == "":
		return protocol.Job{}, ErrNotFound
	}
	return jobs[0], nil
}

// ListDeadLetters returns at most limit dead letters with a store sequence above after, ascending.
func (p *Producer) ListDeadLetters(ctx context.Context, after int64, limit int) ([]queue.DeadLetter, error) {
	letters, err := p.queue.ListDeadLetters(ctx, after, limit)
	return letters, queueError("listing dead letters", err)
}

// Redrive makes a dead letter a stored job again and resets its attempts. audit records who did it
// and why. It returns ErrNotFound if the job is not a dead letter.
func (p *Producer) Redrive(ctx context.Context, ref queue.JobRef, audit string) error {
	return p.deadLetters.redrive(ctx, ref, audit)
}

// Drop settles a dead letter permanently. audit records who did it and why. It returns ErrNotFound
// if the job is not a dead letter.
func (p *Producer) Drop(ctx context.Context, ref queue.JobRef, audit string) error {
	return p.deadLetters.drop(ctx, ref, audit)
}

// ListOrphans returns at most limit orphans with a store sequence above after, ascending.
func (p *Producer) ListOrphans(ctx context.Context, after int64, limit int) ([]queue.JobInfo, error) {
	return p.orphans.list(ctx, after, limit)
}

// AcceptOrphan acknowledges a job in place of its submitter. An unsettled job still runs, and a
// settled one may be removed after the deduplication window. audit records who did it and why. It
// returns ErrNotFound if the job is not an orphan.
func (p *Producer) AcceptOrphan(ctx context.Context, ref queue.JobRef, audit string) error {
	return p.orphans.accept(ctx, ref, audit)
}

// ListAudit returns at most limit lines of the audit trail with a number above after, ascending.
func (p *Producer) ListAudit(ctx context.Context, after uint64, limit int) ([]queue.AuditLine, error) {
	lines, err := p.queue.ListAudit(ctx, after, limit)
	return lines, queueError("reading the audit trail", err)
}

// SetResultBounds replaces ProducerOptions.Results.
func (p *Producer) SetResultBounds(bounds queue.ResultBounds) {
	p.results.setBounds(bounds)
}

// KeepsResults reports whether the flow is configured to keep results.
func (p *Producer) KeepsResults() bool {
	return p.results.enabled()
}

// Result returns the result of a job. ErrNotFound: the job has not succeeded, or its result is past
// its retention, was removed to make room or was erased. ErrResultsOff: the flow keeps no results.
func (p *Producer) Result(ctx context.Context, messageID string) (queue.StoredResult, error) {
	return p.results.read(ctx, messageID)
}

// Results returns the result of each id, in order, or the zero value if none is kept. The list ends after
// the result with which the bodies reach maxBytes. If that is 0, it has every id and no bodies.
func (p *Producer) Results(ctx context.Context, messageIDs []string, maxBytes int64) ([]queue.StoredResult, error) {
	return p.results.readMany(ctx, messageIDs, maxBytes)
}

// ListCallbacks returns at most limit undelivered outcomes with a number above after, ascending, and
// how many there are in all.
func (p *Producer) ListCallbacks(ctx context.Context, after int64, limit int) ([]queue.Callback, int64, error) {
	if err := p.queue.require("callbacks"); err != nil {
		return nil, 0, err
	}
	var callbacks []queue.Callback
	for {
		wanted := limit - len(callbacks)
		page, pending, err := p.queue.ListCallbacks(ctx, after, wanted)
		for _, c := range page {
			if after = c.Number; isForReceiver(c) {
				callbacks = append(callbacks, c)
			}
		}
		if err != nil || len(page) < wanted || len(callbacks) >= limit {
			return callbacks, pending, queueError("listing callbacks", err)
		}
	}
}

// RemoveCallbacks forgets outcomes that have been delivered.
func (p *Producer) RemoveCallbacks(ctx context.Context, numbers []int64) error {
	if err := p.queue.require("callbacks"); err != nil {
		return err
	}
	return queueError("removing callbacks", p.queue.RemoveCallbacks(ctx, p.queue.currentEpoch(), numbers))
}
