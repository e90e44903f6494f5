package store

import (
	"context"
	"errors"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Load implements queue.WorkQueue. It has no timeout, because its time grows with the backlog.
func (a *Adapter) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	q, err := a.backend()
	if err != nil {
		return queue.State{}, 0, err
	}
	return q.Load(ctx, owner, visit)
}

// Apply implements queue.WorkQueue. It leaves the timeout to the caller, so that a write to an
// Immediate queue costs no timer.
func (a *Adapter) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	q, err := a.backend()
	if err != nil {
		return queue.Result{}, err
	}
	return q.Apply(ctx, epoch, batch)
}

// Immediate implements queue.Immediate.
func (a *Adapter) Immediate() bool {
	q, err := As[queue.Immediate](a)
	return err == nil && q.Immediate()
}

// Owner implements queue.Shared.
func (a *Adapter) Owner(ctx context.Context) (queue.Owner, error) {
	return get(ctx, a, func(ctx context.Context, q queue.Shared) (queue.Owner, error) {
		return q.Owner(ctx)
	})
}

// SetDeduplicationWindow implements queue.FeatureQueue.
func (a *Adapter) SetDeduplicationWindow(window time.Duration) {
	if q, err := As[queue.FeatureQueue](a); err == nil {
		q.SetDeduplicationWindow(window)
	}
}

// ReadJobs implements queue.WorkQueue.
func (a *Adapter) ReadJobs(ctx context.Context, seqs []int64) ([]protocol.Job, error) {
	return get(ctx, a, func(ctx context.Context, q queue.WorkQueue) ([]protocol.Job, error) {
		return q.ReadJobs(ctx, seqs)
	})
}

// Lookup implements queue.WorkQueue.
func (a *Adapter) Lookup(ctx context.Context, messageID string) (state queue.JobState, ok bool, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.WorkQueue) error {
		state, ok, err = q.Lookup(ctx, messageID)
		return err
	})
	return state, ok, err
}

// KnowsIDs implements queue.BulkLookup, for every back-end.
func (a *Adapter) KnowsIDs(ctx context.Context, ids []string) ([]bool, error) {
	return get(ctx, a, func(ctx context.Context, q queue.WorkQueue) (known []bool, err error) {
		if bulk, ok := q.(queue.BulkLookup); ok {
			return bulk.KnowsIDs(ctx, ids)
		}
		known = make([]bool, len(ids))
		for i, id := range ids {
			if _, known[i], err = q.Lookup(ctx, id); err != nil {
				return nil, err
			}
		}
		return known, nil
	})
}

// ListDeadLetters implements queue.WorkQueue.
func (a *Adapter) ListDeadLetters(ctx context.Context, after int64, limit int) ([]queue.DeadLetter, error) {
	return get(ctx, a, func(ctx context.Context, q queue.WorkQueue) ([]queue.DeadLetter, error) {
		return q.ListDeadLetters(ctx, after, limit)
	})
}

// Redrive implements queue.WorkQueue.
func (a *Adapter) Redrive(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) (queue.Row, error) {
	return get(ctx, a, func(ctx context.Context, q queue.WorkQueue) (queue.Row, error) {
		return q.Redrive(ctx, epoch, ref, audit)
	})
}

// Drop implements queue.WorkQueue.
func (a *Adapter) Drop(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return call(ctx, a, func(ctx context.Context, q queue.WorkQueue) error {
		return q.Drop(ctx, epoch, ref, audit)
	})
}

// Erase implements queue.FeatureQueue.
func (a *Adapter) Erase(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		return q.Erase(ctx, epoch, ref, audit)
	})
}

// Compact implements queue.WorkQueue.
func (a *Adapter) Compact(ctx context.Context, epoch queue.Epoch, limit int) (int, error) {
	return get(ctx, a, func(ctx context.Context, q queue.WorkQueue) (int, error) {
		return q.Compact(ctx, epoch, limit)
	})
}

// HasRoom implements queue.Roomy.
func (a *Adapter) HasRoom(ctx context.Context, epoch queue.Epoch) error {
	return call(ctx, a, func(ctx context.Context, q queue.Roomy) error {
		return q.HasRoom(ctx, epoch)
	})
}

// ListOrphans implements queue.FeatureQueue.
func (a *Adapter) ListOrphans(ctx context.Context, before time.Time, after int64, limit int) ([]queue.JobInfo, error) {
	return get(ctx, a, func(ctx context.Context, q queue.FeatureQueue) ([]queue.JobInfo, error) {
		return q.ListOrphans(ctx, before, after, limit)
	})
}

// AcceptOrphan implements queue.FeatureQueue.
func (a *Adapter) AcceptOrphan(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		return q.AcceptOrphan(ctx, epoch, ref, audit)
	})
}

// ListAudit implements queue.FeatureQueue.
func (a *Adapter) ListAudit(ctx context.Context, after uint64, limit int) ([]queue.AuditLine, error) {
	return get(ctx, a, func(ctx context.Context, q queue.FeatureQueue) ([]queue.AuditLine, error) {
		return q.ListAudit(ctx, after, limit)
	})
}

