package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/store"
)

// flowQueue is a Producer's store, with the epoch of its newest load. It is safe for concurrent use.
type flowQueue struct {
	*store.Adapter
	epoch          atomic.Uint64 // 0 before the first load
	writtenJobs    atomic.Uint64 // stores and confirmations so far
	omittedResults atomic.Uint64 // results that the queue had no room for
	batches        *batches.Tracker
	tasks          *taskRecorder
	window         *windowKeeper
	damage         damageWatcher
	occurrences    occurrenceSet
	// failureJobsUnchecked is set from a load until the failure jobs that the queue asks for are stored.
	failureJobsUnchecked atomic.Bool
}

// needsIDs reports whether the work of an earlier producer is being checked against the ids of finished jobs.
func (q *flowQueue) needsIDs() bool { return q.batches.Checking() || q.failureJobsUnchecked.Load() }

func (q *flowQueue) setLoaded(epoch queue.Epoch) {
	q.failureJobsUnchecked.Store(q.HasFeatures())
	q.epoch.Store(uint64(epoch))
	q.batches.CheckAll()
	nudge(q.damage.loaded)
}

func (q *flowQueue) currentEpoch() queue.Epoch { return queue.Epoch(q.epoch.Load()) }

var errUnloaded = fmt.Errorf("%w: the queue is not loaded", ErrUnavailable)

// require refuses a job feature by name on a plain queue, and on any queue before its first load.
func (q *flowQueue) require(feature string) error {
	switch {
	case !q.HasFeatures():
		return fmt.Errorf("%w: the flow's queue keeps only plain jobs, and does not support %s", errors.ErrUnsupported, feature)
	case q.currentEpoch() == 0:
		return errUnloaded
	}
	return nil
}

// findJob is Lookup with the errors of this package. The job has no size, options or times.
func (q *flowQueue) findJob(ctx context.Context, messageID string) (queue.JobInfo, error) {
	state, ok, err := q.Lookup(ctx, messageID)
	switch {
	case err != nil:
		return queue.JobInfo{}, fmt.Errorf("%w: looking up a job: %w", ErrUnavailable, err)
	case !ok:
		return queue.JobInfo{}, ErrNotFound
	}
	ref := queue.JobRef{MessageID: messageID, StoreSeq: state.StoreSeq}
	return queue.JobInfo{
		JobRef: ref, Accepted: state.Accepted, Attempts: state.Attempts,
		Digest: state.Digest, Status: state.Status, Reason: cmp.Or(state.Reason, state.LastReason),
	}, nil
}

func (q *flowQueue) applyBatch(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	batch.Accepts = withoutOccurrences(batch.Accepts)
	q.tasks.countUntyped(ctx)
	q.writtenJobs.Add(uint64(len(batch.Stores) + len(batch.Confirms)))
	result, err := q.Apply(ctx, epoch, batch)
	if err == nil {
		q.window.add(&batch)
	}
	q.batches.Applied(&batch, err)
	q.omittedResults.Add(uint64(result.OmittedResults))
	return result, err
}