// Inspect implements queue.FeatureQueue.
func (a *Adapter) Inspect(ctx context.Context, messageID string) (details queue.JobDetails, ok bool, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		details, ok, err = q.Inspect(ctx, messageID)
		return err
	})
	return details, ok, err
}

// DescribeJobs implements queue.FeatureQueue.
func (a *Adapter) DescribeJobs(ctx context.Context, seqs []int64) ([]queue.JobInfo, error) {
	return get(ctx, a, func(ctx context.Context, q queue.FeatureQueue) ([]queue.JobInfo, error) {
		return q.DescribeJobs(ctx, seqs)
	})
}

// ScanJobs implements queue.FeatureQueue.
func (a *Adapter) ScanJobs(ctx context.Context, scan queue.JobScan) (jobs []queue.JobInfo, next int64, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		jobs, next, err = q.ScanJobs(ctx, scan)
		return err
	})
	return jobs, next, err
}

// ScanInputs implements queue.InputScanner.
func (a *Adapter) ScanInputs(ctx context.Context, before int64, limit int) (queue.InputPage, error) {
	return get(ctx, a, func(ctx context.Context, q queue.InputScanner) (queue.InputPage, error) {
		return q.ScanInputs(ctx, before, limit)
	})
}

// ReadTypes returns the queue.Row.Type of each sequence. A plain queue knows it only of unsettled jobs.
func (a *Adapter) ReadTypes(ctx context.Context, seqs []int64) ([]string, error) {
	if !a.hasFeatures {
		return a.readEachType(ctx, seqs)
	}
	jobs, err := a.DescribeJobs(ctx, seqs)
	types := make([]string, len(jobs))
	for i := range jobs {
		types[i] = jobs[i].Type
	}
	return types, err
}

// readEachType holds one payload at a time.
func (a *Adapter) readEachType(ctx context.Context, seqs []int64) ([]string, error) {
	types := make([]string, len(seqs))
	for i := range seqs {
		jobs, err := a.ReadJobs(ctx, seqs[i:i+1])
		if err != nil && !errors.As(err, new(*queue.DamagedError)) {
			return nil, err
		}
		if len(jobs) > 0 {
			types[i] = cloudevents.Clip(cloudevents.TypeOf(jobs[0].Headers))
		}
	}
	return types, nil
}

// ReadResult implements queue.FeatureQueue.
func (a *Adapter) ReadResult(ctx context.Context, messageID string) (result queue.StoredResult, ok bool, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		result, ok, err = q.ReadResult(ctx, messageID)
		return err
	})
	return result, ok, err
}

// ReadResults implements queue.FeatureQueue.
func (a *Adapter) ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error) {
	return get(ctx, a, func(ctx context.Context, q queue.FeatureQueue) ([]queue.StoredResult, error) {
		return q.ReadResults(ctx, ids, maxBytes)
	})
}

// ListResults implements queue.FeatureQueue.
func (a *Adapter) ListResults(ctx context.Context, after queue.ResultInfo, limit int) (results []queue.ResultInfo, totals queue.ResultTotals, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		results, totals, err = q.ListResults(ctx, after, limit)
		return err
	})
	return results, totals, err
}

// Evict implements queue.FeatureQueue.
func (a *Adapter) Evict(ctx context.Context, epoch queue.Epoch, refs []queue.JobRef, eviction queue.Eviction) error {
	return call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		return q.Evict(ctx, epoch, refs, eviction)
	})
}

// ListCallbacks implements queue.FeatureQueue.
func (a *Adapter) ListCallbacks(ctx context.Context, after int64, limit int) (callbacks []queue.Callback, pending int64, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		callbacks, pending, err = q.ListCallbacks(ctx, after, limit)
		return err
	})
	return callbacks, pending, err
}

// RemoveCallbacks implements queue.FeatureQueue.
func (a *Adapter) RemoveCallbacks(ctx context.Context, epoch queue.Epoch, numbers []int64) error {
	return call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		return q.RemoveCallbacks(ctx, epoch, numbers)
	})
}

// ReadMetadata implements queue.FeatureQueue.
func (a *Adapter) ReadMetadata(ctx context.Context, keys []string) ([][]byte, error) {
	return get(ctx, a, func(ctx context.Context, q queue.FeatureQueue) ([][]byte, error) {
		return q.ReadMetadata(ctx, keys)
	})
}

// ListMetadata implements queue.FeatureQueue.
func (a *Adapter) ListMetadata(ctx context.Context, after, before string, limit int) ([]queue.Metadata, error) {
	return get(ctx, a, func(ctx context.Context, q queue.FeatureQueue) ([]queue.Metadata, error) {
		return q.ListMetadata(ctx, after, before, limit)
	})
}

// WriteMetadata implements queue.FeatureQueue.
func (a *Adapter) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	return call(ctx, a, func(ctx context.Context, q queue.FeatureQueue) error {
		return q.WriteMetadata(ctx, epoch, changes, callbacks)
	})
}

// Close implements queue.WorkQueue.
func (a *Adapter) Close() error {
	q, err := a.backend()
	if err != nil {
		return err
	}
	return q.Close()
}
